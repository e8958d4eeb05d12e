"""Declares the commands for admins, the root key (which certifies admins), member permissions and the audit log.

A "document" is a signed entry in the mesh's replicated state, such as a certificate or an eviction. The removal of an
admin lists that admin's documents that stay valid. Admins also sign lists of the audit log's entries, to expose gaps.
"""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.commands.declaration import Command, Http
from smeg.commands.invitations import Lasts, Prefixes, Tags, WithOwner
from smeg.commands.members import MemberPermissions, RoleName
from smeg.commands.values import (
    CHANGE_TIMEOUT_SECONDS,
    Changed,
    Constraints,
    Delivered,
    InMesh,
    NodeName,
    NodeRef,
    ProblemRow,
)


class AdminRow(NodeName):
    key: str
    since: int
    """When the admin's certificate became valid, in seconds since 1970."""
    expires: int
    """When the admin's certificate expires, in seconds since 1970."""
    self: bool
    """Whether the admin is this node."""
    absent: NotRequired[str]
    """The name of the machine that has this key, if that is not a member now."""


class AdminList(TypedDict):
    mesh: str
    """The id of the mesh."""
    admins: list[AdminRow]
    root: bool
    """Whether the root key is on this node."""


ADMIN_LIST = Command(
    "admin-list", InMesh, AdminList,
    "The admins of a mesh, and whether this node has the root key, which appoints admins.",
    actor="mesh", http=Http("GET /meshes/{mesh}/admins", "list_admins"),
)  # fmt: skip


class MemberArguments(InMesh):
    node: NodeRef
    """The name or id of a member."""


class AddAdminRequest(MemberArguments):
    root: NotRequired[str]
    """The root key in base64, if it is not on this node. It is not saved."""


class AddedAdmin(Changed):
    admin: str
    """The name of the new admin."""
    node: str
    already: NotRequired[bool]  # The member was an admin before this request.
    renewed: NotRequired[int]
    """How many admins' certificates were renewed, because half of their lifetime was over."""


ADMIN_ADD = Command(
    "admin-add", AddAdminRequest, AddedAdmin,
    "Make a member an admin, who can invite and evict. Needs the root key on this node. Otherwise run "
    "`smeg-cli admin add`, which asks for the recovery code.",
    actor="mesh", effect="update", requires=("documents",),
    http=Http("POST /meshes/{mesh}/admins", "add_admin", 201, internal=("root",)),
)  # fmt: skip


class RemoveAdminRequest(InMesh):
    node: NodeRef
    """The name or id of a member, or a prefix of an admin's key."""
    undo: NotRequired[Annotated[int, Constraints("duration", low=0, high=ADMIN_CERTIFICATE_LIFETIME)] | None]
    """Also undo what the admin has signed in this period, counted back from now."""


DeviceAction = Literal["given-key", "perhaps-given-key", "enabled"]
"""A stored device may not say who has made its key. Then that is only suspected."""


class KeptOut(TypedDict):
    id: str
    """The id of a node, or the IPv6 address of a device."""
    name: str
    device_was: NotRequired[DeviceAction]
    """The former admin's action on a device. Without this field, the machine's earlier tags or expiry are lost."""


class RemovedAdmin(Changed, Delivered):
    removed: str
    """The name of the former admin. It is empty if that node is not a member."""
    node: str
    """The id of the former admin. It is empty if that node is not a member."""
    key: str
    left_out: NotRequired[int]
    """How many documents of the former admin are no longer valid, because the removal had no room to list them."""
    cancelled_tokens: list[str]
    """The ids of the former admin's tokens that had uses left. Unused ones that this node does not know end, too."""
    valid_tokens: list[str]
    """Always empty, because the removal cancels all tokens of the former admin."""
    kept_out: list[KeptOut]
    """With `undo`: the machines whose access has expired now."""
    warnings: list[ProblemRow]
    """With `undo`: the access that this has brought back, and what it could not restore."""
    by_journal: NotRequired[bool]
    """With `undo`: false if this node's journal lacks that time, so that the former admin's own dates have decided."""


