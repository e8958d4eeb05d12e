"""Lists the machines, tokens, admin roles and reaches that have an owner, from the inventory of access."""

from __future__ import annotations

from collections.abc import Iterator

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from smeg.acl.reach_binding import voided_reaches
from smeg.commands.owners import (
    OWNED_MACHINES,
    ExpiryGrant,
    OwnedMachine,
    OwnedMachines,
    OwnedMachinesRequest,
    OwnedReach,
    OwnedRole,
    OwnedToken,
)
from smeg.crdt.inventory import DeviceEntry, Entry, Inventory, NodeEntry
from smeg.documents.addresses import node_id
from smeg.model.settings.owners import owners_of
from smeg.model.settings.reaches import as_texts


@handles(OWNED_MACHINES)
def owned_machines(context: MeshContext, arguments: OwnedMachinesRequest) -> Change[OwnedMachines]:
    inventory = context.inventory
    wanted = arguments.get("owner")
    rows = _rows(context, wanted, arguments.get("departed", False))
    machines = sorted(rows, key=lambda row: (row["name"], row["id"]))
    response = OwnedMachines(machines=machines, tokens=[], admin_roles=[], reaches=[], void_reach=[])
    if arguments.get("departed"):
        response["admin_roles"] = [row for row in _former_owners_roles(inventory) if wanted in (None, row["owner_id"])]
        response["reaches"] = [row for row in _reach_rows(inventory) if wanted in (None, row["owner_id"])]
        response["void_reach"] = voided_reaches(inventory.facts)
    if arguments.get("tokens"):
        response["tokens"] = [row for row in _token_rows(context) if wanted in (None, row["owner_id"])]
    return Change(response=response)


def _token_rows(context: MeshContext) -> Iterator[OwnedToken]:
    for token in sorted(context.inventory.open_tokens(context.wall()), key=lambda token: token.id):
        for owner in owners_of(token.tags):
            yield OwnedToken(id=token.id, owner=owner.name, owner_id=owner.id, tags=sorted(token.tags), ends=token.ends)


def _reach_rows(inventory: Inventory) -> Iterator[OwnedReach]:
    for owner_id, items in sorted(inventory.facts.settings.reaches.items()):
        for owner in inventory.owners_in([owner_id]):
            yield OwnedReach(owner=owner.name, owner_id=owner.id, reach=as_texts(items))


def _former_owners_roles(inventory: Inventory) -> Iterator[OwnedRole]:
    """A present owner needs no row: the eviction of her machine ends its role."""
    for node, roles in inventory.admin_roles.items():
        entry = inventory.nodes.get(node)
        if entry is None:
            continue
        present_tags = inventory.tags_of(entry)
        former_owners = [owner for owner in inventory.owners_of_role(node) if owner.id not in present_tags]
        for key in dict.fromkeys(role.key for role in roles):
            for owner in former_owners:
                yield OwnedRole(key=node_id(key), name=entry.name, owner=owner.name, owner_id=owner.id)


def _rows(context: MeshContext, wanted: str | None, with_departed: bool) -> Iterator[OwnedMachine]:
    inventory = context.inventory
    directory = context.directory
    holders = ((admin, directory.member_of(admin)) for admin in directory.admins)
    admins = {certificate: member for admin, member in holders for certificate in directory.certificates_of(admin)}

    for entry in inventory.machines:
        if entry.state.is_departed and not with_departed:
            continue
        tags = inventory.tags_of(entry)
        if wanted is not None and wanted not in tags:
            continue
        for owner in inventory.owners_in(tags):
            if wanted not in (None, owner.id):
                continue
            restriction = inventory.restriction_of(entry)
            row = OwnedMachine(
                id=entry.id,
                name=entry.name,
                device=isinstance(entry, DeviceEntry),
                owner=owner.name,
                owner_id=owner.id,
                tags=sorted(tags),
                ends=restriction.ends,
                state=entry.state.value,
            )
            admin = admins.get(_restriction_signer(inventory, entry)) if restriction.ends is not None else None
            if admin:
                is_own = admin.key == directory.own
                is_online = is_own or directory.is_up(admin.key)
                row["granted"] = ExpiryGrant(
                    name=admin.record.name, self=is_own, online=is_online, at=restriction.since
                )
            yield row


def _restriction_signer(inventory: Inventory, entry: Entry) -> bytes:
    """The hash of that admin's certificate. A member without a restriction of its own has that of its invitation."""
    if winner := inventory.facts.settings.merged_state(entry.restriction_setting).winner:
        return winner.change.id[0]
    return entry.member.certified.admin if isinstance(entry, NodeEntry) else b""
