"""Declares the commands that manage devices: plain WireGuard clients, such as phones, that connect through one peer.

A device's "file" is its wg-quick configuration for its first peer, the one that added it. A spare peer is in a second
file, or with `failover` in the same. Some commands call a device "static": `add-static` adds one without DNS names or
its own IPv4 address. A "range" is the mapped subnet (1:1 NAT) of a shared subnet.
"""

from typing import Annotated, Any, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.invitations import Lasts, Tags, WithOwner, WithReach
from smeg.commands.members import ChosenOptions, DeviceRow
from smeg.commands.values import CHANGE_TIMEOUT_SECONDS, Changed, Constraints, Delivered, InMesh, MeshName, ProblemRow

MAX_DEVICE_LIFETIME = 10 * 365 * 24 * 3600
"""The longest lifetime of a device, in seconds."""
SECOND_DNS_REASON = "a file from before 2.0 may name a second DNS server, which hides the mesh's names from Android"
"""The only reason for a new file that is a possibility, because a file's default DNS servers are not recorded."""
_Lifetime = Annotated[int, Constraints("duration", low=1, high=MAX_DEVICE_LIFETIME, example=2592000)]


class DeviceArguments(InMesh):
    name: Annotated[str, Constraints("dns label", example="phone")]


class ExpiringDeviceArguments(DeviceArguments):
    expires: NotRequired[_Lifetime | None]
    """How long the device may connect. Default: a year."""


class AddStaticRequest(ExpiringDeviceArguments):
    wireguard: str
    """The public WireGuard key of the device."""


class BackupPeer(TypedDict):
    name: str
    wireguard: str
    """The public WireGuard key of the backup peer."""
    endpoints: list[str]
    address: str
    """The IPv6 address of the backup peer in the mesh."""


class _ChangedDevice(Changed, Delivered):
    warning: NotRequired[str]
    """Only from another peer that runs 2.0.0, if the change makes its backup's devices final."""


class DeviceAccess(TypedDict):
    """The daemon that the user has asked adds these fields."""

    guest: NotRequired[bool]
    """Whether the device is new, or was renewed on another peer, and has the tag `guest`."""
    ends: NotRequired[int]
    """When the access of a new device ends, in seconds since 1970, unless it is permanent."""
    access_warnings: list[ProblemRow]
    """For a new device, like the `warnings` of a new token. Otherwise empty."""


class AddedDevice(_ChangedDevice, DeviceAccess):
    name: str
    address: str
    ipv4: str
    prefix: str
    """The IPv6 network of the mesh."""
    expires: int
    endpoints: list[str]
    """The endpoints of this node."""
    spare: NotRequired[BackupPeer]
    remarks: list[str]
    """Always empty."""


ADD_STATIC = Command(
    "add-static", AddStaticRequest, AddedDevice, "Let a device connect to this node.", actor="mesh", effect="create"
)


MIN_DEVICE_MTU, MAX_DEVICE_MTU = 1280, 9000
"""IPv6 needs the lower limit, and every device has an IPv6 address."""


class ConfigFileOptions(TypedDict):
    networks: NotRequired[list[str]]
    """More shared subnets that the device reaches at their real addresses. With the word `ranges`, the device reaches
    other shared IPv4 subnets only at their mapped addresses. `fd00::/8` covers the meshes that are bridged later. An
    empty list or `auto` restores the default."""
    endpoint: NotRequired[Annotated[str, Constraints(high=300, example="192.0.2.1:443")]]
    """The address or host name at which the device reaches its first peer, with or without a UDP port. An empty text or
    `auto` restores the default."""
    mtu: NotRequired[Annotated[int, Constraints(low=MIN_DEVICE_MTU, high=MAX_DEVICE_MTU, example=1280)] | None]
    """The MTU of the device's tunnel, in bytes. Default: 1280."""
    dns: NotRequired[list[str]]
    """The addresses of the device's DNS servers. The word `mesh` stands for its peer, and `none` leaves the DNS
    settings of the device unchanged. An empty list or `auto` restores the default: `mesh`, or for a guest without
    `exit`, `none`."""


class AtPeer(TypedDict):
    peer: NotRequired[Annotated[str, Constraints("name or id", example="web")] | None]
    """The device's peer. Only an admin can name another node. For a new device, the default is this node, or on an
    admin behind NAT a peer that is publicly reachable."""


