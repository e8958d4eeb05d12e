"""Declares the commands for the daemon as a whole. Those for `viewers` are open to users with read-only access."""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.meshes import MeshRow
from smeg.commands.values import Changed, Constraints, InAnyMesh, NoArguments, NodeName, ProblemRow

MAX_EVENTS = 4096


class ActorRow(TypedDict):
    name: str
    state: str
    restarts: int
    last_error: str


class GossipStatus(TypedDict):
    port: int
    connections: int
    dropped: dict[str, int]
    """The number of dropped messages for each reason."""


class DnsStatus(TypedDict):
    served: list[str]  # The addresses at which the DNS server listens.
    zones: list[str]
    queries: int
    dropped: int


class Uplink(TypedDict):  # The health check of an exit node's internet connection.
    reached: bool


class DaemonPrivileges(TypedDict):
    user: str
    """The user as which the daemon runs."""
    capabilities: list[str]
    """Which of NET_ADMIN, NET_RAW and NET_BIND_SERVICE the daemon has."""
    helper: bool
    """Whether a separate process does the work that needs root."""
    why_root: str
    """Why the daemon is root although its service asks for a user of its own; otherwise empty."""


class ExitStatus(TypedDict):
    chosen: list[str]
    """The names of the exit nodes that this node is set to use."""
    uses_any: bool
    """Whether this node is set to use any exit node. Then `chosen` has those that it may use now."""
    used: list[str]
    """The names of the exit nodes to which this node routes its internet traffic now."""
    ipv4: NotRequired[Literal["blocked", "direct"]]
    """The fate of IPv4 traffic while it cannot use these exit nodes, because of the problem `ipv4-clash`."""
    paused_until: int | None
    """When this node uses its exit node again after `exit off --for`, in seconds since 1970."""
    exceptions: list[str]
    """The networks, and the users as `user:ID`, that bypass the exit node."""


class OwnOffer(TypedDict):  # A route that this node is set to advertise.
    network: str
    """A network that this node is set to share. `::/0` means that the node is set to be an exit node."""
    active: bool
    """Whether the node advertises the network now."""


class UserspaceRow(TypedDict):
    proxy: str
    """The endpoint of the SOCKS5 and HTTP proxy. Empty while its port cannot be opened."""
    socket: str
    """The Unix socket of the same proxy."""
    published: list[str]
    forwards: list[str]


class ServiceInUse(TypedDict):  # A service address, from `name add --served-by`.
    name: str
    mesh: str
    provider: NodeName | None
    """The provider to which this node's connections go. Null if there is none."""


class LastQuestion(TypedDict):
    mesh: str
    by: str
    """The name of the admin's machine."""
    age: float
    """In seconds."""
    refused: bool


class Status(TypedDict):
    version: str
    node: str
    name: str
    healthy: bool
    uptime: float
    """The seconds since the daemon started."""
    problems: list[ProblemRow]
    notes: list[ProblemRow]
    """Things worth knowing that do not make the node unhealthy."""
    meshes: list[MeshRow]
    actors: list[ActorRow]
    gossip: GossipStatus
    long_names: list[str]
    """The names of members that this host resolves only as FQDNs, and not as single labels."""
    exit: ExitStatus | None
    """Null if this node is not set to use an exit node."""
    offers: list[OwnOffer]
    blocked_subnets: list[str]  # Shared container subnets for which Docker's firewall drops the members' packets.
    """The subnets that the problem `containers-blocked` is about."""
    service_addresses: list[ServiceInUse]
    """The services with failover. `shares` has all their providers."""
    asked: list[LastQuestion]
    """For each mesh, the last question of an admin since the daemon started."""
    names: NotRequired[DnsStatus]
    uplink: NotRequired[Uplink]
    """Whether the targets of `exitProbe` answer."""
    userspace: NotRequired[UserspaceRow]
    """Only with userspace networking."""
    metrics: NotRequired[str]
    """The address at which metrics are served."""
    rights: NotRequired[DaemonPrivileges]


STATUS = Command(
    "status", InAnyMesh, Status, "The state of the daemon. It is healthy if there are no problems.",
    actor="control", access="viewers", http=Http("GET /status"),
)  # fmt: skip


class ProxySocket(TypedDict):
    path: str
    """Empty without userspace networking."""


PROXY_SOCKET = Command(
    "proxy-socket", NoArguments, ProxySocket, "The Unix socket through which smeg-cli connects and pings.",
    actor="control", access="viewers",
)  # fmt: skip


class MetricsText(TypedDict):
    text: str


METRICS = Command(
    "metrics", NoArguments, MetricsText, "The metrics of the daemon, in the text format of Prometheus.",
    actor="control", access="viewers",
)  # fmt: skip


class EventsRequest(InAnyMesh):
    last: NotRequired[int]
    """The number of past events to begin with, if there is no `since`."""
    run: NotRequired[Annotated[str, Constraints(high=64)] | None]
    """The value of `run` in an earlier answer. It shows whether the daemon has restarted since then."""
    since: NotRequired[Annotated[int, Constraints(low=0, high=2**53)] | None]
    """The number of the first event to return. Give the value of `next` in an earlier answer."""


class EventRow(TypedDict):
    number: int
    time: int
    """When this node noticed the event, in seconds since 1970."""
    kind: str
    mesh: str
    node: str
    name: str
    text: str
    code: str
    """The code of the problem, if the event is about a problem."""


class Events(TypedDict):
    run: str  # Identifies the daemon process. Event numbers are valid only within one run.
    next: int
    """The number that the next event will have."""
    missed: int
    """How many of the requested events the daemon no longer has."""
    events: list[EventRow]


EVENTS = Command(
    "events", EventsRequest, Events, "The last events, or those since an earlier answer.",
    actor="control", access="viewers",
)  # fmt: skip


class Reloaded(TypedDict):
    changed: list[str]
    """The configuration keys whose new values have taken effect. In other answers, `changed` is true or false."""
    restart: list[str]
    """The configuration keys whose new values take effect only when smeg-node is restarted."""
    warnings: list[str]
    """A warning for each key that is set, but has no effect."""


RELOAD = Command(
    "reload", NoArguments, Reloaded, "Have the daemon read its configuration file again, without dropping a tunnel.",
    actor="node", effect="update", http=Http("POST /reload"),
)  # fmt: skip


class RenameRequest(TypedDict):
    name: Annotated[str, Constraints("dns label", example="berlin")]


class Renamed(Changed):
    name: str
    former: str  # The previous name.
    replaces: str
    """The configured name or the host name that the new name overrides. It is empty if both names are the same."""


RENAME = Command(
    "rename", RenameRequest, Renamed,
    "Give this node another name in all its meshes. The name applies until `name` in the configuration is changed.",
    actor="host", effect="update", requires=("members",), http=Http("PUT /name"),
)  # fmt: skip


class DamagedFile(ProblemRow):
    file: str
    """Its path in the state folder."""


class Archive(Changed):
    archive: str
    """The path of a file that only the daemon's user can read."""
    meshes: list[str]
    """The ids of the meshes with keys that exist only on this node."""
    damaged: list[DamagedFile]
    """The files that the archive lacks, or has only in a damaged form."""


BACKUP = Command(
    "backup", NoArguments, Archive, "Write the state folder into an archive.",
    actor="node", effect="create", timeout_seconds=60.0,
)  # fmt: skip


class BackupWrittenRequest(TypedDict):
    meshes: NotRequired[list[str]]


BACKUP_WRITTEN = Command(
    "backup-written", BackupWrittenRequest, Changed, "Record that the keys of these meshes are in a backup.",
    actor="node", effect="update",
)  # fmt: skip
