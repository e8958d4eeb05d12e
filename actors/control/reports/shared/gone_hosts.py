"""Finds the members and devices that once had an address, so that a connection log can still name them.

The stored documents have most of them. But an eviction deletes a member's annexes, and with them its IPv4 address and
its devices. `GoneHosts` keeps those until the daemon stops.
"""

from collections.abc import Iterator
from ipaddress import IPv4Address, ip_network

from smeg.acl.entities import Entity, Kind, Network, member_entity, other_entities
from smeg.crdt.inventory import Inventory
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.addressing.ipv4 import published_numbers
from smeg.model.devices import device_log, evictions
from smeg.model.devices.numbers import address_in_file, parse_device_address
from smeg.model.membership.annex_table import authors
from smeg.model.mesh_facts import MeshFacts

MAX_REMEMBERED = 2048


class GoneHosts:
    """The last `MAX_REMEMBERED` machines that this daemon has seen leave or change their key."""

    def __init__(self) -> None:
        self._by_address: dict[Network, Entity] = {}

    def remember(self, before: MeshFacts, after: MeshFacts) -> None:
        for host in _lost_hosts(before, after):
            self._by_address.pop(host.real_prefix, None)
            self._by_address[host.real_prefix] = host
        while len(self._by_address) > MAX_REMEMBERED:
            del self._by_address[next(iter(self._by_address))]

    def oldest_first(self) -> tuple[Entity, ...]:
        return tuple(self._by_address.values())


def _lost_hosts(before: MeshFacts, after: MeshFacts) -> Iterator[Entity]:
    for key in after.members.changed_since(before.members):
        old, new = before.members.get(key), after.members.get(key)
        if old is not None and (new is None or new.address != old.address):
            yield member_entity(before, key)
    if lost := set(map(host_prefix, before.devices.keys() - after.devices.keys())):
        yield from (each for each in other_entities(before) if each.kind is Kind.DEVICE and each.real_prefix in lost)


def last_holders(inventory: Inventory, remembered: tuple[Entity, ...]) -> dict[Network, Entity]:
    """The last known holder of each address, which may still have it. A peer signs its devices alone, so they never
    displace a member."""
    hosts = (*_stored_devices(inventory), *_stored_members(inventory), *remembered)
    return {address: host for host in hosts for address in host.networks}


def _stored_members(inventory: Inventory) -> Iterator[Entity]:
    facts = inventory.facts
    members = {**inventory.members.departed, **{key: entry.member for key, entry in inventory.nodes.items()}}
    numbers = published_numbers({key: facts.annexes.get(key, {}) for key in members if key not in facts.members})
    certificates = (*inventory.authority.credentials.values(), *(each.certified for each in members.values()))
    for certified in certificates:
        node = certified.node
        if node in members:
            keys = [certified.wireguard, *([certified.former.wireguard] if certified.former else [])]
            addresses: list[Network] = [host_prefix(overlay_address(facts.mesh, key)) for key in keys]
            if node in numbers:
                addresses.append(ip_network(facts.network[numbers[node]]))
            yield Entity(Kind.MEMBER, "", members[node].record.name, tuple(addresses))


def _stored_devices(inventory: Inventory) -> Iterator[Entity]:
    """The sources that know more come later."""
    facts = inventory.facts

    def device(name: str, key: bytes, ipv4: IPv4Address | None = None, *peers: NodeKey) -> Entity:
        addresses = (host_prefix(overlay_address(facts.mesh, key)), *([ip_network(ipv4)] if ipv4 else []))
        return Entity(Kind.DEVICE, wireguard_text(key), name, addresses, frozenset(peers))

    for setting, state in facts.settings.states_with_prefix(evictions.PREFIX).items():
        key = evictions.key_in_setting_name(setting)
        name, _ = evictions.name_and_reason(state.setting.value if state.setting else b"")
        if key and name:
            yield device(name, key)

    for peer, event in sorted(_logged_events(inventory), key=lambda each: each[1].at):
        yield device(event.name, event.wireguard, parse_device_address(event.ipv4), peer)

    listings = [(each.peer, each.device) for each in inventory.devices.values()]
    listings += (listing for of_key in facts.listings_with_evicted.values() for listing in of_key)
    for peer, each in listings:
        yield device(each.name, each.wireguard, address_in_file(each), each.primary_peer or peer)


def _logged_events(inventory: Inventory) -> Iterator[tuple[NodeKey, device_log.DeviceEvent]]:
    annexes = inventory.facts.annexes
    for peer in authors(annexes, _is_log):
        if peer in inventory.nodes and inventory.nodes[peer].member.role is Role.PEER:
            bodies = (annex.body for label, annex in annexes[peer].items() if _is_log(label))
            yield from ((peer, event) for event in device_log.read_events(bodies))


def _is_log(label: str) -> bool:
    return label in device_log.LABELS