class _MayBeRemote(TypedDict):
    remote: NotRequired[bool]
    """The daemon sets this for a request from an admin on another machine."""


class _MayBeFromAdmin(_MayBeRemote):
    admin: NotRequired[str]
    """The daemon sets this together with `remote`: the id of the key that has signed the request."""


class DeviceOptions(InMesh, ConfigFileOptions, AtPeer, WithOwner):
    name: Annotated[str, Constraints("dns label as typed", example="phone")]
    expires: NotRequired[_Lifetime | None]
    """How long the device may connect. Default: until it is removed."""
    exit: NotRequired[bool]
    """Whether the device sends all its internet traffic through its peer."""
    tags: NotRequired[Tags]
    """The device's ACL tags. Only an admin can assign tags."""
    spare: NotRequired[str | None]
    """The name or id of another peer. The device gets a second file, which connects to that peer."""
    failover: NotRequired[str | None]
    """Instead of `spare`: the name or id of a second peer in the same file, which takes over automatically."""
    never_expires: NotRequired[bool]
    """Whether a renewed device loses its expiry, or a new one does not inherit that of an `owner` who is a guest. It
    has no effect together with `expires`."""


class MovedDevice(TypedDict):
    """The properties that a device keeps when it moves to another peer."""

    wireguard: str
    """Its old public WireGuard key."""
    ipv4: str
    """Empty if it gets a new address."""
    expires: int
    disabled: bool
    guest: bool


class AddDeviceRequest(DeviceOptions, WithReach, _MayBeFromAdmin):
    """`networks` and `endpoint` are the effective values in the file. `options` records what the user specified."""

    wireguard: str
    """The public WireGuard key of the device."""
    lasts: NotRequired[Lasts]
    """For a new device: how long its access lasts. Unlike `expires`, this can be extended."""
    domain: NotRequired[str]
    """The mesh's search domain."""
    options: NotRequired[ChosenOptions]
    endpoint_addresses: NotRequired[list[str]]  # What the endpoints in the files resolve to now.
    proof: NotRequired[str]
    """A signature by the device's key, which proves that the device belongs to this node."""
    moved: NotRequired[MovedDevice]
    """Only from an admin: the device of another peer that this one replaces."""


ADD_DEVICE = Command(
    "add-device", AddDeviceRequest, AddedDevice, "Let a device connect to this node, with names and an IPv4 address.",
    actor="mesh", effect="create", requires=("documents",),
)  # fmt: skip


class RenewDeviceRequest(AddDeviceRequest):
    replaces: NotRequired[str | None]
    """For compare-and-swap: the renewal is refused unless the device still has this public WireGuard key."""


