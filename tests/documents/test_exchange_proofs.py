"""Proofs that a node holds its X25519 keys: the node can make them, everybody can check them, nobody can reuse them."""

from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.exchange_proofs import is_valid_proof, prove_keys
from smeg.documents.keys import Secret, node_key, x25519_public
from tests.helpers.builders import QUICK, secret

MESH, NODE = "abcdefgh234567", node_key(secret("node"))
SECRETS = st.binary(min_size=32, max_size=32).map(Secret)


@QUICK
@given(SECRETS, SECRETS)
def test_every_pair_of_keys_can_be_proven(wireguard, curve):
    proof = prove_keys(MESH, NODE, wireguard, curve)
    keys = x25519_public(wireguard), x25519_public(curve)
    assert is_valid_proof(proof, MESH, NODE, *keys)
    assert not is_valid_proof(proof, MESH, NODE, *keys[::-1]) or keys[0] == keys[1]


@QUICK
@given(st.integers(0, 128 * 8 - 1))
def test_a_proof_with_one_bit_changed_proves_nothing(bit):
    keys = secret("wireguard"), secret("curve")
    proof = bytearray(prove_keys(MESH, NODE, *keys))
    proof[bit // 8] ^= 1 << bit % 8
    assert not is_valid_proof(bytes(proof), MESH, NODE, *map(x25519_public, keys))


def test_a_proof_counts_for_its_node_and_mesh_alone():
    keys = secret("wireguard"), secret("curve")
    proof, public = prove_keys(MESH, NODE, *keys), [*map(x25519_public, keys)]
    assert not is_valid_proof(proof, MESH, node_key(secret("another")), *public)
    assert not is_valid_proof(proof, MESH + "a", NODE, *public)


@given(st.binary(max_size=130), st.binary(min_size=32, max_size=32))
@QUICK
def test_a_malformed_proof_or_key_is_refused(proof, key):
    assert not is_valid_proof(proof, MESH, NODE, key, key)
    for small in (0, 1, 2**255 - 20, 2**255 - 19):
        assert not is_valid_proof(proof, MESH, NODE, small.to_bytes(32, "little"), key)
