"""Lists the machines and tokens that have an owner, from the inventory of access."""

from __future__ import annotations

from collections.abc import Iterator

from smeg.commands.owners import (
    OWNED_MACHINES,
    ExpiryGrant,
    OwnedMachine,
    OwnedMachines,
    OwnedMachinesRequest,
    OwnedToken,
)
from smeg.local.changes import Change
from smeg.local.command_handlers import handles
from smeg.local.context import MeshContext
from smeg.membership.inventory import DeviceEntry, Entry, Inventory, NodeEntry
from smeg.model.settings.owners import owner_of


@handles(OWNED_MACHINES)
def owned_machines(context: MeshContext, arguments: OwnedMachinesRequest) -> Change[OwnedMachines]:
    inventory, wanted = context.inventory, arguments.get("owner")
    rows = _rows(context, wanted, arguments.get("departed", False))
    response = OwnedMachines(machines=sorted(rows, key=lambda row: (row["name"], row["id"])), tokens=[])
    if arguments.get("tokens"):
        response["tokens"] = [
            OwnedToken(id=token.id, owner=owner.name, owner_id=owner.id, tags=sorted(token.tags), ends=token.ends)
            for token in sorted(inventory.open_tokens(context.wall()), key=lambda token: token.id)
            if (owner := owner_of(token.tags)) and wanted in (None, owner.id)
        ]
    return Change(response=response)


def _rows(context: MeshContext, wanted: str | None, with_departed: bool) -> Iterator[OwnedMachine]:
    inventory, directory = context.inventory, context.directory
    holders = ((admin, directory.member_of(admin)) for admin in directory.admins)
    admins = {certificate: member for admin, member in holders for certificate in directory.certificates_of(admin)}
    for entry in inventory.machines:
        owner = owner_of(tags := inventory.tags_of(entry))
        if owner is None or wanted not in (None, owner.id) or (entry.state.is_departed and not with_departed):
            continue
        limit = inventory.limit_of(entry)
        row = OwnedMachine(
            id=entry.id, name=entry.name, device=isinstance(entry, DeviceEntry), owner=owner.name,
            owner_id=owner.id, tags=sorted(tags), ends=limit.ends, state=entry.state.value,
        )  # fmt: skip
        if limit.ends is not None and (admin := admins.get(_limit_signer(inventory, entry))):
            is_own = admin.key == directory.own
            is_online = is_own or directory.is_up(admin.key)
            row["granted"] = ExpiryGrant(name=admin.record.name, self=is_own, online=is_online, at=limit.since)
        yield row


def _limit_signer(inventory: Inventory, entry: Entry) -> bytes:
    """The hash of that admin's certificate. A member without a limit of its own has that of its invitation."""
    if winner := inventory.facts.settings.merged_state(entry.limit_setting).winner:
        return winner.change.id[0]
    return entry.member.certified.admin if isinstance(entry, NodeEntry) else b""
