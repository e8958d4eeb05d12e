"""Lists the machines and tokens that have an owner, from the inventory of access."""

from __future__ import annotations

from collections.abc import Iterator

from smeg.commands.owners import OWNED_MACHINES, OwnedMachine, OwnedMachines, OwnedMachinesRequest, OwnedToken
from smeg.local.changes import Change
from smeg.local.command_handlers import handles
from smeg.local.context import MeshContext
from smeg.membership.inventory import DeviceEntry, Inventory
from smeg.model.settings.owners import owner_of


@handles(OWNED_MACHINES)
def owned_machines(context: MeshContext, arguments: OwnedMachinesRequest) -> Change[OwnedMachines]:
    inventory, wanted = context.inventory, arguments.get("owner")
    rows = [row for row in _rows(inventory, arguments.get("departed", False)) if wanted in (None, row["owner_id"])]
    response = OwnedMachines(machines=sorted(rows, key=lambda row: (row["name"], row["id"])), tokens=[])
    if arguments.get("tokens"):
        owned = ((token.id, owner_of(token.tags)) for token in inventory.open_tokens(context.wall()))
        tokens = (OwnedToken(id=id_, owner=owner.name, owner_id=owner.id) for id_, owner in sorted(owned) if owner)
        response["tokens"] = [token for token in tokens if wanted in (None, token["owner_id"])]
    return Change(response=response)


def _rows(inventory: Inventory, with_departed: bool) -> Iterator[OwnedMachine]:
    for entry in inventory.machines:
        if (with_departed or not entry.state.is_departed) and (owner := owner_of(tags := inventory.tags_of(entry))):
            yield OwnedMachine(
                id=entry.id, name=entry.name, device=isinstance(entry, DeviceEntry), owner=owner.name,
                owner_id=owner.id, tags=sorted(tags), ends=inventory.limit_of(entry).ends, state=entry.state.value,
            )  # fmt: skip
