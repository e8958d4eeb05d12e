"""Moves a device to another peer (`device renew --peer`). This runs on an admin, and never asks the old peer.

The new peer adds a device with a new key. The admin then carries over what it has signed, and bans the old key.
"""

from collections.abc import Iterable, Iterator

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.devices.device_bans import sign_eviction
from actors.mesh.devices.device_renewal import carry_over, check_renewable
from actors.mesh.devices.peer_choice import find_peer
from smeg.commands.devices import PREPARE_MOVE, MovedDevice, PreparedMove, PrepareMoveRequest
from smeg.crdt.inventory import DeviceEntry
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device, as_enabled, published_devices, spare_peer_of
from smeg.model.devices.numbers import address_in_file
from smeg.model.membership.access_state import State
from smeg.model.membership.delivery import Delivery
from smeg.model.membership.name_resolution import canonical
from smeg.model.settings.owners import GUEST
from smeg.util.notation import first_few
from smeg.util.program_versions import is_at_least
from smeg.util.replacing import replace

_FIRST_WITH_MOVES = "2.1.0"


@handles(PREPARE_MOVE)
def prepare_move(context: MeshContext, arguments: PrepareMoveRequest) -> Change[PreparedMove]:
    context.authority.admin()
    peer = find_peer(context, arguments["peer"])
    old = _find_device(context, arguments["name"])
    details = _published_details(context, old)
    spare = spare_peer_of(as_enabled(old.device), context.directory.members)
    keeps_spare = spare not in (None, peer.key)
    tags = context.inventory.tags_of(old)
    response = PreparedMove(
        name=old.name,
        peer="" if peer.key == context.directory.own else node_id(peer.key),
        options=replace(old.device.file_options, endpoint="").fields(),
        exit=details.exit,
        spare=node_id(spare) if spare and keeps_spare else "",
        failover=keeps_spare and details.failover,
        loses_spare=bool(details.spare) and not keeps_spare,
        tags=sorted(tags),
        warnings=[],
    )
    if old.peer == peer.key:
        return Change(response=response)

    if not _is_recent(peer):
        name = peer.record.name
        raise LocalError("old-version", f"{name} needs version 2.1 to take over a device", f"upgrade {name}")
    older = [each.record.name for each in context.directory.members.values() if _would_miss_address(each, old)]
    address = address_in_file(old.device)
    of_others = (each for device, each in context.facts.device_ipv4.items() if device != old.address)
    keeps_address = address is not None and address in context.facts.network and address not in of_others and not older
    response["moved"] = MovedDevice(
        wireguard=wireguard_text(old.device.wireguard),
        ipv4=details.ipv4 if keeps_address else "",
        expires=old.device.expires,
        disabled=details.disabled,
        guest=GUEST in tags,
    )
    response["warnings"] = list(_warnings(context, old, details, older))
    return Change(response=response)


def _published_details(context: MeshContext, old: DeviceEntry) -> DeviceDetails:
    """The inventory shows a device whose access has expired as disabled, which its successor must not inherit."""
    published = published_devices(context.facts.annexes.get(old.peer, {}))
    device = next((each for each in published if each.wireguard == old.device.wireguard), old.device)
    return device.details or DeviceDetails(device.wireguard)


def _is_recent(member: Member) -> bool:
    return is_at_least(member.record.version, _FIRST_WITH_MOVES)


def _would_miss_address(member: Member, old: DeviceEntry) -> bool:
    """2.0.0 does not read `moved_addresses.py`. The old peer may be gone for good, and so never be upgraded."""
    return member.key != old.peer and not _is_recent(member)


def _warnings(context: MeshContext, old: DeviceEntry, details: DeviceDetails, older: list[str]) -> Iterator[str]:
    if old.device.details is not None and not details.ipv4:  # Only its tags describe it.
        yield (
            f"the list of its old peer is gone, so {old.name} gets a new IPv4 address and default options; it has "
            "access even if that peer had removed or disabled it, or had set --expires"
        )
    elif older:
        yield f"{old.name} gets a new IPv4 address, because these members do not run 2.1 yet: {first_few(older)}"
    if details.disabled:
        yield f"{old.name} stays disabled until you run `smeg-cli device enable {old.name}`"
    if context.inventory.restriction_of(old).has_ended(context.wall()):
        yield f"{old.name} stays expired until you run `smeg-cli grant {old.name} --lasts DURATION`"


def _find_device(context: MeshContext, text: str) -> DeviceEntry:
    """A device that its peer has removed stays removed. An evicted peer's devices look the same, but may move."""
    inventory = context.inventory
    name = canonical(text) if ":" not in text else text

    def is_meant(entry: DeviceEntry) -> bool:
        qualified = (f"{entry.name}.{peer}" for peer in entry.peer_names)
        is_removed = entry.state is State.REMOVED and entry.peer in inventory.nodes
        return name in (entry.name, entry.id, *qualified) and not is_removed

    named = list(filter(is_meant, inventory.devices.values()))
    found = [each for each in named if each.state is not State.REMOVED] or named
    if len(found) > 1:
        qualified = {f"{each.name}.{each.peer_names[0]}" for each in found}
        choices = qualified if len(qualified) == len(found) else (each.id for each in found)
        hint = f"choose one of {', '.join(sorted(choices))}"
        raise LocalError("ambiguous-node", f"several devices are called {name}", hint)
    if not found:
        hint = "see `smeg-cli members --all`; of an evicted peer, only devices with tags or an owner are known"
        raise LocalError("unknown-static", f"there is no device called {name[:40]!r}", hint)
    return found[0]


def find_moved(context: MeshContext, moved: MovedDevice, new_tags: Iterable[str]) -> DeviceEntry:
    """Raises the `LocalError` that `sign_move` would raise."""
    context.authority.admin()
    entries = context.inventory.devices.values()
    old = next((each for each in entries if wireguard_text(each.device.wireguard) == moved["wireguard"]), None)
    if old is None:
        message = "nothing was changed: the device has got a new file meanwhile"
        raise LocalError("device-changed", message, "to revoke that file too, run this again")
    check_renewable(context, old.peer, old.device, new_tags)
    return old


def sign_move(
    context: MeshContext, old: DeviceEntry, peer: NodeKey, new: Device, new_tags: Iterable[str]
) -> tuple[bytes, ...]:
    """Raises `LocalError`."""
    carried = carry_over(context, old.device, new, new_tags, peer, old.peer)
    ban = sign_eviction(context, old.device.wireguard, reason="moved to another peer")
    return tuple(dict.fromkeys((*carried, *ban)))


def delivery_of_move(context: MeshContext, old: DeviceEntry) -> Delivery | None:
    """Of two servers, the last one has nobody to tell. The old key has no peer until the other one is back."""
    directory = context.directory
    has_company = any(key != directory.own and directory.is_up(key) for key in directory.members)
    return Delivery(f"the move of {old.name}") if has_company else None
