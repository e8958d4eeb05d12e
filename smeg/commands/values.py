"""Defines the request and response types that several commands share, and the `Constraints` annotation."""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.errors import Problem

SHORT_ID_LENGTH = 12
"""How many characters of an id users see. The daemon accepts any unique prefix of an id."""
MIN_ID_PREFIX = 4
"""The length from which an id prefix competes with names. Shorter names match many ids by chance."""
NEVER = 253_370_764_800
"""The expiry of a device that does not expire: the year 9999, which all software can still show as a date."""
SYNC_SECONDS = 10.0
"""How long a command that replaces a whole value waits for the documents of a member that seems to be online."""
DELIVERY_SECONDS = 15.0
"""How long a command that takes access away waits for such a member to store the change."""
CHANGE_TIMEOUT_SECONDS = SYNC_SECONDS + DELIVERY_SECONDS + 10.0
"""The client's timeout for both kinds of commands."""
ValueFormat = Literal[
    "", "unparsed", "duration", "name or id", "dns label", "dns label as typed", "alias", "description", "service name",
    "txt attributes", "tags", "prefixes", "subnet", "ipv4 network", "ipv4 or none", "ip addresses", "token or code",
    "acl yaml", "owner",
]  # fmt: skip
"""Selects the REST API's parser for a field (`smeg/api/request_types.py`). If it is empty, the field's type decides."""


class Constraints:
    """Metadata for `Annotated`. `low` and `high` bound a number, or the length of a string or list. The REST API
    enforces both. The daemon's `validate_arguments` enforces only the bounds of top-level numbers."""

    def __init__(
        self, format: ValueFormat = "", low: int | None = None, high: int | None = None, example: object = None
    ) -> None:
        self.format = format
        self.low = low
        self.high = high
        self.example = example


MeshRef = Annotated[str, Constraints("name or id", example="paris")]
NodeRef = Annotated[str, Constraints("name or id", example="tokyo")]


class NoArguments(TypedDict):
    pass


class InMesh(TypedDict):
    mesh: MeshRef
    """The name of the mesh, its id, or a unique prefix of its id."""


class InAnyMesh(TypedDict):
    mesh: NotRequired[MeshRef | None]
    """The name or id of the only mesh to show. Default: all meshes."""


class Changed(TypedDict):
    changed: bool
    """False if everything was as requested already."""


class Action(TypedDict):
    label: str
    """The text of a button."""
    tab: str
    """The tab of the web UI that it opens, as in the address `#/rules`."""


class ProblemRow(TypedDict):
    code: str
    """The kind of the problem. Programs should compare this code, because the message can change."""
    message: str
    hint: str
    """The next step for the user. It may be empty."""
    action: NotRequired[Action]
    """Only from the REST API: where the web UI does the job of the hint's command."""


class Delivered(TypedDict):
    delivered: NotRequired[bool]
    """Present if the change takes access away. False if it is saved on this node, but not yet in force, because no
    other member has confirmed it. The daemon keeps trying."""
    undelivered: NotRequired[ProblemRow]
    """Only from the REST API, if `delivered` is false: what to tell the user."""


def joint_delivery(*replies: Delivered) -> Delivered:
    """The field `delivered` for a result that is made of these replies."""
    known = [reply["delivered"] for reply in replies if "delivered" in reply]
    return {"delivered": all(known)} if known else {}


class MayBeOffline(TypedDict):
    offline: NotRequired[bool]
    """Replace the value even if no member answers. That overwrites any change by another admin that is unknown here."""


class OfflineInMesh(InMesh, MayBeOffline):
    pass


class MeshName(TypedDict):
    name: str
    id: str


class NodeName(TypedDict):
    node: str
    """The id of the node."""
    name: str


class DnsName(TypedDict):
    dns_name: NotRequired[str]
    """The machine's DNS name, such as web.home.smeg. It is missing unless the daemon has checked that this host
    resolves the names of the mesh, and the name leads to this machine alone."""


class Ipv4Conflict(TypedDict):
    ipv4_clash: NotRequired[ProblemRow]
    """The overlap of networks because of which this host uses no IPv4 address, subnet or exit node of the mesh."""


def problem_row(problem: Problem) -> ProblemRow:
    return {"code": problem.code, "message": problem.message, "hint": problem.hint}


class PublishedPorts(TypedDict):
    published: list[int]
    """The TCP ports at which the member can be reached."""