RENEW_DEVICE = Command(
    "renew-device", RenewDeviceRequest, AddedDevice, "Replace the key and the file of a device of this node.",
    actor="mesh", effect="create", requires=("documents",),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip


class PeerHost(TypedDict):  # The network settings of the peer's host.
    addresses: list[str]
    """The host's addresses outside the meshes."""
    routed: list[str]
    """The private IPv4 networks that the host reaches outside the meshes."""
    resolvers: list[str]
    """Always empty. An admin with 2.0.0 requires this field, `has_outside_domains` and `public_dns`."""
    search_domains: list[str]
    runs_dns_server: bool
    """Whether another process listens on UDP port 53."""
    has_device_dns: bool
    """Whether the key `deviceDns` is set."""
    has_outside_domains: bool
    """Always false."""
    forwards_ipv6: bool
    has_public_port: bool
    """Whether the key `publicEndpoint` has a port."""
    offers_exit: bool
    public_dns: str
    """Always empty."""
    is_ready: NotRequired[bool]
    """Whether forwarding and DNS are set up for the `device` of the request. Absent if the peer cannot tell."""


class PeerHostRequest(InMesh, _MayBeRemote):
    """The response to a remote request says nothing about the host's LAN."""

    device: NotRequired[str]
    """The IPv6 address of a new device."""


DEVICE_HOST = Command(
    "device-host", PeerHostRequest, PeerHost, "The host's network settings that a file depends on.", actor="node"
)


class PrepareDeviceRequest(InMesh):
    name: NotRequired[str]
    renew: NotRequired[bool]
    spare: NotRequired[str | None]
    """If this and `failover` are omitted, a renewed device keeps its backup peer."""
    failover: NotRequired[str | None]
    moved: NotRequired[MovedDevice]


class PreparedDevice(TypedDict):
    name: str
    endpoint: str
    """The best endpoint of this node."""
    better_peer: NotRequired[str]
    """If this node may be unreachable from outside: the name of an online peer that accepts connections."""
    spare: NotRequired[BackupPeer]
    spare_id: str  # The node id of `spare`, or empty if there is none.
    failover: NotRequired[bool]
    """Whether one file has both peers. A peer with 2.0.0 cannot make such a file, and leaves this out."""
    possible_failover: NotRequired[str]
    """For a device without a spare: the name of a permanent public peer that could take it over."""
    wireguard: NotRequired[str]
    """For a renewal: the device's current public WireGuard key."""
    guest: NotRequired[bool]
    """For a renewal: whether this node knows that the device has the tag `guest`."""
    options: ChosenOptions
    """For a renewal: the options of the current file."""
    exit: bool
    """For a renewal: whether the current file routes all traffic to the peer (full tunnel)."""
    namesakes: list[str]
    """Name conflicts: descriptions of the members, and of other peers' devices, that already have this name."""
    warnings: list[str]


PREPARE_DEVICE = Command(
    "prepare-device", PrepareDeviceRequest, PreparedDevice, "What this node knows for a device's next file.",
    actor="mesh",
)  # fmt: skip


class PrepareMoveRequest(DeviceArguments):
    peer: str
    """The new peer."""


class PreparedMove(TypedDict):
    name: str
    peer: str
    """The id of the new peer, or empty for this node."""
    moved: NotRequired[MovedDevice]
    """Absent if the device is on that peer already."""
    options: ChosenOptions
    exit: bool
    spare: str
    """The id of the spare that it keeps, or empty."""
    failover: bool
    loses_spare: bool
    """Whether its spare is the new peer, or is gone."""
    tags: list[str]
    warnings: list[str]


PREPARE_MOVE = Command(
    "prepare-move", PrepareMoveRequest, PreparedMove, "What a device would keep on another peer. Needs an admin key.",
    actor="mesh", requires=("documents",),
)  # fmt: skip


class WithExpectedKey(TypedDict):
    wireguard: NotRequired[str]
    """Change the device only if it has this public WireGuard key. Its name may have passed to another device."""


class DeleteDeviceRequest(DeviceArguments, WithExpectedKey, _MayBeFromAdmin):
    """The peer records which admin has removed the device."""


class DeletedDevice(_ChangedDevice):
    name: str
    warnings: list[ProblemRow]
    """The access rules and reaches that refer to the device."""


DELETE_DEVICE = Command(
    "delete-static", DeleteDeviceRequest, DeletedDevice, "Remove a device that this node has added.",
    actor="mesh", effect="update",
    http=Http("DELETE /meshes/{mesh}/devices/{name}", "delete_device", internal=("remote", "admin")),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip


class SwitchedDevice(_ChangedDevice):  # A device that was disabled or enabled.
    name: str
    spare: str | None
    """The name of the device's spare peer, which applies the change as soon as it hears of it."""


class SwitchDeviceRequest(DeviceArguments, WithExpectedKey, _MayBeFromAdmin):
    """The peer records which admin has disabled or enabled the device."""


DISABLE_DEVICE = Command(
    "disable-device", SwitchDeviceRequest, SwitchedDevice,
    "Suspend a device of this node. It keeps its name and its addresses.",
    actor="mesh", effect="update",
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
ENABLE_DEVICE = Command(
    "enable-device", SwitchDeviceRequest, SwitchedDevice,
    "Let a disabled device connect again, with the file that it has.",
    actor="mesh", effect="update",
)  # fmt: skip


class FileTemplate(TypedDict):
    mesh: MeshName
    name: str
    """The name of this node."""
    id: str
    """The id of this node."""
    address: str
    """The IPv6 address of this node in the mesh."""
    wireguard: str
    """The public WireGuard key of this node."""
    mtu: int
    domain: str
    """The DNS domain of the mesh, such as `home.smeg`."""
    ipv4_network: str
    networks: list[str]
    """The networks outside the meshes that members route to. A subnet with 1:1 NAT is listed by its mapped subnet."""
    without_range: list[str]
    """The entries of `networks` that are shared IPv4 subnets without a mapped subnet (1:1 NAT)."""
    shared_here: list[str]
    """The subnets that this node shares, by their real addresses."""
    shared_elsewhere: list[str]
    """The IPv4 networks that this node reaches through other members."""
    private_ipv6: list[str]
    """The parts of `fd00::/8` that are in use: this mesh, bridged meshes and shared networks."""
    port: int
    """The UDP port at which this node listens."""


DEVICE_TEMPLATE = Command(
    "device-template", InMesh, FileTemplate, "The parts of a new file that are the same for all devices of this node.",
    actor="control", access="viewers", requires=("members", "interface"),
)  # fmt: skip


class GuestRoutesRequest(InMesh):
    owners: list[str]
    """The ids of the owners whose present reach counts."""
    destinations: list[str]
    """The destinations of a reach that is not signed yet, and their ids."""


class GuestRoutes(TypedDict):
    networks: list[str]
    """The networks in the reach, with its sites, mapped subnets and bridged meshes."""
    subnets: list[str]
    """The subnets that the reach of `owners` names by their addresses."""


GUEST_ROUTES = Command(
    "guest-routes", GuestRoutesRequest, GuestRoutes, "The networks that the file of a guest's device may route.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class GuestDestinationsRequest(InMesh):
    wireguard: str
    """The public WireGuard key by which the access rules know the device."""
    tags: list[str]
    """Includes the id of its owner."""
    destinations: NotRequired[list[str]]
    """Instead of the owner's present reach: the destinations of one that is not signed yet, and their ids."""


class Destination(TypedDict):
    name: str
    addresses: list[str]


class GuestDestinations(TypedDict):
    destinations: list[Destination]


GUEST_DESTINATIONS = Command(
    "guest-destinations", GuestDestinationsRequest, GuestDestinations, "The addresses that a guest's device may reach.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class DeviceList(TypedDict):
    mesh: MeshName
    devices: list[DeviceRow]


LIST_DEVICES = Command(
    "list-devices", InMesh, DeviceList, "The devices without a daemon of all peers, and which of them need a new file.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /meshes/{mesh}/devices"),
)  # fmt: skip


class DevicePeersRequest(InMesh, AtPeer):
    spare: NotRequired[str | None]
    has_endpoint: NotRequired[bool]
    """Whether the user has said at which address the device reaches its peer."""


class DevicePeers(TypedDict):
    peers: list[str]
    """The ids of the peers to try, in this order. Empty if the device belongs on this node."""


DEVICE_PEERS = Command("device-peers", DevicePeersRequest, DevicePeers, "Where to add a new device.", actor="mesh")


class PeerPoolRequest(InMesh):
    preferred: NotRequired[list[str]]
    """The names or ids of the peers to prefer. Default: the admins."""


class PoolPeer(TypedDict):
    node: str
    name: str
    preferred: bool
    self: bool
    online: bool
    devices: int
    capacity: int
    spare_room: int
    """For how many more devices it can be the spare."""


class PeerPool(TypedDict):
    peers: list[PoolPeer]
    """The preferred ones first, and then those with the fewest devices."""
    unusable: list[str]
    """The entries of `preferred` that do not name exactly one suitable peer."""


PEER_POOL = Command(
    "peer-pool", PeerPoolRequest, PeerPool, "The peers over which new devices can be spread.",
    actor="mesh", requires=("documents",),
)  # fmt: skip


class PeerRequest(InMesh):
    node: str
    name: str
    """The name of one of the `REMOTE_COMMANDS` or `QUESTIONS`."""
    arguments: dict[str, Any]


class PeerResponse(Changed):
    result: dict[str, Any]


ASK_PEER = Command(
    "ask-peer", PeerRequest, PeerResponse, "Run a device command on a peer, or ask a member. Needs an admin key.",
    actor="mesh", effect="create", requires=("documents",), timeout_seconds=40.0,
)  # fmt: skip
REMOTE_COMMANDS: tuple[Command[Any, Any], ...] = (
    DEVICE_TEMPLATE, PREPARE_DEVICE, DEVICE_HOST, ADD_DEVICE, RENEW_DEVICE, DISABLE_DEVICE, ENABLE_DEVICE,
    DELETE_DEVICE,
)  # fmt: skip
"""With the `QUESTIONS` of `questions.py`, all that an admin can ask of another machine."""
