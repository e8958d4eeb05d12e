"""Handles `forget`, by which an admin removes offline members without locking them out or revoking their tokens.

The admin signs a document that lists the newest signed record of each of these members. A node is excluded until it
publishes a newer record. So a machine that was only switched off or partitioned learns of it, signs a new record,
and is back (`rejoining.py`). The members that it had admitted stay, and its token keeps its use count.
"""

from actors.mesh.admin.evicting import check_not_self
from actors.mesh.admin.stale_references import stale_reference_warnings
from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.devices.lost_devices import device_losses
from actors.mesh.directory import MemberDirectory
from actors.mesh.lookup import find_member, matching_nodes
from smeg.commands.members import FORGET, ForgetRequest, Forgotten
from smeg.commands.values import NodeName, problem_row
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import seal_forgotten_records
from smeg.documents.certificates import Role
from smeg.documents.records import MAX_LIST_ENTRIES, Member
from smeg.errors import LocalError


@handles(FORGET)
def forget(context: MeshContext, arguments: ForgetRequest) -> Change[Forgotten]:
    directory = context.directory
    wall = context.wall()
    name = arguments.get("node")
    seconds = arguments.get("dead_for")
    if (name is None) == (seconds is None):
        raise LocalError("bad-argument", "give either a node, or how long members must have been offline")
    context.authority.require_admin()
    _check_connected(directory)

    if name is not None:
        pruned = _find_pruned(directory, name)
    else:
        cutoff = wall - (seconds or 0)
        pruned = _pruned_before(directory, cutoff)
    admins = directory.admin_nodes()
    targets = [member for member in pruned if member.key not in admins]
    if name is not None and pruned and not targets:
        hint = f"first run `smeg-cli admin remove {directory.mesh_name} {name}`"
        raise LocalError("forget-admin", f"{pruned[0].record.name} is an admin of {directory.mesh_name}", hint)

    documents: tuple[bytes, ...] = ()
    if targets and not arguments.get("dry_run"):
        documents = _sign_forgetting(context, targets, wall)

    lost_devices = map(problem_row, device_losses(context.inventory, targets))
    response: Forgotten = {
        "forgotten": _name_rows(targets),
        "admins": _name_rows([member for member in pruned if member.key in admins]),
        "older": [],
        "warnings": [*lost_devices, *stale_reference_warnings(directory, targets)],
        "changed": bool(documents),
    }
    return Change(documents=documents, response=response)


def _sign_forgetting(context: MeshContext, targets: list[Member], wall: int) -> tuple[bytes, ...]:
    admin, secret = context.authority.admin()
    records = [member.record for member in targets]
    batches = (records[at : at + MAX_LIST_ENTRIES] for at in range(0, len(records), MAX_LIST_ENTRIES))
    signed = (seal_forgotten_records(context.mesh, admin.document, secret, batch, wall).raw for batch in batches)
    return admin.document.raw, *signed


def _check_connected(directory: MemberDirectory) -> None:
    """Refuse on a client that reaches no peer. If it forgot all peers, it could never reconnect."""
    own = directory.members.get(directory.own)
    is_client = own is not None and own.role is Role.CLIENT
    if is_client and not any(map(directory.is_up, directory.members.peers)):
        message = f"this node reaches no peer of {directory.mesh_name}, so it cannot tell who is offline"
        raise LocalError("cut-off", message, "`smeg-cli doctor` looks for the cause")


def _pruned_before(directory: MemberDirectory, cutoff: int) -> list[Member]:
    """The members that have been offline since `cutoff` (Unix seconds) or longer, including unlisted ephemeral ones."""
    members = directory.with_hidden
    keys = sorted(key for key, since in directory.dead_since.items() if since <= cutoff)
    return [members[key] for key in keys if key in members]


def _find_pruned(directory: MemberDirectory, text: str) -> list[Member]:
    """The offline member that a name or an id means. Empty if it is forgotten already. Raises `LocalError`.

    A replaced machine often has the name of its successor. The name then means the offline one.
    """
    matches = matching_nodes(directory, text)
    all_members = directory.all_members()
    if len(matches) == 1 and matches[0] in directory.forgotten:
        return []
    pruned = [all_members[key] for key in matches if key in all_members and directory.is_pruned(key)]
    if len(pruned) == 1 and pruned[0].record.name == text:
        return pruned

    member = find_member(directory, text)
    check_not_self(directory, member.key)
    if directory.is_pruned(member.key):
        return [member]

    evict = f"`smeg-cli evict {directory.mesh_name} {text}`"
    if member.key in directory.quarantined:  # It has joined with an overused token.
        raise LocalError("not-dead", f"{member.record.name} is in quarantine", f"remove it with {evict}")
    if member.key in directory.past_end:
        raise LocalError("not-dead", f"the access of {member.record.name} has expired", f"remove it with {evict}")
    hint = f"wait until `smeg-cli members` shows it as offline; run `smeg-cli leave-mesh` there; or use {evict}"
    raise LocalError("not-dead", f"{member.record.name} is not known to be offline", hint)


def _name_rows(members: list[Member]) -> list[NodeName]:
    in_order = sorted(members, key=lambda member: (member.record.name, member.key))
    return [{"node": node_id(member.key), "name": member.record.name} for member in in_order]
