"""The optional fields of signed documents are read as they were written."""

import pytest

from smeg.documents.annex_readers import READERS, reads_json
from smeg.documents.certificates import FormerKey, new_invite
from smeg.documents.keys import node_key, shared_secret
from smeg.documents.signed_settings import seal_setting
from smeg.documents.signing import Kind, seal
from smeg.documents.token_summary import TokenSummary
from smeg.documents.version_vectors import CausalContext
from smeg.errors import RemoteError
from tests.helpers.builders import DAY, VERIFIER, WALL, MadeMesh, grant, secret

MESH = MadeMesh("round trips")


def test_an_invitation_keeps_the_term_of_its_certificates():
    invite = new_invite(MESH.admin, MESH.admin_seed, node_key(secret("token")), WALL, 1, WALL, grant(), term=DAY)
    assert VERIFIER.read(invite.raw).term == DAY


def test_a_renewal_keeps_the_former_key_with_its_port():
    node = MESH.founder()
    renewal = VERIFIER.read(MESH.rekeyed(node).certificates[-1]).renewal
    assert renewal.former == FormerKey(node.wireguard_key, 51820, WALL + DAY)


def test_a_setting_keeps_its_causal_context_and_its_token():
    by, token = MESH.admin.hash, TokenSummary(b"invite 1", b"issuer 1", WALL)
    context = CausalContext({by: 2}, last_conflicting_number=1, in_future={(by, 2): True})
    (signed,) = seal_setting(MESH.id, "name", 3, b"value", MESH.admin, MESH.admin_seed, WALL, context, token)
    part = VERIFIER.read(signed.raw)
    assert (part.causal_context, part.token) == (context, token)


def test_a_reader_of_json_converts_a_body_or_returns_its_default(monkeypatch):
    monkeypatch.setitem(READERS, "numbers", None)
    read = reads_json("numbers", list[int], otherwise=-1)(sum)
    assert [read(body) for body in (b"[1, 2]", b"", b"[", b'["1"]')] == [3, -1, -1, -1]


def test_a_refused_field_says_what_was_expected():
    fields = seal(Kind.REMOVE, MESH.id, {"reason": "too long"}, MESH.admin_seed).fields()
    with pytest.raises(RemoteError, match="at most 3 bytes"):
        fields.text("reason", 3)


def test_a_short_public_key_is_refused():
    with pytest.raises(RemoteError) as caught:
        shared_secret(secret("own"), bytes(31))
    assert caught.value.problem.code == "bad-key"
