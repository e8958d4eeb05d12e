"""Access to the transport: the policy, token buckets and frames, as values."""

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.gossip.edges import frames
from actors.gossip.edges.access_policy import AccessPolicy
from smeg.errors import RemoteError
from smeg.util.rate_limits import TokenBucket, TokenBuckets

MEMBER, STRANGER = bytes(range(32)), bytes(32)


def make_policy(rate: float = 1.0, burst: float = 2.0) -> AccessPolicy:
    policy = AccessPolicy(TokenBucket(rate, burst), max_connections=100, max_non_members=50)
    policy.members = frozenset({MEMBER})
    return policy


def test_members_are_let_in_without_a_rate_limit() -> None:
    assert make_policy(burst=0.0).admits(MEMBER, 0, 0, now=0.0)


def test_strangers_come_in_at_a_limited_rate() -> None:
    policy = make_policy(rate=1.0, burst=2.0)
    assert [policy.admits(STRANGER, 0, 0, now) for now in (0.0, 0.0, 0.0, 1.0)] == [True, True, False, True]


def test_too_many_connections_keep_strangers_out_before_members() -> None:
    policy = make_policy()
    assert policy.admits(MEMBER, 60, 0, now=0.0)
    assert not policy.admits(STRANGER, 60, 0, now=0.0)
    assert not policy.admits(MEMBER, 101, 0, now=0.0)


def test_strangers_get_half_of_the_room_that_members_leave() -> None:
    policy = make_policy()
    assert policy.admits(STRANGER, 90, 80, now=0.0)
    assert not policy.admits(STRANGER, 91, 80, now=0.0)


@given(st.floats(0.1, 100), st.floats(1, 50), st.lists(st.floats(0, 10), max_size=60))
def test_a_token_bucket_never_gives_more_than_its_burst_and_rate(rate: float, burst: float, gaps: list[float]) -> None:
    allowance = TokenBucket(rate, burst)
    now, taken = 1000.0, 0
    for gap in gaps:
        now += gap
        taken += allowance.take(now)

    assert taken <= burst + rate * (now - 1000.0) + 1e-6


def test_granted_tokens_are_kept_until_they_are_taken_and_are_bounded() -> None:
    allowance = TokenBucket(1.0, 3.0)
    for _ in range(5):
        allowance.grant(4.0, 10.0)
    assert sum(allowance.take(now) for now in (100.0, *[200.0] * 20)) == 10
    assert not allowance.take(200.0)
    allowance.grant(1.0, 10.0)
    assert sum(allowance.take(300.0) for _ in range(20)) == 3, "what it has saved up, as ever"


def test_one_key_cannot_use_up_the_token_bucket_of_others_and_few_keys_are_remembered() -> None:
    allowances = TokenBuckets(rate=1.0, burst=1.0, total=TokenBucket(1.0, 3.0), most=2)

    assert [allowances.take(b"a", 0.0) for _ in range(9)] == [True] + [False] * 8
    assert allowances.take(b"b", 0.0)
    assert allowances.take(b"c", 0.0)
    assert not allowances.take(b"d", 0.0), "the total is used up"


def test_a_key_that_rested_until_its_token_bucket_was_full_again_is_forgotten_when_others_come() -> None:
    allowances = TokenBuckets(rate=1.0, burst=5.0, total=None, most=99)
    for key in (b"a", b"b"):
        assert allowances.take(key, 0.0, 5.0)
        assert not allowances.has(key, 0.0)
    assert allowances.take(b"c", 4.0)
    assert len(allowances) == 3
    assert allowances.take(b"d", 5.0)
    assert len(allowances) == 1
    assert allowances.take(b"a", 5.0, 5.0)


meshes = st.text("abcdefghijklmnopqrstuvwxyz234567", min_size=1, max_size=64)
channels = st.binary(min_size=1, max_size=1).filter(lambda channel: channel not in b"?!")


@given(meshes, channels, st.binary(max_size=200))
def test_a_packed_message_is_parsed_as_it_was(mesh: str, channel: bytes, payload: bytes) -> None:
    assert frames.parse(frames.pack(mesh, channel, payload)) == frames.Frames(mesh, channel, payload)


@given(st.lists(st.binary(max_size=70), max_size=5))
def test_garbage_frames_raise_remote_errors_only(parts: list[bytes]) -> None:
    with contextlib.suppress(RemoteError):
        parsed = frames.parse(parts)
        assert [parsed.mesh.encode(), parsed.channel, parsed.payload] == parts


@pytest.mark.parametrize(
    ("parts", "code"),
    [
        ([b"abc", b"M"], "wrong-parts"),
        ([b"abc", b"M", b"", b""], "wrong-parts"),
        ([b"abc", b"MM", b""], "bad-channel"),
        ([b"ABC", b"M", b""], "bad-mesh-id"),
        ([b"abc\n", b"M", b""], "bad-mesh-id"),
        ([b"", b"M", b""], "bad-mesh-id"),
        ([b"a" * 65, b"M", b""], "bad-mesh-id"),
        ([b"abc", b"M", bytes(frames.MAX_PAYLOAD_BYTES + 1)], "too-large"),
        ([b"abc", b"?", b""], "bad-hello"),
        ([b"", b"!", b"x"], "bad-hello"),
    ],
)
def test_each_fault_of_a_message_has_its_name(parts: list[bytes], code: str) -> None:
    with pytest.raises(RemoteError) as raised:
        frames.parse(parts)
    assert raised.value.problem.code == code
