"""Declares the commands that list and identify members and devices, remove members, and rotate this member's key.

Eviction bans a member, whereas a forgotten member may join again. A member is quarantined if it joined with an overused
token, and a short code is a one-time password for a token. A device's "file" is its wg-quick configuration. Field
docstrings are the released text of the OpenAPI document; comments are not in it.
"""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME, MAX_OVERLAP
from smeg.commands.declaration import Command, Http
from smeg.commands.values import (
    CHANGE_TIMEOUT_SECONDS,
    Changed,
    Constraints,
    Delivered,
    DnsName,
    InMesh,
    MeshName,
    NodeName,
    NodeRef,
    ProblemRow,
    PublishedPorts,
)

MemberState = Literal["alive", "daemon-down", "pruned", "quarantined", "unknown"]
Condition = Literal[MemberState, "unreachable"]
Presence = Literal["online", "offline", "disabled", "unknown"]
RoleName = Literal["peer", "client"]
PathKind = Literal["self", "direct", "relay", "tcp", "none"]


class MemberPermissions(TypedDict):
    role: RoleName
    """With `client`, the member cannot be a peer."""
    prefixes: list[str]
    """The networks that the member may advertise. `::/0` stands for any network."""
    exit: bool
    """Whether the member may be an exit node."""


class ServiceRow(TypedDict):
    name: str
    port: int
    protocol: str
    text: list[str]


class MemberProfile(TypedDict):
    alias: str
    description: str
    services: list[ServiceRow]


class Traffic(TypedDict):
    handshake_age: float | None
    """The seconds since the last WireGuard handshake in this node's tunnel to the member or device."""
    received: int
    """The bytes that this node has received through the tunnel."""
    sent: int
    """The bytes that this node has sent through the tunnel."""
    last_endpoint: NotRequired[str]
    """The endpoint of the tunnel, if the tunnel has had a handshake. With a relay, this is the relay's endpoint."""


class PathFields(TypedDict):
    path: NotRequired[PathKind]
    """How packets get to the member."""
    relay: NotRequired[str]
    """The name of the relay."""
    reason: NotRequired[str]
    """Why the path is not direct."""
    path_age: NotRequired[int]
    """The seconds since the path last changed. The field is left out if the path has never changed."""
    silent: NotRequired[float]
    """The seconds for which packets have not reached the member."""
    tried: list[str]
    """The endpoints at which the member did not answer."""
    round_trip_ms: NotRequired[float]
    """The round-trip time to the member, in milliseconds. It is measured only while there is traffic."""
    loss: NotRequired[float]
    """The fraction of packets that is lost, from 0 to 1. It is measured only while there is traffic."""
    packet_size: NotRequired[int]
    """The path MTU in bytes. It is measured only while there is traffic."""
    preshared_key: NotRequired[Literal["used", "agreed", "none"]]
    """Whether the tunnel has a preshared key. `agreed` means that the key is used from the next handshake on."""
    preshared_key_age: NotRequired[int]
    """The age of the preshared key in seconds, if it is known."""
    preshared_key_reason: NotRequired[str]
    """The reason why the tunnel has no preshared key, if the reason is known."""


class OtherAddresses(TypedDict):
    ipv4: NotRequired[str]
    """The member's IPv4 address, if the mesh has IPv4."""
    found_at: NotRequired[str]
    """The member's endpoint in the short code with which this node joined."""
    former_address: NotRequired[str]
    """The address that the member had before it replaced its key, as long as that address still works."""
    former_until: NotRequired[int]
    """When the former address stops working, in seconds since 1970."""


class Advertisements(TypedDict):
    exit: bool
    """Whether the member offers to be an exit node now, even if nobody uses it."""
    shares: list[str]
    """The subnets that the member shares now."""


class Owned(TypedDict):
    owner: NotRequired[str]
    """The name of the person to whom the machine belongs, if any. It follows from the tags."""


