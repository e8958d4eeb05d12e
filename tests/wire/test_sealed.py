"""The sealed payloads of questions, and how peers treat them."""

from random import Random

import pytest

from actors.paths.path_messages import Kind, PathMessage, write
from actors.runtime.gossip_priority import Priority, priority_of
from smeg import messages as m
from smeg.commands.protocol import decode_reply
from smeg.documents.keys import new_secret
from smeg.errors import Problem, RemoteError
from smeg.messages.remote_replies import response_to
from smeg.wire.payloads import MAX_PAYLOAD, unpack
from smeg.wire.sealed import MAX_COMPRESSED, NONCE_BYTES, fits, seal, unseal

KEY, NONCE = bytes(32), bytes(NONCE_BYTES)


@pytest.mark.parametrize("size", [0, 1, 500, 513, MAX_COMPRESSED - 100])
def test_only_the_right_key_opens_a_payload(size):
    payload = Random(size).randbytes(size)
    assert fits(payload)
    assert unseal(KEY, seal(KEY, NONCE, payload)) == payload
    with pytest.raises(RemoteError):
        unseal(b"x" * 32, seal(KEY, NONCE, payload))


def test_short_payloads_have_one_size():
    assert len({len(seal(KEY, NONCE, Random(size).randbytes(size))) for size in range(400)}) == 1


@pytest.mark.parametrize("payload", [bytes(MAX_PAYLOAD + 1), Random(0).randbytes(MAX_COMPRESSED)], ids=len)
def test_a_large_payload_is_refused_at_both_ends(payload):
    assert not fits(payload)
    with pytest.raises(RemoteError):
        unseal(KEY, seal(KEY, NONCE, payload))


def test_an_error_leaves_a_member_as_a_code():
    sent = response_to("mesh", KEY, bytes(16), Problem("unknown-mesh", "secretlab", "secretlab"), sealed=True)
    assert decode_reply(unpack(sent.payload)[1][1]) == Problem("unknown-mesh", "", "")


@pytest.mark.parametrize(("body", "priority"), [(seal(KEY, NONCE, b""), min(Priority)), (b"step", Priority.UPDATE)])
def test_sealed_messages_are_dropped_first(body, priority):
    payload = write("mesh", PathMessage(Kind.TEST, KEY, KEY, 1, body=body), new_secret(Random(0).randbytes))
    assert priority_of(m.SendMember("mesh", m.Channel.PATHS, KEY, payload)) is priority
