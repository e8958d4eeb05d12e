"""Annexes are read as they were signed, and malformed ones are neither signed nor read."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.annexes import MAX_LABEL_BYTES, Annex
from smeg.documents.signing import Kind, encode, seal
from smeg.errors import LocalError, RemoteError
from tests.helpers.builders import QUICK, VERIFIER, MadeMesh

MESH = MadeMesh("annexes")
FOUNDER = MESH.founder()
AUTHOR = MESH.joined("author", MESH.invite("author"), FOUNDER)


@QUICK
@given(st.text(min_size=1, max_size=40).filter(str.isprintable), st.integers(1, 2**40), st.binary(max_size=3000))
def test_a_sealed_annex_is_read_back(label: str, counter: int, body: bytes) -> None:
    document = AUTHOR.annex(label, counter, body)
    found = VERIFIER.read(document.raw)
    assert isinstance(found, Annex)
    assert (found.mesh, found.hash, found.raw) == (MESH.id, document.hash, document.raw)
    assert (found.node, found.label, found.counter, found.body) == (AUTHOR.key, label, counter, body)
    assert VERIFIER.is_signed_by(found, AUTHOR.key)
    assert not VERIFIER.is_signed_by(found, FOUNDER.key)


@pytest.mark.parametrize(
    ("label", "body", "code"),
    [
        ("", b"", "annex-label"),
        ("x" * (MAX_LABEL_BYTES + 1), b"", "annex-label"),
        ("é" * (MAX_LABEL_BYTES // 2 + 1), b"", "annex-label"),
        ("line\nbreak", b"", "annex-label"),
        ("large", bytes(6000), "annex-too-large"),
    ],
)
def test_an_unreadable_annex_is_not_sealed(label: str, body: bytes, code: str) -> None:
    with pytest.raises(LocalError) as refused:
        AUTHOR.annex(label, 1, body)
    assert refused.value.problem.code == code
    assert refused.value.problem.hint


@pytest.mark.parametrize(
    "wrong",
    [
        {"label": ""},
        {"label": "x" * (MAX_LABEL_BYTES + 1)},
        {"label": "a\x1b[2J"},
        {"label": 7},
        {"body": "?"},
        {"body": "é"},
        {"body": 7},
        {"body": "A" * 9000},
        {"counter": 0},
        {"counter": 2**53},
        {"counter": True},
        {"node": encode(bytes(32))},
        {"node": "short"},
    ],
)
def test_an_annex_that_is_malformed_is_refused(wrong: dict[str, object]) -> None:
    fields = {"node": encode(AUTHOR.key), "label": "x", "counter": 1, "body": encode(b"said"), **wrong}
    with pytest.raises(RemoteError):
        VERIFIER.read(seal(Kind.ANNEX, MESH.id, fields, AUTHOR.identity).raw)