class MemberRow(NodeName, Owned, DnsName, MemberProfile, Traffic, PathFields, Advertisements, OtherAddresses):
    address: str
    """The member's IPv6 address in the mesh."""
    tags: list[str]
    """The member's ACL tags."""
    role: RoleName
    role_reason: str
    """The reason for the role, if it is known."""
    state: MemberState
    """The member's state as this node sees it. `pruned` means that the member does not answer, and `unknown` that this
    node has heard from no member since its start."""
    condition: Condition
    """`unreachable` if the member is alive, but packets from this node do not reach it. Otherwise equal to `state`."""
    presence: Presence
    """`online` if the member's host answers, even if its daemon does not. `offline` if the state is `pruned`, and
    `unknown` if the state is `unknown` or `quarantined`. Only devices can be `disabled`."""
    last_seen: int | None
    """When an offline member was last seen, in seconds since 1970. It is null if the member is not offline, or if it
    went offline while this node was off or asleep."""
    dead_since: int | None
    """When this node detected the member's failure, in seconds since 1970. It is null unless the state is `pruned`."""
    version: str | None
    """The version of smegmesh that the member runs, or null if the member does not publish it."""
    ephemeral: bool
    """Whether the member leaves when its daemon is stopped, and is hidden when it has been offline for a while."""
    userspace: NotRequired[PublishedPorts | None]
    """Null unless the member uses userspace networking."""
    admin: NotRequired[bool]
    leader: bool
    self: bool
    """Whether the member is this node."""
    wireguard: str
    """The member's public WireGuard key in this mesh."""
    via: list[NodeName]
    """For a client: the peers through which it is reached."""
    warm: NodeName | None
    """For a client: its standby relay, which takes over if its relay fails."""
    endpoints: list[str]
    protocol: int
    """The version of the gossip protocol that the member's daemon speaks."""
    admitted_by: NodeName | None
    """The member that admitted this member, or null if an admin did."""
    expires: int
    """When the member's certificate expires unless an admin renews it, in seconds since 1970."""
    rights: MemberPermissions
    """The permissions that the member's certificate gives it, without those that an admin has revoked."""
    ends: int | None
    """When the member's access ends unless an admin extends it, in seconds since 1970. It is null if none is set."""


class ChosenOptions(TypedDict):  # What the user specified for a device's file.
    networks: list[str]
    """The value of `device add --networks`. It is empty if the option was not given."""
    endpoint: str
    """The value of `device add --endpoint`. It is empty if the option was not given."""
    mtu: int | None
    """The value of `device add --mtu`. It is null if the option was not given."""
    dns: list[str]
    """The value of `device add --dns`. It is empty if the option was not given."""


class DeviceRow(DnsName, Owned, Traffic):
    name: str
    display_name: str
    """The name as it was typed, such as `Jürgens-Handy`."""
    options: ChosenOptions
    """The options with which the device's file was made."""
    address: str
    ipv4: str | None
    """The device's IPv4 address in the mesh. It is null for a device from `export --static`, because the peer
    translates the IPv4 packets of such a device."""
    ipv4_problem: str
    """The reason why the IPv4 address in the device's file is no longer valid, so that the device needs a new file. It
    is empty if the address is valid."""
    tags: list[str]
    state: Literal[MemberState, "never-connected"]
    """The state of the device's peer, if that peer is not alive. Otherwise `alive` if the device is connected, or has
    had a handshake on this node's interface. Of other devices, only their peer can say `never-connected`, and the rest
    are `unknown`. `presence` says whether a device is connected now."""
    condition: Literal[Condition, "never-connected"]
    """`unreachable` if packets from this node do not reach the device's peer. Otherwise equal to `state`."""
    presence: Presence
    """`online` if the device is `connected`, `disabled` if it is disabled, and otherwise `offline`. `unknown` if this
    node has not heard from the device's peer."""
    last_seen: int | None
    """When a device that is not online was last connected, in seconds since 1970. It is null if that is not known."""
    via: str
    """The name of the peer that serves the device now."""
    peer: str
    """The id of the peer that serves the device now."""
    first_peer: str
    """The name of the peer that has added the device."""
    first_peer_id: str
    spare: str | None
    """The name of the device's second peer. It is null if there is none that still works."""
    failover: bool
    """Whether the device's one file has both peers, so that the spare takes over automatically."""
    connected: bool
    """Whether the device's peer is up, and has had a handshake with the device within about ten minutes."""
    last_connected: int | None
    """The time of the device's last handshake in seconds since 1970, or null. While the device is connected, only its
    peer knows the exact time. On other members the time can be up to an hour old."""
    wireguard: str
    expires: int
    """When the device may no longer connect, in seconds since 1970."""
    added_here: bool
    """Whether this node has added the device, and so can remove it."""
    uses_exit: bool
    """Whether the device's file sends all traffic to its peer."""
    disabled: bool
    """Whether `device disable` has suspended the device, or `ends` has passed."""
    outdated: list[str]
    """The reasons why the device needs a new file."""
    ends: int | None
    """When the device's access ends unless an admin extends it, in seconds since 1970. It is null if none is set."""


