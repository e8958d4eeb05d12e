"""Handles the commands that move or need the root key, and renews the admins' certificates.

Only the root key can certify an admin or renew an admin's certificate. `smeg-cli` reads the root key from a backup,
because no command returns it. `smeg.crdt.admins` validates the changes on every node.
"""

from actors.mesh.admin.admins import newest_certificates
from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.lookup import find_member
from actors.mesh.mailbox import Outbox
from smeg.commands import admins as commands
from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.commands.values import InMesh
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import seal_appointment
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.removes import AdminChange
from smeg.documents.root_keys import read_root_key
from smeg.errors import LocalError
from smeg.util.replacing import replace

type RootSigner = tuple[AdminCertificate, Secret]


def root_signer(context: MeshContext, borrowed: str | None) -> RootSigner:
    """The root key that a request has brought in base64, or else the one on this node. Raises `LocalError`."""
    stored = context.committer.stored
    return context.authority.root(None if borrowed is None else read_root_key(borrowed, stored.root, stored.name))


@handles(commands.ADMIN_ADD)
def add_admin(context: MeshContext, arguments: commands.AddAdminRequest) -> Change[commands.AddedAdmin]:
    root = root_signer(context, arguments.get("root"))
    target = find_member(context.directory, arguments["node"])
    response: commands.AddedAdmin = {"admin": target.record.name, "node": node_id(target.key), "changed": True}

    # A borrowed key is gone after this command, so `renew_admins` never sees it.
    due = _due_for_renewal(context)
    renewals = _renewals(context, root, due)
    if due:
        response["renewed"] = len(due)
    if target.key in context.directory.admin_nodes():
        return Change(documents=renewals, response={**response, "already": True, "changed": bool(due)})

    if target.restriction.ends is not None:
        message = f"the access of {target.record.name} has an expiry, which it could remove as an admin"
        hint = f"first run `smeg-cli grant {context.directory.mesh_name} {arguments['node']} --lasts never`"
        raise LocalError("bad-argument", message, hint)
    # If the member was an admin before, the new certificate needs a higher serial than the revoked ones.
    serial = max(context.wall(), _highest_earlier_serial(context, target.key) + 1)
    signer, seed = root
    appointment = seal_appointment(context.mesh, seed, target.key, serial, context.wall())
    documents = (signer.document.raw, appointment.raw, *renewals)
    return Change(documents=tuple(dict.fromkeys(documents)), response=response)


def _highest_earlier_serial(context: MeshContext, key: NodeKey) -> int:
    """The highest serial in the appointments and removals of this key; 0 if there are none."""
    serials: list[int] = []
    for change in context.directory.documents(AdminChange):
        admin = context.verifier.read(change.admin)
        if isinstance(admin, AdminCertificate) and admin.key == key:
            serials.append(change.serial)
    return max(serials, default=0)


def renew_admins(context: MeshContext) -> None:
    """Renew the certificates of admins that are due, if the root key is on this node."""
    if context.authority.has_root() and (due := _due_for_renewal(context)):
        context.committer.commit(Change(documents=_renewals(context, context.authority.root(), due)))


def _due_for_renewal(context: MeshContext) -> list[AdminCertificate]:
    """The certificates of admins that are past half of their lifetime."""
    limit = context.wall() + ADMIN_CERTIFICATE_LIFETIME / 2
    return [admin for admin in newest_certificates(context.directory) if admin.grant.expires < limit]


def _renewals(context: MeshContext, root: RootSigner, admins: list[AdminCertificate]) -> tuple[bytes, ...]:
    signer, seed = root
    renewals = [
        seal_appointment(context.mesh, seed, each.key, each.serial, context.wall(), renews=True) for each in admins
    ]
    return tuple(each.raw for each in (signer.document, *renewals)) if renewals else ()


@handles(commands.ROOT_USE)
def use_root_key(context: MeshContext, arguments: commands.UseRootRequest) -> Change[commands.RootKeyMoved]:
    _, seed = root_signer(context, arguments["root"])
    return set_root_key(context, seed)


@handles(commands.ROOT_FORGET)
def forget_root_key(context: MeshContext, arguments: InMesh) -> Change[commands.RootKeyMoved]:
    return set_root_key(context, None)


def set_root_key(context: MeshContext, root: Secret | None) -> Change[commands.RootKeyMoved]:
    """Save the root key on this node. None deletes it."""
    stored = context.committer.stored
    if root == stored.root_seed:
        return Change(response={"mesh": stored.name, "already": True, "changed": False})

    def saved(now: float) -> list[Outbox]:
        context.authority.set_root_key(root)
        return []

    files = replace(stored, root_seed=root)
    return Change(files=files, response={"mesh": stored.name, "changed": True}, on_saved=saved)
