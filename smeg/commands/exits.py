"""The commands about exits: which member carries the internet traffic of this host, and whether this host is one."""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.values import Changed, MeshName, NodeName, Nothing, ProblemRow, Value
from smeg.limits import LONGEST_PAUSE

OFFER_SECONDS = 45.0
"""How long an offer may take. The first one may have to reload firewalld."""
Pause = Annotated[int, Value("duration", 1, LONGEST_PAUSE)]


class Advertiser(NodeName):
    mesh: str
    state: str
    """`alive`, `pruned`, `unknown`, or `self` for this node."""


class ExitRow(Advertiser):
    used: bool
    ipv4: bool
    """Whether it carries IPv4, too."""
    uses: list[str]
    """The ids of the exits to which it may pass its traffic on."""


class WithheldExit(Advertiser):
    reason: str
    """Why it is no exit at the moment, in its own words."""
    uses: list[str]
    """The ids of the exits to which it would pass its traffic on."""


class MeshOfExit(MeshName):
    may_offer: bool
    """Whether this node may be an exit there."""


class ExitList(TypedDict):
    uses: bool
    """Whether this node is set to use an exit."""
    offers: bool
    """Whether this node is set to be one."""
    uses_exits: list[str]
    """The ids of the exits that this node may use."""
    paused_until: int | None
    """The end of a pause, in seconds since 1970."""
    or_direct: bool
    local_names: bool
    exits: list[ExitRow]
    withheld: list[WithheldExit]
    """Members that are set to be an exit, but cannot be one now."""
    meshes: list[MeshOfExit]


EXITS = Command(
    "exits", Nothing, ExitList, "The members that offer to be an exit, and what this node is set to do.",
    by="control", who="viewers", needs=("members",), http=Http("GET /exits"),
)  # fmt: skip


class ExitOptions(TypedDict):
    or_direct: NotRequired[bool]
    """Let traffic leave directly while there is no exit."""
    local_names: NotRequired[bool]
    """Let queries to the local network's DNS server leave directly."""


class ChoosingExit(ExitOptions):
    use: bool
    node: NotRequired[str]
    """The id of the only exit to use. If it is empty, all exits share the traffic."""
    name: NotRequired[str]
    """The name of that exit, to compare it with the key `exitUse`."""


EXIT_USE = Command(
    "exit", ChoosingExit, Changed, "Send the internet traffic of this host through an exit, or directly.",
    by="host", effect="changes",
)  # fmt: skip

Pausing = TypedDict("Pausing", {"use": Literal[False], "for": Pause})
EXIT_PAUSE = Command(
    "exit", Pausing, Changed, "Begin a pause in which traffic leaves directly.",
    by="host", effect="makes", given=("for",),
)  # fmt: skip


class OfferingExit(TypedDict):
    offer: bool


EXIT_OFFER = Command(
    "exit", OfferingExit, Changed, "Be an exit for the other members, or stop that.",
    by="host", effect="changes", given=("offer",), timeout_seconds=OFFER_SECONDS,
)  # fmt: skip


class ExitTest(TypedDict):
    works: bool | None
    """Whether the exit has answered; null if that cannot be tested."""
    problem: ProblemRow | None
    """Why it does not work."""
    notes: list[ProblemRow]
    lasting: NotRequired[bool]
    """Set if waiting would not help."""


EXIT_CHECK = Command("exit-check", Nothing, ExitTest, "Test whether the exit in use works.", by="control")
