"""Only a fresh answer that is sealed with the keys of the node proves a duplicate identity."""

import os
from random import Random

import pytest

from actors.node.duplicate_detector import NONCE_LIFETIME, RESUME_AFTER, DuplicateDetector
from smeg import messages as m
from smeg.crdt.reused_counters import COUNTER_SKIP
from smeg.documents.keys import NodeKey, new_secret
from smeg.documents.tokens import Contact
from smeg.errors import RemoteError
from smeg.model.membership.startup import Keys
from smeg.util.schedule import act_until_settled
from smeg.wire.payloads import PayloadKind, pack, unpack

MESH = "demo"
REFLECTOR = Contact(bytes(32), ())


def new_keys() -> Keys:
    return Keys(new_secret(os.urandom), new_secret(os.urandom))


KEYS = new_keys()


def daemon(started_at: float, keys: Keys = KEYS) -> DuplicateDetector:
    detector = DuplicateDetector(keys, Random(started_at), started_at)
    detector.set_reflectors(m.DuplicateCheckContacts(MESH, (REFLECTOR,), 0, 0))
    return detector


def mirrored(sent: list[object]) -> m.Received:
    greeting = sent[0]
    assert isinstance(greeting, m.SendToKeyHolders)
    payload = pack(PayloadKind.DUPLICATE_HELLO_FORWARDED, unpack(greeting.payload)[1])
    return m.Received(MESH, m.Channel.TWINS, None, REFLECTOR.curve, payload)


def answer(answerer: DuplicateDetector, caller: DuplicateDetector, now: float) -> m.Received:
    call = mirrored(act_until_settled(caller.act, now)[0])
    return mirrored(answerer.receive(call, now))


def test_only_the_later_daemon_pauses() -> None:
    earlier, later = daemon(0.0), daemon(100.0)
    earlier.receive(answer(later, earlier, 101.0), 101.1)
    later.receive(answer(earlier, later, 101.0), 101.1)
    assert (earlier.pause is None, later.pause is None) == (True, False)


@pytest.mark.parametrize(
    ("earlier_has_moved", "later_has_moved", "earlier_pauses"),
    [(True, False, True), (False, True, False), (True, True, False)],
)
def test_a_state_from_another_machine_loses_whatever_the_uptimes(
    earlier_has_moved: bool, later_has_moved: bool, earlier_pauses: bool
) -> None:
    now = 10 * 365 * 86400.0
    earlier, later = daemon(0.0), daemon(now - 1.0)
    earlier.is_on_other_machine, later.is_on_other_machine = earlier_has_moved, later_has_moved
    earlier_answer, later_answer = answer(earlier, later, now), answer(later, earlier, now)
    earlier.receive(later_answer, now + 0.1)
    later.receive(earlier_answer, now + 0.1)
    assert (earlier.pause is not None, later.pause is not None) == (earlier_pauses, not earlier_pauses)


def test_an_answer_to_the_daemon_before_a_restart_proves_nothing() -> None:
    old_answer = answer(daemon(0.0), daemon(100.0), 100.0)
    restarted = daemon(101.0)
    act_until_settled(restarted.act, 101.0)
    restarted.receive(old_answer, 101.1)
    assert restarted.pause is None


def test_an_answer_that_was_held_back_proves_nothing() -> None:
    later = daemon(100.0)
    later.receive(answer(daemon(0.0), later, 100.0), 101.0 + NONCE_LIFETIME)
    assert later.pause is None


def test_a_repeated_answer_does_not_keep_a_daemon_away() -> None:
    later = daemon(100.0)
    only_answer = answer(daemon(0.0), later, 100.0)
    for now in range(100, 101 + round(RESUME_AFTER[1])):
        later.receive(only_answer, now)
        act_until_settled(later.act, now)
    assert later.pause is None


def test_a_greeting_that_another_node_has_sealed_is_refused() -> None:
    call = mirrored(act_until_settled(daemon(0.0, new_keys()).act, 1.0)[0])
    with pytest.raises(RemoteError):
        daemon(0.0).receive(call, 1.0)


def test_only_the_greetings_of_members_are_mirrored() -> None:
    (call,) = act_until_settled(daemon(0.0).act, 1.0)[0]
    assert isinstance(call, m.SendToKeyHolders)
    reflector, curve = daemon(0.0, new_keys()), os.urandom(32)
    for sender, receivers in ((None, []), (NodeKey(os.urandom(32)), [curve])):
        sent = reflector.receive(m.Received(MESH, m.Channel.TWINS, sender, curve, call.payload), 1.0)
        assert [each.curve for each in sent if isinstance(each, m.SendToKeyHolders)] == receivers


def test_a_daemon_that_returns_goes_beyond_all_counters_of_its_duplicate() -> None:
    earlier, later = daemon(0.0), daemon(100.0)
    earlier.set_reflectors(m.DuplicateCheckContacts(MESH, (REFLECTOR,), 0, 7))
    later.receive(answer(earlier, later, 100.0), 100.1)
    act_until_settled(later.act, 200.0)
    later.set_reflectors(m.DuplicateCheckContacts(MESH, (), 0, 0))
    assert act_until_settled(later.act, 201.0)[0] == [m.DuplicatePaused(MESH, 7 + COUNTER_SKIP)]
    assert act_until_settled(later.act, 202.0)[0] == []
