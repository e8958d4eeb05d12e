"""Handles `admin remove`, and signs the removal of an admin that is evicted or leaves."""

from typing import NamedTuple

from actors.mesh.admin.admins import admin_row
from actors.mesh.admin.evicting_devices import preserve_evictions
from actors.mesh.admin.implied_cancellations import issued_under, sign_cancellations
from actors.mesh.admin.undo_guard import UndoGuard
from actors.mesh.authority import Authority
from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.directory import MemberDirectory
from actors.mesh.lookup import as_known_node, find_node
from smeg.commands import admins as commands
from smeg.commands.values import problem_row
from smeg.crdt.known_tokens import KnownToken
from smeg.crdt.undo.forecast import Forecast, node_of_admin
from smeg.crdt.undo.retained_documents import current_certificates, documents_in_use
from smeg.crdt.undo.timeline import Timeline
from smeg.documents import keyed_hashes
from smeg.documents.admin_documents import MAX_RETAINED, seal_admin_removal
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.removes import Undoing
from smeg.documents.signing import document_hash
from smeg.errors import LocalError, Problem
from smeg.model.membership.delivery import Delivery
from smeg.util.notation import duration_in_words, first_few


@handles(commands.ADMIN_REMOVE)
def remove_admin(context: MeshContext, arguments: commands.RemoveAdminRequest) -> Change[commands.RemovedAdmin]:
    """Remove an admin, and invalidate what it has signed in the last `undo` seconds."""
    directory = context.directory
    text = arguments["node"]
    admin = _find_admin(directory, text)
    row = admin_row(directory, admin)
    if all(other.key == admin.key for other in directory.admins):
        hint = "make another member an admin first: `smeg-cli admin add`"
        raise LocalError("last-admin", f"{row['name'] or text} is the only admin", hint)

    guard = UndoGuard(context, _forecast(context, admin)) if arguments.get("undo") else None
    removal = _sign_removal(context, admin) if guard is None else _sign_undo(context, guard)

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
        response["by_journal"] = guard.forecast.then is not None
    if removal.left_out:
        response["left_out"] = removal.left_out
    holder = directory.member_of(admin)
    delivery = Delivery(f"the removal of the admin {row['name'] or text}", (holder.key,) if holder else ())
    return Change(documents=removal.documents, response=response, delivery=delivery)


def preview_undo(context: MeshContext, text: str, seconds: int) -> list[Problem]:
    """The effects that `remove_admin` would have with `undo`. This signs nothing. Raises `LocalError`."""
    admin = _find_admin(context.directory, text)
    guard = UndoGuard(context, _forecast(context, admin))
    _check_stays_member(context, guard.forecast)

    name = admin_row(context.directory, admin)["name"] or text
    message = (
        f"this undoes what {name} has signed in the last {duration_in_words(seconds)}, "
        "such as invitations, evictions, tags, access rules and DNS records"
    )
    problems = [Problem("changes-undone", message, "`smeg-cli history` lists these changes")]
    if names := first_few(row["name"] for row in guard.kept_out):
        message = f"the access of these machines expires, because its changes to them cannot be undone: {names}"
        problems.append(Problem("kept-out", message, "check each before you extend its access"))
    return problems + guard.warnings


def _check_stays_member(context: MeshContext, forecast: Forecast) -> None:
    if not forecast.has_access(context.directory.own):
        hint = "give a shorter time with --undo, and remove the other nodes with `smeg-cli evict`"
        raise LocalError("undo-self", "this would remove this node from the mesh, too", hint)


def _forecast(context: MeshContext, admin: AdminCertificate) -> Forecast:
    timeline = Timeline(context.mesh, context.directory.own, context.past, context.wall())
    is_reliable = not timeline.may_lack_changes(node_of_admin(timeline.now, admin))
    return Forecast(timeline, admin, timeline.then if is_reliable else None, is_recovery=False)


def role_removals(context: MeshContext, node: NodeKey) -> list[SignedRemoval]:
    """Sign the removal of the admin role of a node that is being evicted. Empty if the node is no admin, or if its
    admin key is the one that signs here."""
    signer, _ = _signer(context.authority)
    newest = {each.key: each for each in context.inventory.admin_roles.get(node, ())}
    return [_sign_removal(context, admin) for admin in newest.values() if admin.key != signer.key]


def sign_resignation(context: MeshContext) -> SignedRemoval:
    """Sign the removal of each admin role of this node."""
    signing, _ = context.authority.admin()
    newest = {each.key: each for each in context.inventory.admin_roles[context.directory.own]}
    documents: tuple[bytes, ...] = ()
    left_out = 0
    # A founder that was appointed again has two keys. The one that signs goes last, and retains the other's removal.
    for admin in sorted(newest.values(), key=lambda each: each.key == signing.key):
        removal = _sign_removal(context, admin, documents)
        documents = removal.documents
        left_out += removal.left_out
    return SignedRemoval(documents, left_out, own_tokens(context))


