"""The list of static clients that an admin has evicted stays within one annex."""

from __future__ import annotations

import pytest

from smeg import messages as m
from smeg.errors import LocalError
from smeg.local.directory import MemberDirectory
from smeg.local.static_client_host import keys_to_evict
from smeg.model.device_evictions import MAX_EVICTED
from smeg.model.static_clients import LABEL, StaticClient, body
from tests.builders import WALL, Desk, MadeMesh

MESH = MadeMesh("static clients")
PEERS = MESH.founder("one"), MESH.founder("two")
PHONE = StaticClient("phone", b"\1" * 32, WALL + 100)
EVICTED = [StaticClient(f"c{n}", n.to_bytes(32, "big"), WALL + 9) for n in range(1, MAX_EVICTED + 1)]


def evict_phone(before: list[StaticClient], vouched: list[StaticClient]) -> frozenset[bytes]:
    desk, directory = Desk(MESH.id), MemberDirectory(PEERS[0].key)
    for peer, clients in zip(PEERS, (vouched[::2], vouched[1::2]), strict=True):
        desk.take([*peer.documents(), peer.annex(LABEL, 2, body(clients)).raw])
    directory.update(m.MembersChanged(MESH.id, 1, desk.members))
    directory.update(m.AnnexesChanged(MESH.id, 1, desk.replica.annexes))
    return keys_to_evict(directory, MESH.id, frozenset(client.wireguard for client in before), PHONE, WALL)


def test_earlier_evictions_stay_while_there_is_room() -> None:
    assert evict_phone(EVICTED[:2], vouched=[]) == {client.wireguard for client in (PHONE, *EVICTED[:2])}


def test_evictions_of_static_clients_that_no_peer_has_make_room_for_new_ones() -> None:
    assert evict_phone(EVICTED, vouched=EVICTED[:3]) == {client.wireguard for client in (PHONE, *EVICTED[:3])}


def test_an_eviction_is_refused_if_peers_still_have_all_that_fill_the_list() -> None:
    with pytest.raises(LocalError) as caught:
        evict_phone(EVICTED, vouched=EVICTED)
    assert caught.value.problem.code == "too-many-evicted"