class MembersRequest(InMesh):
    state: NotRequired[Annotated[list[MemberState], Constraints(high=5)]]
    """List only the members in these states."""
    owner: NotRequired[Annotated[str, Constraints("name or id", example="ada")] | None]
    """List only the machines of this person, including the absent ones."""
    all: NotRequired[bool]
    """Also list the machines that are absent, but could return."""


class ExpiredMember(NodeName, Owned):
    ends: int
    """When the node's access ended, in seconds since 1970."""
    tags: list[str]


class AbsentMachine(Owned):
    id: str
    """The id of a node, or the IPv6 address of a device."""
    name: str
    peer: NotRequired[str]
    """For a device, the name of its peer."""
    state: str
    """`hidden`, `forgotten`, `left` or `lapsed` for a node, and `unserved` or `removed` for a device."""
    tags: list[str]
    ends: int | None


class MemberList(TypedDict):
    mesh: MeshName
    members: list[MemberRow]
    statics: list[DeviceRow]
    """The devices without a daemon, such as phones."""
    expired: list[ExpiredMember]
    """The nodes whose access has ended, and which an admin can extend. It is empty with the filter `state`."""
    absent: list[AbsentMachine]
    """With `all` or `owner`, and without `state`: all other machines that could regain access."""


def _add_empty_tags(answer: MemberList) -> None:
    """Add the field `tags`, which the daemon omits for untagged members on the control socket."""
    for row in answer["members"]:
        row.setdefault("tags", [])


MEMBERS = Command(
    "members", MembersRequest, MemberList, "The members of a mesh, and their states as this node sees them.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /meshes/{mesh}/members"),
    complete=_add_empty_tags,
)  # fmt: skip


class MachineNames(TypedDict):
    members: list[str]
    devices: list[str]