def own_tokens(context: MeshContext) -> list[str]:
    """The ids of the valid tokens that end with this node's admin role."""
    directory = context.directory
    roles = context.inventory.admin_roles.get(directory.own, ())
    certificates = {each for role in roles for each in directory.certificates_of(role)}
    return sorted({token.id for token in issued_under(certificates, _valid_tokens(context))})


def _find_admin(directory: MemberDirectory, text: str) -> AdminCertificate:
    """The newest certificate of an admin, found by its node or by a prefix of its key's id."""
    newest_first = directory.admins[::-1]
    key = find_node(directory, text)
    matches = [admin for admin in newest_first if admin.key == key]
    if matches:
        return matches[0]
    member = as_known_node(directory, text, key)
    if roles := directory.admin_roles(member):
        return roles[-1]
    raise LocalError("not-an-admin", f"{member.record.name} is not an admin", "`smeg-cli admin list` shows who is")


def _signer(authority: Authority) -> tuple[AdminCertificate, Secret]:
    """The key for removals: the root key if it is on this node, as no admin can contest it; else the admin key."""
    return authority.root() if authority.has_root() else authority.admin()


class SignedRemoval(NamedTuple):
    documents: tuple[bytes, ...]
    left_out: int
    """How many of the admin's documents did not fit into the list of those that stay valid."""
    cancelled_tokens: list[str]
    """The ids of the admin's tokens that would otherwise work, as far as this node knows them."""


def _sign_removal(context: MeshContext, admin: AdminCertificate, earlier: tuple[bytes, ...] = ()) -> SignedRemoval:
    """All that the admin has signed stays valid, except its unused tokens. `earlier` is part of the same change."""
    inventory = context.inventory
    certificates = context.directory.certificates_of(admin)
    in_use = documents_in_use(inventory, context.directory.own, certificates, current_certificates(inventory))
    cancelled = issued_under(certificates, _valid_tokens(context))
    return _seal(context, admin, in_use, (*earlier, *_cancel_retained(context, cancelled, in_use)), cancelled)


def _sign_undo(context: MeshContext, guard: UndoGuard) -> SignedRemoval:
    forecast = guard.forecast
    _check_stays_member(context, forecast)

    cancelled = issued_under(forecast.certificates, [*_valid_tokens(context), *guard.reopened_tokens])
    if forecast.then is None:
        revocations = _cancel_retained(context, cancelled, forecast.in_use)
    else:
        signer, secret = _signer(context.authority)
        revocations = tuple(forecast.sign_token_revocations(signer.document, secret))
    safeguards = (*guard.sign(), *revocations)
    removal = _seal(context, forecast.admin, forecast.in_use, safeguards, cancelled, forecast.undoing)
    return removal._replace(documents=tuple(dict.fromkeys((*removal.documents, *forecast.restored_documents()))))


def _valid_tokens(context: MeshContext) -> list[KnownToken]:
    return [token for token in context.inventory.tokens.values() if token.state(context.wall()) == "valid"]


def _cancel_retained(context: MeshContext, tokens: list[KnownToken], in_use: list[bytes]) -> tuple[bytes, ...]:
    """An invitation with users is retained for their sake. The others become void with the admin."""
    retained = set(in_use[:MAX_RETAINED])
    return sign_cancellations(context, [token for token in tokens if token.hash in retained])


def _seal(
    context: MeshContext,
    admin: AdminCertificate,
    in_use: list[bytes],
    safeguards: tuple[bytes, ...],
    cancelled: list[KnownToken],
    undoing: Undoing | None = None,
) -> SignedRemoval:
    """The `safeguards` are new documents that keep the removal from widening anybody's access."""
    safeguards = (*preserve_evictions(context), *safeguards)
    own_admin, _ = context.authority.admin()
    if own_admin.key == admin.key:  # The removed admin has signed the safeguards, so they must be retained, too.
        in_use = [*in_use, *sorted(set(map(document_hash, safeguards)))]
    retained = in_use[:MAX_RETAINED]

    signer, secret = _signer(context.authority)
    hash_key = context.entropy(keyed_hashes.KEY_BYTES)
    parts = seal_admin_removal(
        context.mesh, admin, signer.document, secret, context.wall(), retained, hash_key, undoing
    )
    documents = tuple(dict.fromkeys((*safeguards, signer.document.raw, *(part.raw for part in parts))))
    return SignedRemoval(documents, len(in_use) - len(retained), sorted({token.id for token in cancelled}))
