"""Devices get IPv4 addresses that no other device has, and the first holder keeps its own."""

from ipaddress import IPv4Address, IPv4Network
from itertools import count
from random import Random

import pytest

from smeg.documents.addresses import overlay_address
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import derived_network, exported_device_address, last_quarter
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import MAX_DEVICES_PER_PEER, NEVER, Device
from smeg.model.devices.numbers import assignable_numbers, choose_address, device_addresses, why_without_ipv4
from smeg.util.replacing import replace

MESH = "b" * 32
NETWORK = derived_network(MESH)
PEER = NodeKey(bytes(32))
NUMBER = min(assignable_numbers(PEER))
KEYS = (NodeKey(each.to_bytes(32)) for each in count(1))
RIVAL = next(key for key in KEYS if NUMBER in assignable_numbers(key))
STRANGER = next(key for key in KEYS if NUMBER not in assignable_numbers(key))


def device(key: bytes, address: object, added: int = 100) -> Device:
    key = key.ljust(32, b".")
    return Device("phone", key, NEVER, DeviceDetails(key, ipv4=str(address), added=added))


def holders(*listed: tuple[NodeKey, Device], network: IPv4Network = NETWORK) -> dict[Device, IPv4Address]:
    devices = {overlay_address(MESH, client.wireguard): (peer, client) for peer, client in listed}
    return {devices[at][1]: address for at, address in device_addresses(network, devices).items()}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 5))])
def test_full_peers_give_addresses_that_differ_from_all_others_and_from_old_files(seed: int) -> None:
    random = Random(seed)
    peers = [NodeKey(random.randbytes(32)) for _ in range(2)]
    old = [Device("old", random.randbytes(32), NEVER) for _ in range(200)]
    listed: list[tuple[NodeKey, Device]] = []
    for peer in peers * MAX_DEVICES_PER_PEER:
        others = [*old, *(client for _, client in listed)]
        address = choose_address(MESH, NETWORK, peer, peers, others, random.getrandbits(32), len(listed) < 2 * 64)
        assert all(each == peer or int(address) & 0xFFFF not in assignable_numbers(each) for each in peers)
        listed.append((peer, device(random.randbytes(32), address)))
    addresses = set(holders(*listed).values())
    assert len(addresses) == len(listed)
    assert all(each in last_quarter(NETWORK) for each in addresses)
    assert addresses.isdisjoint(exported_device_address(MESH, each.wireguard) for each in old)


def test_a_peer_of_a_large_mesh_takes_a_number_that_others_could_give_but_none_that_is_taken() -> None:
    taken = [device(b"%d" % each, NETWORK[each]) for each in assignable_numbers(PEER) - {NUMBER}]
    is_listed = NUMBER in assignable_numbers(PEER, 128)
    assert choose_address(MESH, NETWORK, PEER, [RIVAL], taken, 7, is_listed) == NETWORK[NUMBER]
    with pytest.raises(LocalError, match="no IPv4 address left"):
        choose_address(MESH, NETWORK, PEER, [], [*taken, device(b"last", NETWORK[NUMBER])], 7, is_listed)


@pytest.mark.parametrize("keys", [(b"a", b"b"), (b"b", b"a")])
def test_the_earlier_device_keeps_an_address(keys: tuple[bytes, bytes]) -> None:
    first, later = device(keys[0], NETWORK[NUMBER]), device(keys[1], NETWORK[NUMBER], added=101)
    assert holders((RIVAL, later), (PEER, first)) == {first: NETWORK[NUMBER]}
    assert "no longer assigned" in why_without_ipv4(NETWORK, later)


def test_a_peer_cannot_take_an_address_outside_its_own_by_an_earlier_time() -> None:
    first = device(b"b", NETWORK[NUMBER])
    assert holders((STRANGER, device(b"a", NETWORK[NUMBER], added=-1)), (PEER, first)) == {first: NETWORK[NUMBER]}


def test_a_device_keeps_its_address_at_its_spare() -> None:
    moved = replace(device(b"a", NETWORK[NUMBER]), primary_peer=PEER)
    assert holders((STRANGER, moved)) == {moved: NETWORK[NUMBER]}


@pytest.mark.parametrize("text", ["", "phone", "::1", NETWORK[5], NETWORK[0x8105], NETWORK[-1], NETWORK])
def test_only_addresses_for_devices_count(text: object) -> None:
    assert holders((PEER, device(b"a", text))) == {}


def test_an_address_in_a_former_network_of_the_mesh_does_not_count() -> None:
    phone, present = device(b"a", NETWORK[NUMBER]), IPv4Network("172.20.0.0/16")
    assert holders((PEER, phone), network=present) == {}
    assert str(present) in why_without_ipv4(present, phone)
