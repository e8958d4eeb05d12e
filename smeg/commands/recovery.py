"""Declares the command that replaces a lost or stolen admin. It takes the root key, so the API does not offer it."""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.admins import HistoryRow
from smeg.commands.argument_limits import JOURNAL_SECONDS
from smeg.commands.declaration import Command
from smeg.commands.values import Changed, Constraints, Delivered, InMesh, NodeRef, ProblemRow

_TIMEOUT_SECONDS = 120.0
"""The daemon verifies all documents of the mesh again."""


class RecoverRequest(InMesh):
    node: NodeRef
    """The name or id of the admin."""
    since: NotRequired[Annotated[int, Constraints("duration", low=1, high=JOURNAL_SECONDS)]]
    """Undo what it has done in this period, counted back from now. Without this and `time`, nothing is undone."""
    time: NotRequired[Annotated[int, Constraints(low=0)]]
    """Instead of `since`: the `time` of the preview."""
    force: NotRequired[bool]
    """Proceed although this node was cut off at that time."""
    root: NotRequired[str]
    """The root key in base64, which is not saved. Without it, the response is only a preview."""
    readmit: NotRequired[list[str]]
    """The ids of those in `returning` that get their access back."""
    keep_out: NotRequired[list[str]]
    """The ids of those whose removals are signed again. Each has to be in one of the two lists."""
    readmit_all: NotRequired[bool]
    """Readmit all that are not in `keep_out`."""


class ReturningRow(TypedDict):
    id: str
    """The id of a node, or the IPv6 address of a device."""
    name: str
    kind: Literal["member", "device", "admin"]
    """An `admin` is a member already, and only regains that role."""
    admin: bool
    """Whether it would be an admin again."""
    devices: list[str]
    """The devices that would return with this peer."""


class Recovered(Changed, Delivered):
    mesh: str
    name: str
    """The name of the lost admin."""
    node: str
    """Its id."""
    time: int
    """In seconds since 1970. Its changes after this time are undone."""
    undone: list[HistoryRow]
    """The entries of the audit log that become void. The log has only the latest ones about each subject."""
    returning: list[ReturningRow]
    """All that have been removed since that time, and would regain access."""
    removed: list[str]
    """The members and devices that lose their access."""
    warnings: list[ProblemRow]


RECOVER = Command(
    "recover", RecoverRequest, Recovered,
    "Evict a lost or stolen admin, undo its changes, and make this node an admin.",
    actor="mesh", effect="update", requires=("documents",), timeout_seconds=_TIMEOUT_SECONDS,
)  # fmt: skip
