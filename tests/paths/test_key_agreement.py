"""The key of one exchange: both ends get the same one, and nobody else does. If ML-KEM is missing, that is reported."""

from __future__ import annotations

import sys
from dataclasses import replace
from hashlib import sha256
from random import Random

import pytest
from cryptography.hazmat.primitives import asymmetric
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from hypothesis import given
from hypothesis import strategies as st

from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError, RemoteError
from smeg.paths.key_agreement import Ends, accept, complete, name_of, offer
from smeg.paths.key_messages import KeyMessage, Step, pack, read
from tests.paths.key_exchange_bench import Couple

ONE, TWO = (NodeKey(b"1" * 32), b"a" * 32), (NodeKey(b"2" * 32), b"b" * 32)
ENDS = Ends("home", ONE, TWO)


def test_both_get_one_key_and_each_exchange_another() -> None:
    keys = set()
    for seed in range(3):
        kept, public = offer(Random(seed).randbytes)
        ciphertext, key = accept(public, ENDS)
        assert complete(kept, ciphertext, ENDS) == key
        keys.add(key)
    assert len(keys) == 3


def test_the_key_is_derived_by_hkdf_as_in_earlier_versions() -> None:
    shared, public, ciphertext = b"s" * 32, b"p" * 1184, b"c" * 1088
    _, key = accept(public, ENDS, lambda question: shared + ciphertext)
    salt = sha256(public + ciphertext).digest()
    info = b"smegmesh/1/preshared\0" + b"\0".join((b"home", *ONE, *TWO))
    assert key.reveal() == HKDF(SHA256(), 32, salt, info).derive(shared)


@pytest.mark.parametrize(
    "believed",
    [
        replace(ENDS, mesh="work"),
        replace(ENDS, asker=TWO, answerer=ONE),
        replace(ENDS, asker=(ONE[0], b"c" * 32)),
        replace(ENDS, answerer=(NodeKey(b"3" * 32), TWO[1])),
    ],
)
def test_ends_that_disagree_about_identities_get_different_keys(believed: Ends) -> None:
    kept, public = offer(Random(1).randbytes)
    ciphertext, key = accept(public, ENDS)
    assert complete(kept, ciphertext, believed) != key


@given(st.integers(0, 1087), st.integers(1, 255))
def test_an_altered_ciphertext_gives_another_key(at: int, change: int) -> None:
    kept, public = offer(Random(1).randbytes)
    ciphertext, key = accept(public, ENDS)
    altered = ciphertext[:at] + bytes([ciphertext[at] ^ change]) + ciphertext[at + 1 :]
    assert name_of(complete(kept, altered, ENDS)) != name_of(key)


@given(st.binary(max_size=1300))
def test_invalid_public_keys_and_ciphertexts_are_refused(data: bytes) -> None:
    kept, _ = offer(Random(1).randbytes)
    if len(data) != 1184:
        with pytest.raises(RemoteError):
            accept(data, ENDS)
    if len(data) != 1088:
        with pytest.raises(RemoteError):
            complete(kept, data, ENDS)


@given(
    st.sampled_from([Step.TAKE, Step.HAS, Step.ASK]),
    st.binary(min_size=16, max_size=16),
    st.integers(0, 2**64 - 1),
    st.sampled_from([None, m.NoKeyReason.OFF, m.NoKeyReason.UNSUPPORTED]),
)
def test_a_key_message_is_read_as_it_was_written(
    step: Step, key: bytes, answers: int, lacks: m.NoKeyReason | None
) -> None:
    words = KeyMessage(step, key, answers, lacks)
    assert read(pack(words)) == words


@given(st.binary(max_size=64) | st.binary(min_size=26, max_size=26).map(lambda rest: b"t" + rest))
def test_other_bytes_are_refused_or_mean_something(body: bytes) -> None:
    try:
        words = read(body)
    except RemoteError:
        return
    assert pack(words) == body


def test_without_ml_kem_a_pair_goes_on_and_both_know_why(monkeypatch: pytest.MonkeyPatch) -> None:
    # This is what an import finds in `cryptography` before version 47.
    monkeypatch.setitem(sys.modules, f"{asymmetric.__name__}.mlkem", None)
    monkeypatch.delattr(asymmetric, "mlkem", raising=False)
    with pytest.raises(LocalError, match="no ML-KEM"):
        offer(Random(1).randbytes)
    couple = Couple()
    couple.run(60.0)
    assert couple.common() is None
    assert couple.lost == 0
    assert couple.ends[0].key_report.no_key_reason is m.NoKeyReason.UNSUPPORTED