ADMIN_REMOVE = Command(
    "admin-remove", RemoveAdminRequest, RemovedAdmin,
    "Revoke the permissions of an admin, and cancel its tokens. The node stays a member.",
    actor="mesh", effect="update", requires=("documents",),
    http=Http("DELETE /meshes/{mesh}/admins/{node}", "remove_admin"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip


class UseRootRequest(InMesh):
    root: str
    """The root key in base64."""


class RootKeyMoved(Changed):
    mesh: str
    already: NotRequired[bool]  # The key was already in the requested state.


ROOT_USE = Command(
    "root-use", UseRootRequest, RootKeyMoved, "Save the root key on this node.", actor="mesh", effect="update"
)
ROOT_FORGET = Command(
    "root-forget", InMesh, RootKeyMoved,
    "Delete the root key from this node. It must have been exported before, with `smeg-cli root export`.",
    actor="mesh", effect="update", http=Http("DELETE /meshes/{mesh}/root-key", "forget_root"),
)  # fmt: skip
ROOT_EXPORTED = Command(
    "root-exported", InMesh, Changed, "Record that the root key has been exported.", actor="node", effect="update"
)


class PermissionArguments(MemberArguments, WithOwner):
    prefixes: NotRequired[Prefixes]
    """The networks that the member may advertise from now on, or may no longer advertise."""
    exit: NotRequired[bool]
    """Whether to grant or revoke the permission to be an exit node."""
    tags: NotRequired[Tags]
    """Tags to add or remove."""


class GrantArguments(PermissionArguments):
    role: NotRequired[RoleName | None]
    """With `client`, the member can only be a client."""
    lasts: NotRequired[Lasts]
    """How long the member or device has access, counted from now. This replaces any other expiry."""
    never_expires: NotRequired[bool]
    """Remove the expiry, so that the access is permanent."""
    extend: NotRequired[bool]
    """With `lasts`: leave permanent access, and access that lasts longer, as it is."""


class GrantRequest(GrantArguments):
    revoke: NotRequired[bool]
    by_owner: NotRequired[bool]
    """The machine was selected by its owner, and not named. Then a device that an undo keeps out is refused."""


class NodePermissions(NodeName, MemberPermissions, Changed, Delivered):
    tags: list[str]
    """All tags that the member or device has now."""
    device: bool
    """True for a device without a daemon. Then `node` is the id of its peer."""
    already: bool  # The member's permissions and tags were already as requested.
    ends: int | None
    """When the access ends, in seconds since 1970. It is null if the access is permanent."""
    cancelled_tokens: list[str]
    """The ids of the member's tokens that were cancelled, because they would have given back what it has lost."""
    warnings: list[ProblemRow]
    """The reasons why the change may not bind everywhere, such as members with an unsupported version."""


DEVICE_KEPT_OUT = "device-kept-out"  # The error code for `by_owner`.
GRANT = Command(
    "grant", GrantRequest, NodePermissions, "Grant permissions or tags to a member, or with `revoke` remove them.",
    actor="mesh", effect="update", requires=("documents",),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip


class HistoryRequest(InMesh):
    documents: NotRequired[bool]
    """Whether to include the signed documents that prove the history."""


class HistorySubject(TypedDict, total=False):
    subject: str
    """For people: the machine, device or invitation that the entry is about, with its owner."""
    owner: str
    """That owner's name at the time, if it is known. The id follows it if several people have that name."""
    summary: str
    """For people: the `detail`, without keys and owners' tags."""


class HistoryRow(HistorySubject):
    at: int
    """When the entry was signed, in seconds since 1970 by the signer's clock. It is 0 if the time is unknown."""
    what: str  # The kind of the entry.
    name: str
    """The name of the node or device that the entry is about, or of the signer if the entry is about the whole mesh.
    It is empty if the entry is about a token."""
    id: str
    by: str
    """The name of the signer."""
    signer: str  # The id of the signer.
    detail: str


class HistoryProof(TypedDict):
    mesh: str
    """The id of the mesh."""
    missing: int
    """The number of entries that an admin has listed, but this node lacks."""
    listed: int
    """When an admin last signed a list of the entries, in seconds since 1970. It is 0 if no admin has."""
    documents: list[str]
    """The signed documents in base64; empty unless they were asked for."""


class History(HistoryProof):
    entries: list[HistoryRow]


HISTORY = Command(
    "history", HistoryRequest, History,
    "The audit log: the admissions, changes, evictions, new admins and settings of a mesh, each with its time and "
    "its signer.",
    actor="membership",
)  # fmt: skip
