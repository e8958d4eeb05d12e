"""Declares the commands that read a member's connection log, and that name and judge its rows on the asking machine.

None is for viewers: the log says who uses which service.
"""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command
from smeg.commands.rules import Rebinding
from smeg.commands.values import Constraints, InMesh, NodeRef

PAGE_ROWS = 250


class LoggedRow(TypedDict):
    source: str
    destination: str
    """An address. Empty for all that the member does not protect, such as the internet."""
    protocol: Literal["tcp", "udp", ""]
    port: int
    outcome: Literal["passed", "failed", "unknown"]
    """With `unknown`, the log has lost rows of this source, so it cannot tell."""
    age: int


class LogRequest(InMesh):
    skip: NotRequired[Annotated[int, Constraints(low=0, high=1_000_000)]]
    """How many of the selected rows to leave out."""
    denied: NotRequired[bool]
    """Leave out the rows that have passed."""
    sources: NotRequired[list[str]]
    """Only rows from these networks."""


class LogPage(TypedDict):
    not_recorded: Literal["off", "userspace", "no-nftables", "failed", "starting"] | None
    """Why the member has no log. Null if it has one."""
    covers: int
    incomplete: list[str]
    """The addresses of sources that have lost rows."""
    rows: list[LoggedRow]
    more: bool


CONNECTIONS = Command(
    "connections", LogRequest, LogPage, "One page of this member's connection log, with addresses and numbers only.",
    actor="control", requires=("members",),
)  # fmt: skip


class SourceRequest(InMesh):
    source: NodeRef


class SourceNetworks(TypedDict):
    networks: list[str]


CONNECTION_SOURCE = Command(
    "connection-source", SourceRequest, SourceNetworks, "The addresses of a member or a device, or a network itself.",
    actor="control", requires=("members",),
)  # fmt: skip

_Ends = TypedDict("_Ends", {"from": str, "to": str})


class ConnectionRow(_Ends):
    port: str
    """Such as `443/tcp`. Empty if `to` is `internet` or `elsewhere`."""
    result: Literal["allowed", "denied", "blocked", "unknown"]
    """`allowed`: it passed all firewalls. `denied`: it did not, and the current rules forbid it. `blocked`: it did not,
    although they allow it. `unknown`: the log has lost rows of this source."""
    age: int
    """Seconds since the last packet."""


class JudgeRequest(Rebinding, InMesh):
    node: NotRequired[NodeRef]
    """The member that has logged the rows. Default: this node."""
    rows: list[LoggedRow]
    incomplete: list[str]
    text: NotRequired[str]
    """Proposed rules. Only the rows that they would or may break are returned. The latter are `unknown`."""


class JudgedRows(TypedDict):
    connections: list[ConnectionRow]
    incomplete: list[str]


JUDGE_CONNECTIONS = Command(
    "judge-connections", JudgeRequest, JudgedRows, "Name the rows of a connection log, and judge them by the rules.",
    actor="control", requires=("members",),
)  # fmt: skip