MACHINE_NAMES = Command(
    "machine-names", InMesh, MachineNames, "Only the names of a mesh's members and devices, for tab completion.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class IdentifyRequest(InMesh):
    node: NodeRef
    devices: NotRequired[bool]
    """Whether `node` may also be the name of a device."""


class IdPrefixMatch(TypedDict):
    by_prefix: NodeName | None
    """The node whose id starts with the given text, if the text matched only as an id prefix. Null for a name."""


IDENTIFY = Command(
    "identify", IdentifyRequest, IdPrefixMatch, "Whether a text matches a node only by id prefix.",
    actor="mesh",
)  # fmt: skip


class EvictRequest(InMesh):
    node: NodeRef
    """The name or id of a member, or the name or address of a device."""
    reason: NotRequired[Annotated[str, Constraints(high=200, example="lost")]]
    """The reason for the eviction, which every member can read."""
    with_guests: NotRequired[bool]
    """Also evict the members that the evicted node has admitted, directly or through others."""


class Guest(NodeName):  # A member that the evicted node had admitted.
    stays: bool
    """Whether the node is still a member, although the evicted node had admitted it."""
    self: bool
    """Whether it is this node."""


class Evicted(Changed, Delivered):
    evicted: str
    node: NotRequired[str]
    """The id of the evicted node. The field is left out for a device."""
    peer: NotRequired[str]
    """For a device, the id of its peer."""
    guests: list[Guest]
    """The members that the evicted node had admitted."""
    tunnels: list[str]
    """The WireGuard keys of all evicted nodes."""
    ended_tokens: list[str]
    """The ids of the tokens that still had uses, and that this eviction has revoked."""
    valid_tokens: list[str]
    """Always empty, because the tokens of an evicted admin are among `ended_tokens`."""
    warnings: list[ProblemRow]
    """The access rules, tags and DNS records that refer to a removed member, with the commands that update them."""


EVICT = Command(
    "evict", EvictRequest, Evicted,
    "Remove a member permanently, on all members. Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("documents",), http=Http("POST /meshes/{mesh}/evictions", status=201),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip


class EvictionProgressRequest(InMesh):
    wireguard: Annotated[str, Constraints(high=64)]
    """One of the `tunnels` in the answer to an eviction."""


class EvictionProgress(TypedDict):
    applied: list[NodeName]
    """The members that have no tunnel to the evicted node any more."""
    waiting: list[NodeName]  # Online members that have not confirmed yet.
    unreached: list[NodeName]  # Members that this node cannot reach.
    unknown: list[NodeName]
    """Always empty."""


EVICTION_PROGRESS = Command(
    "evicted", EvictionProgressRequest, EvictionProgress,
    "The members that have removed their tunnel to an evicted node. Poll this until `waiting` is empty.",
    actor="paths", http=Http("GET /meshes/{mesh}/evictions"),
)  # fmt: skip


class ForgetRequest(InMesh):
    node: NotRequired[NodeRef]
    """The name or id of an offline member. Give either `node` or `dead_for`."""
    dead_for: NotRequired[
        Annotated[int, Constraints("duration", low=0, high=ADMIN_CERTIFICATE_LIFETIME, example=604800)]
    ]
    """Forget all members that have been offline for at least this time."""
    dry_run: NotRequired[bool]
    """List the members that would be forgotten, and change nothing."""


class Forgotten(Changed):
    forgotten: list[NodeName]
    admins: list[NodeName]
    """Offline members that stay, because they are admins."""
    older: list[NodeName]
    """Always empty."""
    warnings: list[ProblemRow]
    """The access rules, tags and DNS records that refer to a removed member, with the commands that update them."""


FORGET = Command(
    "forget", ForgetRequest, Forgotten,
    "Remove offline members, without revoking their tokens. Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("documents",), http=Http("POST /meshes/{mesh}/forgotten"),
)  # fmt: skip


class RotateKeyRequest(InMesh):
    overlap: NotRequired[Annotated[int, Constraints("duration", low=0, high=MAX_OVERLAP, example=86400)]]
    """How long the old address keeps working beside the new address. Default: a day."""
    end_old: NotRequired[bool]
    """Make no new key. Instead, end the overlap of an earlier change of keys now."""


class Rotated(Changed):
    mesh: str
    address: str
    """The new address of this node. It works as soon as an admin has signed the new key."""
    former: str  # The address of the old key.
    overlap: NotRequired[int]
    """The seconds for which the former address keeps working."""
    signer: str
    """The name of the admin that signs the new key."""
    only_new: list[str]
    """Always empty."""
    already: NotRequired[bool]  # An earlier request has already started this key rotation.


ROTATE_KEY = Command(
    "rotate-key", RotateKeyRequest, Rotated,
    "Replace this node's WireGuard key and address, as soon as an admin has signed the new key.",
    actor="mesh", effect="create", http=Http("POST /meshes/{mesh}/keys", status=202),
)  # fmt: skip
