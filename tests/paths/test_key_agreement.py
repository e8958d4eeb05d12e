"""The key of one exchange: both ends get the same one, and nobody else does. If ML-KEM is missing, that is reported."""

from random import Random
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.paths.edges.installed_ml_kem import INSTALLED
from actors.paths.key_agreement import Parties, accept, complete, fingerprint, offer
from actors.paths.key_messages import KeyMessage, Step, pack, read
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.util.replacing import replace
from tests.paths.key_exchange_bench import Couple

ONE, TWO = (NodeKey(b"1" * 32), b"a" * 32), (NodeKey(b"2" * 32), b"b" * 32)
ENDS = Parties("home", ONE, TWO)


def test_both_get_one_key_and_each_exchange_another() -> None:
    keys = set()
    for seed in range(3):
        kept, public = offer(Random(seed).randbytes, INSTALLED)
        ciphertext, key = accept(public, ENDS, INSTALLED)
        assert complete(kept, ciphertext, ENDS, INSTALLED) == key
        keys.add(key)
    assert len(keys) == 3


def test_the_key_is_derived_by_hkdf_as_in_earlier_versions() -> None:
    fixed = SimpleNamespace(encapsulate=lambda public: (b"s" * 32, b"c" * 1088))
    _, key = accept(b"p" * 1184, ENDS, fixed)
    assert key.reveal().hex() == "ee93a49f426ed2c8a6f1726cd4fc7bc0be57b47f5929a7358a3c47116c0a3b87"


def test_a_public_key_with_impossible_coefficients_is_refused() -> None:
    with pytest.raises(RemoteError):
        accept(b"\xff" * 1184, ENDS, INSTALLED)


@pytest.mark.parametrize(
    "believed",
    [
        replace(ENDS, mesh="work"),
        replace(ENDS, initiator=TWO, responder=ONE),
        replace(ENDS, initiator=(ONE[0], b"c" * 32)),
        replace(ENDS, responder=(NodeKey(b"3" * 32), TWO[1])),
    ],
)
def test_ends_that_disagree_about_identities_get_different_keys(believed: Parties) -> None:
    kept, public = offer(Random(1).randbytes, INSTALLED)
    ciphertext, key = accept(public, ENDS, INSTALLED)
    assert complete(kept, ciphertext, believed, INSTALLED) != key


@given(st.integers(0, 1087), st.integers(1, 255))
def test_an_altered_ciphertext_gives_another_key(at: int, change: int) -> None:
    kept, public = offer(Random(1).randbytes, INSTALLED)
    ciphertext, key = accept(public, ENDS, INSTALLED)
    altered = ciphertext[:at] + bytes([ciphertext[at] ^ change]) + ciphertext[at + 1 :]
    assert fingerprint(complete(kept, altered, ENDS, INSTALLED)) != fingerprint(key)


@given(st.binary(max_size=1300))
def test_invalid_public_keys_and_ciphertexts_are_refused(data: bytes) -> None:
    kept, _ = offer(Random(1).randbytes, INSTALLED)
    if len(data) != 1184:
        with pytest.raises(RemoteError):
            accept(data, ENDS, INSTALLED)
    if len(data) != 1088:
        with pytest.raises(RemoteError):
            complete(kept, data, ENDS, INSTALLED)


@given(
    st.sampled_from([Step.SWITCH, Step.CONFIRM, Step.RESYNC]),
    st.binary(min_size=16, max_size=16),
    st.integers(0, 2**64 - 1),
    st.sampled_from([None, m.NoKeyReason.OFF, m.NoKeyReason.UNSUPPORTED]),
)
def test_a_key_message_is_read_as_it_was_written(
    step: Step, key: bytes, reply_to: int, refusal: m.NoKeyReason | None
) -> None:
    words = KeyMessage(step, key, reply_to, refusal)
    assert read(pack(words)) == words


@given(st.binary(max_size=64) | st.binary(min_size=26, max_size=26).map(lambda rest: b"t" + rest))
def test_other_bytes_are_refused_or_mean_something(body: bytes) -> None:
    try:
        words = read(body)
    except RemoteError:
        return
    assert pack(words) == body


@pytest.mark.parametrize("which", [0, 1])
def test_without_ml_kem_a_pair_goes_on_and_both_know_why(which: int) -> None:
    couple = Couple()
    here, there = couple.ends[which], couple.ends[1 - which]
    here.ml_kem = None
    here.start()
    couple.run(60.0)
    assert couple.common() is None
    assert couple.lost == 0
    assert here.key_report.no_key_reason is m.NoKeyReason.UNSUPPORTED
    assert there.key_report.tunnels[here.node.key].no_key_reason is m.NoKeyReason.UNSUPPORTED_THERE
