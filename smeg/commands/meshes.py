"""Declares the commands that list, create, join and leave meshes, accept the loss of documents, and run checks.

A "document" is a signed entry in the mesh's replicated state. The root key appoints the admins. The checks test
convergence, open ports, and the impact of removing a member. Field docstrings are published in the OpenAPI document.
"""

from typing import Annotated, NotRequired, TypedDict

from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.commands.declaration import Command, Http
from smeg.commands.values import (
    CHANGE_TIMEOUT_SECONDS,
    Changed,
    Constraints,
    DnsName,
    InMesh,
    Ipv4Conflict,
    MeshName,
    NoArguments,
    NodeName,
    NodeRef,
    ProblemRow,
)


class GuestLimits(TypedDict):
    reach: list[str]
    """The destinations in its owner's reach. Access rules may allow more."""
    gone_reach: list[str]
    """Those of them whose machine or person is gone."""
    void_reach: list[str]
    """Those of them whose internet access the rules have ended with `via`."""
    ends: int | None
    """When its access ends, in seconds since 1970. It is null if the access is permanent."""


class MeshRow(MeshName, DnsName, Ipv4Conflict):
    interface: str
    backend: str
    wireguard_version: NotRequired[str | None]
    """The version of the wireguard-go that runs the interface. Null with another backend, or if it is not known."""
    port: int | None
    address: str
    ipv4: str | None
    """This node's IPv4 address in the mesh, if it has one."""
    role: str
    """This node's role: peer or client."""
    role_reason: str
    """The reason for the role, if it is known."""
    via: list[NodeName]
    """If this node is a client: its relay, then the peers with a direct tunnel."""
    members: int
    alive: int  # The members whose daemon answers. To be `online`, it is enough that the host answers.
    online: int
    """The number of members whose `presence` is `online`, including this node."""
    devices: int
    devices_online: int
    leader: str | None
    """The id of the leader, which is the member that regularly asks who is alive."""
    leader_name: str
    admins: list[str]
    """The names of the admins that are online, or of all admins if none is."""
    epoch: int  # The number of the leader's latest roll call.
    rules_trial_until: int | None
    """When new access rules are rolled back unless an admin confirms them, in seconds since 1970."""
    guest: GuestLimits | None
    """Null unless this node is a guest in the mesh."""
    state: str  # `joining`, `starting`, `restarting`, `paused` or `active`.


class MeshList(TypedDict):
    meshes: list[MeshRow]


LIST_MESHES = Command(
    "list-meshes", NoArguments, MeshList, "The meshes of this node.",
    actor="control", access="viewers", requires=("interface",), http=Http("GET /meshes"),
)  # fmt: skip


class DormantMesh(MeshName):
    until: int
    """When its keys are deleted, in seconds since 1970."""


class DormantMeshList(TypedDict):
    meshes: list[DormantMesh]


DORMANT_MESHES = Command(
    "dormant-meshes", NoArguments, DormantMeshList,
    "The meshes from which this node was evicted, and to which it returns if that is undone.", actor="node",
)  # fmt: skip


class NewMeshRequest(TypedDict):
    name: str


class OtherTags(TypedDict):  # A mismatch between the tags of a token and those of the member that presents it.
    node: str
    """The id of this node."""
    member: list[str]
    """The tags that this node has and keeps."""
    token: list[str]
    """The tags that the token would have given to this node."""


class OtherExpiry(TypedDict):
    node: str
    member: int | None
    """When this node's access ends, in seconds since 1970. It is null if the access is permanent."""
    token: int | None
    """The same for the token's users."""


class JoinedMesh(Changed):
    mesh: MeshName
    address: str
    interface: str
    already: NotRequired[bool]  # This node was a member before the request.
    other_tags: NotRequired[OtherTags]
    """Set if this node is a member already, and the token would have given it other tags."""
    other_expiry: NotRequired[OtherExpiry]
    """Set if this node is a member already, and a new token would have given it another expiry."""


NEW_MESH = Command(
    "new-mesh", NewMeshRequest, JoinedMesh, "Create a mesh. This node becomes its first member and has its admin key.",
    actor="node", effect="create",
)  # fmt: skip


class JoinMeshRequest(TypedDict):
    token: str
    given_at: NotRequired[str]
    """The endpoint at which a short join code was exchanged for the token."""


