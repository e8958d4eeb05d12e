"""Declares the commands that list exit nodes, choose one for this host, and advertise this host as one."""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.argument_limits import LONGEST_PAUSE
from smeg.commands.declaration import Command, Http
from smeg.commands.values import Changed, Constraints, Ipv4Conflict, MeshName, NoArguments, NodeName, ProblemRow

ADVERTISE_TIMEOUT_SECONDS = 45.0
"""The timeout for advertising an exit node or a subnet. The first time, the daemon may have to reload firewalld."""
Pause = Annotated[int, Constraints("duration", low=1, high=LONGEST_PAUSE)]


class Advertiser(NodeName):  # A member that advertises a route.
    mesh: str
    state: str
    """The state of the member: `alive`, `pruned`, `unknown`, or `self` for this node."""


class ExitNode(Advertiser):
    denied: bool
    """Whether the access rules deny this node the internet through the exit node."""


class ExitRow(ExitNode, Ipv4Conflict):
    used: bool
    ipv4: bool
    """Whether the exit node carries IPv4 as well as IPv6."""
    uses: list[str]
    """The ids of the other exit nodes to which this one may forward traffic."""
    impairment: NotRequired[str]
    """Why the exit node is only a last resort, such as DNS servers that fail. Empty while it reports no fault."""


class WithheldExit(ExitNode):  # An exit node that has withdrawn its default route.
    reason: str
    """The reason that the member gives for not being an exit node at the moment."""
    uses: list[str]
    """The ids of the exit nodes to which the member would forward traffic."""


class MeshOfExit(MeshName):  # A mesh, with this node's permission in it.
    may_offer: bool
    """Whether this node may be an exit node in the mesh."""


class ExitList(TypedDict):
    uses: bool
    """Whether this node is set to use an exit node."""
    offers: bool
    """Whether this node is set to be an exit node."""
    chosen: str
    """The id or name of the only exit node that this node is set to use. Empty for any."""
    uses_exits: list[str]
    """The ids of the exit nodes that this node may use."""
    paused_until: int | None
    """When this node uses its exit node again after `exit off --for`, in seconds since 1970."""
    or_direct: bool
    """Whether the kill switch is off, so that traffic leaves directly while no exit node is reachable."""
    local_names: bool
    """Whether queries to the local network's DNS server bypass the exit node."""
    exceptions: list[str]
    """The networks, and the users as `user:ID`, that bypass the exit node."""
    exits: list[ExitRow]
    withheld: list[WithheldExit]
    """The members that are set to be an exit node, but cannot carry traffic at the moment."""
    meshes: list[MeshOfExit]


EXITS = Command(
    "exits", NoArguments, ExitList, "The members that offer to be an exit node, and what this node is set to do.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /exits"),
)  # fmt: skip


class ExitOptions(TypedDict):
    or_direct: NotRequired[bool]
    """Turn the kill switch off, so that traffic leaves directly while no exit node is reachable."""
    local_names: NotRequired[bool]
    """Let queries to the local network's DNS server bypass the exit node."""
    exceptions: NotRequired[Annotated[list[str], Constraints(example=["203.0.113.0/24"])]]
    """The networks, and the users as `user:NAME` or `user:ID`, that bypass the exit node. Replaces the last list."""


class UseExitRequest(ExitOptions):
    use: bool
    node: NotRequired[str]
    """The id of the only exit node to use. If it is empty, traffic is load-balanced across all."""
    name: NotRequired[str]
    """The name of that exit node, for comparison with the configuration key `exitUse`."""


EXIT_USE = Command(
    "exit", UseExitRequest, Changed, "Send the internet traffic of this host through an exit node, or directly.",
    actor="host", effect="update", access="operators",
)  # fmt: skip

PauseExitRequest = TypedDict("PauseExitRequest", {"use": Literal[False], "for": Pause})
EXIT_PAUSE = Command(
    "exit", PauseExitRequest, Changed, "Pause the use of the exit node, so that traffic leaves directly.",
    actor="host", effect="create", access="operators", selected_by=("for",),
)  # fmt: skip


class AdvertiseExitRequest(TypedDict):
    offer: bool


EXIT_OFFER = Command(
    "exit", AdvertiseExitRequest, Changed, "Be an exit node for the other members, or stop being one.",
    actor="host", effect="update", selected_by=("offer",), timeout_seconds=ADVERTISE_TIMEOUT_SECONDS,
)  # fmt: skip


class ExitTest(TypedDict):
    works: bool | None
    """Whether the exit node has answered; null if it cannot be tested."""
    problem: ProblemRow | None
    """Why the exit node does not work."""
    notes: list[ProblemRow]


EXIT_CHECK = Command(
    "exit-check", NoArguments, ExitTest, "Test whether the exit node in use works.",
    actor="control", access="operators",
)  # fmt: skip
