"""Declares `member-report`, the question for a member's problems, exit nodes and paths. The answer has no text."""

from typing import NotRequired, TypedDict

from smeg.commands.declaration import Command
from smeg.commands.members import PathKind
from smeg.commands.values import InMesh


class ReportRequest(InMesh):
    path_to: NotRequired[str | None]
    """The id of a member."""


class ReportedPath(TypedDict):
    path: PathKind
    reason: str
    """A code for why the path is not direct, or empty."""
    attempt_failed: NotRequired[bool]
    """Whether an attempt at a direct tunnel has failed. 2.0.0 does not say."""
    relay: str
    """The id of the relay, or empty."""
    round_trip_ms: float | None
    loss: float | None


class Report(TypedDict):
    problems: list[str]
    """Codes, with causes first."""
    notes: list[str]
    exits: list[str]
    """The ids of the mesh's exit nodes that are in use."""
    path: ReportedPath | None
    """Null unless `path_to` is a member that this node knows."""


MEMBER_REPORT = Command(
    "member-report", ReportRequest, Report, "What the admins of a mesh may learn of this node.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip
