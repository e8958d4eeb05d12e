"""Handles `grant` and `revoke` with `--reach`, which change where a person's guest machines may connect, and the
steps of `evict-owner` that end her reach and her name."""

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.guest_reach import current_reach, read_within_limit, sign_items, widened
from actors.mesh.lookup import owner_id
from smeg.acl.bindings import Holders
from smeg.acl.entities import known_entities
from smeg.acl.reach_binding import BoundReach, without_exactly, without_items
from smeg.commands.owners import (
    END_OWNER,
    END_REACH,
    GRANT_REACH,
    REVOKE_REACH,
    ChangedReach,
    GrantReachRequest,
    OfOwner,
    RevokeReachRequest,
)
from smeg.commands.values import Changed, problem_row
from smeg.crdt.inventory import DeviceEntry, Inventory
from smeg.errors import LocalError
from smeg.model.membership.delivery import Delivery
from smeg.model.settings.owners import ENDED, GUEST, Owner
from smeg.model.settings.reaches import ending_value, setting_name
from smeg.util.replacing import replace


@handles(GRANT_REACH)
def grant_reach(context: MeshContext, arguments: GrantReachRequest) -> Change[ChangedReach]:
    owner = _owner(context, arguments)
    if not _has_guest(context.inventory, owner.id, context.wall()):
        message = f"{owner.name} has no guest machine or invitation, and a reach applies to nothing else"
        add_device = f"smeg-cli device add NAME --owner {owner.name} --reach DEST"
        hint = f"use `{add_device}`, or first `smeg-cli grant NODE --tag {GUEST}`"
        raise LocalError("not-a-guest", message, hint)
    before = current_reach(context, owner.id)
    return _sign(context, owner, widened(context, owner.id, before, arguments["reach"], arguments.get("meshes", {})))


@handles(REVOKE_REACH)
def revoke_reach(context: MeshContext, arguments: RevokeReachRequest) -> Change[ChangedReach]:
    owner = _owner(context, arguments)
    before = current_reach(context, owner.id)
    if arguments.get("exact"):
        after = without_exactly(before, arguments["reach"], Holders(context.inventory))
    else:
        after = without_items(before, read_within_limit(arguments["reach"]), known_entities(context.facts))
    return replace(_sign(context, owner, after), delivery=_delivery(context, owner))


@handles(END_REACH)
def end_reach(context: MeshContext, arguments: OfOwner) -> Change[ChangedReach]:
    """Signs even if the reach is empty, because another admin may be adding to it."""
    owner = _owner(context, arguments)
    state = context.directory.setting(setting_name(owner.id))
    signed = context.setting_signer.sign_change(state, lambda _: ending_value(state))
    response = ChangedReach(owner=owner.name, owner_id=owner.id, reach=[], gone=[], warnings=[], changed=True)
    return Change(documents=signed.documents, response=response, delivery=_delivery(context, owner))


@handles(END_OWNER)
def end_owner(context: MeshContext, arguments: OfOwner) -> Change[Changed]:
    owner = _owner(context, arguments)
    if owner.id in context.facts.settings.ended_owners:
        return Change(response={"changed": False})
    signed = context.setting_signer.sign_change(context.directory.setting(ENDED + owner.id), lambda _: b"ended")
    return Change(documents=signed.documents, response={"changed": True})


def _delivery(context: MeshContext, owner: Owner) -> Delivery:
    inventory = context.inventory
    machines = (key for key, entry in inventory.nodes.items() if owner.id in inventory.tags_of(entry))
    return Delivery(f"the smaller reach of {owner.name}", tuple(sorted(machines)))


def _owner(context: MeshContext, arguments: OfOwner) -> Owner:
    """Raises `LocalError`, also if this node is no admin."""
    context.authority.require_admin()
    return context.inventory.owners_in([owner_id(context, arguments["owner"])])[0]


def _has_guest(inventory: Inventory, id_: str, wall: int) -> bool:
    if any({id_, GUEST} <= token.tags for token in inventory.open_tokens(wall)):
        return True
    for entry in inventory.machines:
        tags = inventory.tags_of(entry)
        if id_ not in tags:
            continue
        peer = inventory.nodes.get(entry.peer) if isinstance(entry, DeviceEntry) else None
        has_guest_as_peer = peer is not None and GUEST in inventory.tags_of(peer)
        if GUEST in tags or has_guest_as_peer:
            return True
    return False


def _sign(context: MeshContext, owner: Owner, reach: BoundReach) -> Change[ChangedReach]:
    documents = sign_items(context, owner.id, reach.items)
    if not documents:
        context.committer.raise_if_write_failed()  # An earlier command may have failed to save this very change.
    holders = Holders(context.inventory)
    response = ChangedReach(
        owner=owner.name,
        owner_id=owner.id,
        reach=holders.reach_texts(reach.items),
        gone=holders.gone_texts(reach.items),
        warnings=list(map(problem_row, reach.warnings)),
        changed=bool(documents),
    )
    return Change(documents=documents, response=response)