JOIN_MESH = Command(
    "join-mesh", JoinMeshRequest, JoinedMesh,
    "Join a mesh. Answers when this node is a member, or with the reason why not.",
    actor="node", effect="update", timeout_seconds=60.0,
)  # fmt: skip


class LeaveRequest(InMesh):
    delete_keys: NotRequired[bool]
    """Also delete the mesh's admin key and root key from this node, unless the root key was never saved. The last
    admin's role ends only with this."""


class LeftMesh(Changed):
    mesh: MeshName
    keys: NotRequired[str]
    """The folder in which the root key and the admin key of the mesh stay, if this node had such a key."""
    role_ended: NotRequired[bool]
    """Present if this node was an admin, and other members remain. If it is false, `warnings` says why."""
    cancelled_tokens: list[str]
    """The ids of the tokens that have ended with the role."""
    warnings: list[ProblemRow]


LEAVE_MESH = Command(
    "leave-mesh", LeaveRequest, LeftMesh,
    "Leave a mesh, end this node's admin role and tokens, and remove its interface and keys. Root and admin keys stay "
    "on disk unless `delete_keys` is set.",
    actor="mesh", effect="update", http=Http("DELETE /meshes/{mesh}"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS + 15.0,  # An admin also waits for members to adopt its last grants.
)  # fmt: skip


class AcceptedLoss(Changed):
    lost: str
    """A description of the lost documents. Empty if no documents were missing."""
    tokens_since: int | None
    """This node refuses tokens that were created before this time, in seconds since 1970."""
    has_rules: bool
    """Whether this node has access rules for the mesh now. Without them, all traffic is allowed."""


ACCEPT_LOSS = Command(
    "accept-loss", InMesh, AcceptedLoss,
    "Continue without the documents that this node's database has lost. This node then refuses all older tokens, and "
    "evicted machines and admins can return.",
    actor="membership", effect="update", http=Http("POST /meshes/{mesh}/accept-loss"),
)  # fmt: skip


class LossesRequest(InMesh):  # Asks what the mesh would lose if a member were removed.
    node: NotRequired[NodeRef | None]
    """The member or device that would be removed. Without it, the answer is about this node leaving the mesh."""
    with_guests: NotRequired[bool]
    """Whether the members that `node` has admitted would be evicted too."""
    undo: NotRequired[Annotated[int, Constraints("duration", low=1, high=ADMIN_CERTIFICATE_LIFETIME)] | None]
    """With this, `node` is an admin that would only be removed as one, undoing its changes of so many seconds."""


DEVICES_LOST = "devices-lost"
"""The code of the warning that a peer takes its devices with it."""


class Losses(TypedDict):
    losses: list[ProblemRow]
    stale: list[ProblemRow]
    """The `warnings` that the eviction would have: subnets, rules, DNS records and services that it breaks."""
    has_keys: NotRequired[bool]
    """Without `node`: true if this node has an admin key or the root key."""


REMOVAL_LOSSES = Command(
    "parting", LossesRequest, Losses,
    "Whether a mesh would lose its last admin, its root key, devices or a change of permissions if a member is "
    "evicted or leaves.",
    actor="mesh",
)  # fmt: skip


class Convergence(TypedDict):
    mesh: MeshName
    digest: str  # The hash of this node's replica of the mesh state.
    converged: bool
    agreeing: int  # The number of checked members with the same digest.
    heard: int
    """The number of members that were checked."""
    alive: int
    whole: bool
    """Whether all members that are alive were checked."""
    lacking: list[NodeName]  # The checked members whose digest differs.


CONVERGE = Command(
    "converge", InMesh, Convergence, "Whether the other members have everything that this node knows of a mesh.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class PortTest(TypedDict):
    member: str
    tcp: NotRequired[bool]  # Whether the member could connect to this host.
    udp: NotRequired[bool | None]
    """Null if nothing arrived, but the member has not shown that it can send UDP."""
    outside: NotRequired[bool]
    """Whether the member is outside the network of this host."""
    ping: NotRequired[bool]  # Whether this node answered the member's ping.


class PortTests(TypedDict):
    tests: list[PortTest]
    silent: list[str]  # The members that did not respond to the dial-back request.
    too_old: list[str]  # Always empty.


TEST_PORTS = Command(
    "test-ports", InMesh, PortTests, "Have members dial back to this node, and report which packets arrived.",
    actor="mesh",
)  # fmt: skip
