"""The static clients of a peer, and those that an admin has evicted, each stay within one annex."""

from __future__ import annotations

import pytest

from smeg.documents.keys import wireguard_text
from smeg.errors import LocalError
from smeg.local.admin.evicting_devices import keys_to_evict
from smeg.membership.core import Membership
from smeg.model.devices import evictions
from smeg.model.devices.device_list import LABEL, MAX_LISTED, Device, body, read_body
from smeg.model.devices.evictions import MAX_EVICTED
from tests.daemons.simulated import core
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_of
from tests.local.worlds import formed_mesh

MESH = MadeMesh("static clients")
PEERS = MESH.founder("one"), MESH.founder("two")
PHONE = Device("phone", b"\1" * 32, WALL + 100)
EVICTED = [Device(f"c{n}", n.to_bytes(32, "big"), WALL + 9) for n in range(1, MAX_EVICTED + 1)]


def evict_phone(before: list[Device], vouched: list[Device]) -> frozenset[bytes]:
    store = NodeStore(MESH.id)
    for peer, clients in zip(PEERS, (vouched[::2], vouched[1::2]), strict=True):
        store.take([*peer.documents(), peer.annex(LABEL, 2, body(clients)).raw])
    keys = frozenset(client.wireguard for client in before)
    store.take(
        [
            PEERS[0]
            .annex(
                evictions.LABEL, 3, evictions.signed_body(MESH.id, VERIFIER.read(MESH.admin.raw), MESH.admin_seed, keys)
            )
            .raw
        ]
    )
    facts = facts_of(MESH.id, store.members, store.replica.annexes)
    assert not facts.devices
    return keys_to_evict(facts, keys, PHONE)


def test_earlier_evictions_stay_while_there_is_room() -> None:
    assert evict_phone(EVICTED[:2], vouched=[]) == {client.wireguard for client in (PHONE, *EVICTED[:2])}


def test_evictions_of_static_clients_that_no_peer_has_make_room_for_new_ones() -> None:
    assert evict_phone(EVICTED, vouched=EVICTED[:3]) == {client.wireguard for client in (PHONE, *EVICTED[:3])}


def test_an_eviction_is_refused_if_peers_still_have_all_that_fill_the_list() -> None:
    with pytest.raises(LocalError) as caught:
        evict_phone(EVICTED, vouched=EVICTED)
    assert caught.value.problem.code == "too-many-evicted"


@pytest.mark.slow
@pytest.mark.parametrize("name_length", [6, 63])
def test_a_static_client_that_does_not_fit_the_annex_is_refused_and_the_others_stay(name_length: int) -> None:
    world = formed_mesh(2)
    peer, other = world.hosts
    added, refusals = 0, set[str]()
    for number in range(MAX_LISTED):
        name, key = f"c{number}".ljust(name_length, "x"), wireguard_text(bytes([number + 1]) * 32)
        try:
            peer.ask("add-static", mesh="demo", name=name, wireguard=key)
            added += 1
        except LocalError as error:
            refusals.add(error.problem.code)
    assert refusals == {"too-many-static"}
    world.run(5.0)
    annex = core(other, "membership@", Membership).store.replica.annexes[peer.key][LABEL]
    assert len(read_body(annex.body)) == added > MAX_LISTED / 2


@pytest.mark.slow
def test_a_peer_that_has_become_a_client_can_remove_its_device() -> None:
    world = formed_mesh(2)
    host = world.hosts[1]
    host.ask("add-device", mesh="demo", name="phone", wireguard=wireguard_text(b"p" * 32))
    host.crash()
    host.start(role="client")
    world.run(10.0)
    assert host.ask("delete-static", mesh="demo", name="phone")["changed"]
