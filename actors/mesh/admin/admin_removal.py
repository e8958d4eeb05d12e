"""Handles `admin remove`, and signs the removal of an admin that is evicted."""

from math import inf
from typing import NamedTuple

from actors.mesh.admin.admins import admin_row
from actors.mesh.admin.evicting_devices import preserve_evictions
from actors.mesh.admin.implied_cancellations import issued_under, sign_cancellations
from actors.mesh.admin.retained_documents import MAX_RETAINED, documents_in_use, uncertified_members
from actors.mesh.admin.undo_guard import UndoGuard
from actors.mesh.authority import Authority
from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.directory import MemberDirectory
from actors.mesh.lookup import as_known_node, find_node
from smeg.commands import admins as commands
from smeg.commands.values import problem_row
from smeg.documents.admin_documents import seal_admin_removal
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.records import PREFIX_BYTES, Member
from smeg.documents.removes import AdminChange, read_remove
from smeg.documents.signing import document_hash
from smeg.errors import LocalError
from smeg.model.membership.delivery import Delivery


@handles(commands.ADMIN_REMOVE)
def remove_admin(context: MeshContext, arguments: commands.RemoveAdminRequest) -> Change[commands.RemovedAdmin]:
    """Remove an admin, and invalidate what it has signed in the last `undo` seconds."""
    directory = context.directory
    text = arguments["node"]
    admin = _find_admin(directory, text)
    if all(other.key == admin.key for other in directory.admins):
        hint = "make another member an admin first: `smeg-cli admin add`"
        raise LocalError("last-admin", f"{text} is the only admin", hint)

    row = admin_row(directory, admin)
    removal, guard = _sign_removal(context, admin, undo=arguments.get("undo") or 0)

    response = commands.RemovedAdmin(
        removed=row["name"],
        node=row["node"],
        key=row["key"],
        cancelled_tokens=removal.cancelled_tokens,
        valid_tokens=[],
        kept_out=[],
        warnings=[],
        changed=True,
    )
    if guard is not None:
        response["kept_out"] = guard.kept_out
        response["warnings"] = list(map(problem_row, guard.warnings))
    if removal.left_out:
        response["left_out"] = removal.left_out
    holder = directory.member_of(admin)
    delivery = Delivery(f"the removal of the admin {row['name'] or text}", (holder.key,) if holder else ())
    return Change(documents=removal.documents, response=response, delivery=delivery)


def removed_by_undo(context: MeshContext, admin: str, undo: int) -> list[Member]:
    """The members that `remove_admin` would remove. Raises `LocalError`."""
    directory = context.directory
    certificates = directory.certificates_of(_find_admin(directory, admin))
    in_use = documents_in_use(directory, certificates, context.wall() - undo)
    return uncertified_members(directory, certificates, frozenset(in_use[:MAX_RETAINED]))


def admin_removals(context: MeshContext, member: Member) -> list[SignedRemoval]:
    """Sign the removal of the admin role of a member that is being evicted. Empty if the member is no admin, or if
    its admin key is the one that signs here."""
    return role_removals(context, member.key)


def role_removals(context: MeshContext, node: NodeKey) -> list[SignedRemoval]:
    """Like `admin_removals`, for a node of which only the key may be known."""
    signer, _ = _signer(context.authority)
    newest = {each.key: each for each in context.inventory.admin_roles.get(node, ())}
    removals: list[SignedRemoval] = []
    for admin in newest.values():
        if admin.key != signer.key:
            removal, _ = _sign_removal(context, admin, undo=0)
            removals.append(removal)
    return removals


def _find_admin(directory: MemberDirectory, text: str) -> AdminCertificate:
    """The newest certificate of an admin, found by its node or by a prefix of its key's id."""
    newest_first = directory.admins[::-1]
    key = find_node(directory, text)
    matches = [admin for admin in newest_first if admin.key == key]
    if not matches:
        matches = directory.admin_roles(as_known_node(directory, text, key))[::-1]
    if not matches:
        raise LocalError("not-an-admin", f"{text} is not an admin", "`smeg-cli admin list` shows who is")
    return matches[0]


def _signer(authority: Authority) -> tuple[AdminCertificate, Secret]:
    """The key for removals: the root key if it is on this node, as no admin can contest it; else the admin key."""
    return authority.root() if authority.has_root() else authority.admin()


class SignedRemoval(NamedTuple):
    documents: tuple[bytes, ...]
    left_out: int
    """How many of the admin's documents did not fit into the list of those that stay valid."""
    cancelled_tokens: list[str]
    """The ids of the admin's tokens that would otherwise work, as far as this node knows them."""


def _sign_removal(context: MeshContext, admin: AdminCertificate, undo: int) -> tuple[SignedRemoval, UndoGuard | None]:
    """The admin's documents stay valid, except those of the last `undo` seconds. With 0, their dates do not matter,
    and there is no guard. The *safeguards* are new documents that keep the removal from widening anybody's access."""
    signer, secret = _signer(context.authority)
    directory = context.directory
    wall = context.wall()
    certificates = directory.certificates_of(admin)
    safeguards = preserve_evictions(context)

    signed_until = wall - undo if undo else inf
    in_use = documents_in_use(directory, certificates, signed_until)
    retained = frozenset(in_use[:MAX_RETAINED])
    _refuse_self_removal(directory, certificates, retained)

    tokens = {key: token for key, token in context.inventory.tokens.items() if token.state(wall) == "valid"}
    guard = None
    if undo:
        preview = map(read_remove, seal_admin_removal(context.mesh, admin, signer.document, secret, wall, retained))
        removal = (each for each in preview if isinstance(each, AdminChange))
        guard = UndoGuard(context, certificates, retained, removal, since=wall - undo)
        safeguards += tuple(guard.documents)
        tokens |= {token.hash: token for token in guard.reopened_tokens}

    # An invitation with users is retained for their sake. The others become void with the admin.
    cancelled = issued_under(certificates, tokens.values())
    safeguards += sign_cancellations(context, [token for token in cancelled if token.hash[:PREFIX_BYTES] in retained])

    own_admin, _ = context.authority.admin()
    if own_admin.key == admin.key:  # The removed admin has signed the safeguards, so they must be retained, too.
        in_use += sorted({document_hash(raw)[:PREFIX_BYTES] for raw in safeguards})
        retained = frozenset(in_use[:MAX_RETAINED])

    changes = seal_admin_removal(context.mesh, admin, signer.document, secret, wall, retained)
    documents = tuple(dict.fromkeys((*safeguards, signer.document.raw, *(change.raw for change in changes))))
    token_ids = sorted(token.id for token in cancelled)
    return SignedRemoval(documents, left_out=len(in_use) - len(retained), cancelled_tokens=token_ids), guard


def _refuse_self_removal(directory: MemberDirectory, revoked: frozenset[bytes], retained: frozenset[bytes]) -> None:
    """Raise `LocalError` if this node's certificate chain depends on a document that the removal invalidates."""
    own = directory.all_members().get(directory.own)
    if own is None:
        return
    for certified in own.certified.with_ancestors():
        if certified.admin in revoked and certified.admin_signed_hash[:PREFIX_BYTES] not in retained:
            hint = "give a shorter time with --undo, and remove the other nodes with `smeg-cli evict`"
            raise LocalError("undo-self", "this would remove this node from the mesh, too", hint)
