"""Warns of the devices that lose their access when their peer is removed."""

from collections.abc import Iterable

from smeg.commands.meshes import DEVICES_LOST
from smeg.crdt.inventory import Inventory
from smeg.documents.records import Member
from smeg.errors import Problem
from smeg.model.membership.access_state import State
from smeg.util.notation import first_few


def devices_of(inventory: Inventory, peers: Iterable[Member]) -> list[str]:
    """An expired or forgotten peer's devices count, because they would return with it."""
    keys = {peer.key for peer in peers}
    listed = (each for each in inventory.devices.values() if each.state is not State.REMOVED)
    return sorted(each.name for each in listed if each.peer in keys)


def devices_failing_over_to(inventory: Inventory, peers: Iterable[Member]) -> list[str]:
    """The devices of other peers that use one of these as a DNS server."""
    keys = {peer.key for peer in peers}
    of_others = (each.device for each in inventory.devices.values() if each.peer not in keys)
    return sorted(each.name for each in of_others if any(map(each.fails_over_to, keys)))


def device_losses(inventory: Inventory, peers: Iterable[Member]) -> list[Problem]:
    if not (names := devices_of(inventory, peers)):
        return []
    message = (
        f"devices lose their access with their peer, even through a spare: {first_few(names)} ({len(names)} in all)"
    )
    hint = "to keep them, first run `smeg-cli device renew NAME --peer NEW` for each, or `smeg-cli restore` its backup"
    return [Problem(DEVICES_LOST, message, hint)]
