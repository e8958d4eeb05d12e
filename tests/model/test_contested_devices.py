"""Of the peers that list a device or say that they serve it, only its first peer and its spare count."""

from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import node_id
from smeg.documents.keys import Secret, x25519_public
from smeg.model.devices import handshake_reports as device_sightings
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device, encode_annexes
from smeg.model.devices.handshake_reports import MAX_EPOCH, HandshakeReport
from smeg.model.devices.proofs import create_proof, device_key, is_proven
from tests.helpers.builders import QUICK, WALL, MadeMesh, Node, NodeStore
from tests.helpers.mesh_facts import facts_of

MESH = MadeMesh("contested devices")
PEERS = sorted((MESH.founder(name, serial=at) for at, name in enumerate("abc", 1)), key=lambda node: node.key)
RIVAL, FIRST, SPARE = PEERS
SEED = Secret(b"s" * 32)
KEY = x25519_public(device_key(SEED))
PROOF = create_proof(SEED, MESH.id, node_id(FIRST.key))


def listing(**details: bytes) -> dict[str, bytes]:
    return encode_annexes([Device("phone", KEY, NEVER, DeviceDetails(KEY, **details))])  # type: ignore[arg-type]


def turn(number: int) -> dict[str, bytes]:
    return {device_sightings.LABEL: device_sightings.body({KEY: HandshakeReport(number, WALL)})}


def serving(*published: tuple[Node, Mapping[str, bytes]]) -> list[Node]:
    store = NodeStore(MESH.id)
    for peer in PEERS:
        store.take(peer.documents())
    for peer, annexes in published:
        store.take([peer.annex(label, at, body).raw for at, (label, body) in enumerate(annexes.items(), 2)])
    found = facts_of(MESH.id, store.members, store.replica.annexes).devices.values()
    return [peer for key, _ in found for peer in PEERS if peer.key == key]


CLAIMS = [
    encode_annexes([Device("phone", KEY, NEVER)]),
    listing(),
    listing(proof=PROOF),
    listing(proof=create_proof(Secret(b"r" * 32), MESH.id, node_id(RIVAL.key))),
]


@pytest.mark.parametrize("claim", CLAIMS, ids=["old", "plain", "copied", "forged"])
def test_another_peer_never_gets_the_device_and_blocks_it_only_without_a_proof(claim: Mapping[str, bytes]) -> None:
    assert serving((FIRST, listing(proof=PROOF)), (RIVAL, claim)) == [FIRST]
    assert serving((FIRST, listing()), (RIVAL, claim)) == []


@QUICK
@given(st.binary(max_size=100))
def test_a_proof_holds_only_for_its_mesh_and_no_other_bytes_do(garbage: bytes) -> None:
    assert not is_proven(PROOF, KEY, "another", node_id(FIRST.key))
    assert not is_proven(garbage, KEY, MESH.id, node_id(FIRST.key))


WITH_SPARE = listing(spare=SPARE.key, spare_wireguard=x25519_public(SPARE.wireguard))


@pytest.mark.parametrize(("first", "spare", "peer"), [(0, 0, FIRST), (0, 1, SPARE), (2, 1, FIRST), (3, 3, FIRST)])
def test_the_higher_turn_of_its_two_peers_counts(first: int, spare: int, peer: Node) -> None:
    assert serving((FIRST, WITH_SPARE | turn(first)), (SPARE, turn(spare)), (RIVAL, turn(MAX_EPOCH))) == [peer]


def test_a_spare_with_another_key_or_an_unreadable_annex_does_not_serve() -> None:
    assert serving((FIRST, listing(spare=SPARE.key, spare_wireguard=KEY)), (SPARE, turn(1))) == [FIRST]
    assert serving((FIRST, WITH_SPARE), (SPARE, {device_sightings.LABEL: b"odd"})) == [FIRST]
