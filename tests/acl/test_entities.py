"""Two devices from `export --static` can hash to the same IPv4 address."""

from ipaddress import IPv4Network

from smeg.acl.entities import known_entities
from smeg.documents.annexes import Annex
from smeg.model.addressing.ipv4 import exported_device_address
from smeg.model.devices.device_list import LABEL, NEVER, Device, body
from tests.helpers.builders import MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_of

MESH = MadeMesh("entities")
PEERS = MESH.founder("one"), MESH.founder("other")


def colliding_devices() -> tuple[Device, Device]:
    seen = {}
    while True:
        key = (len(seen) + 1).to_bytes(32, "big")
        if (earlier := seen.setdefault(exported_device_address(MESH.id, key), key)) != key:
            return Device("first", earlier, NEVER), Device("second", key, NEVER)


FIRST, SECOND = colliding_devices()


def owners_of_the_address(*lists: list[Device]) -> set[str]:
    store = NodeStore(MESH.id)
    store.take(document for peer in PEERS for document in peer.documents())
    annexes = {
        peer.key: {LABEL: Annex(MESH.id, b"", b"", peer.key, LABEL, 1, body(devices))}
        for peer, devices in zip(PEERS, lists, strict=True)
    }
    address = IPv4Network(exported_device_address(MESH.id, FIRST.wireguard))
    return {each.name for each in known_entities(facts_of(MESH.id, store.members, annexes)) if address in each.networks}


def test_at_one_peer_only_the_first_device_owns_the_address() -> None:
    assert owners_of_the_address([FIRST, SECOND], []) == {"first"}


def test_at_two_peers_both_devices_own_the_address_because_each_peer_masquerades_it() -> None:
    assert owners_of_the_address([FIRST], [SECOND]) == {"first", "second"}
