"""Isolation: a node that hears nothing from half of the members it watches assumes that it is cut off, and looks for
others."""

from random import Random

import pytest

from actors.heartbeat.isolation import EAGER_PINGS, EAGER_ROUNDS, LATER_PINGS, MAX_CONTACTS, Isolation
from smeg.documents.keys import NodeKey
from smeg.util.schedule import Schedule
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import (
    EVERYBODY,
    FAST,
    FIRST,
    HB,
    LAST,
    SECOND,
    THIRD,
    Bench,
    OneCore,
    members,
    refresh,
)
from tests.helpers.variations import long_cases

KEYS = tuple(NodeKey(number.to_bytes(2, "big") * 16) for number in range(500))


def isolated() -> Isolation:
    made = Isolation(Random(1))
    made.update(0.5, 100.0)
    return made


def test_a_node_is_isolated_while_half_of_its_watched_members_are_silent() -> None:
    isolation = Isolation(Random(1))
    isolation.update(0.49, 100.0)
    assert not isolation.is_active
    assert isolation.take_due_pings(KEYS, Schedule(1e9)) == []
    isolation.update(0.5, 101.0)
    assert isolation.is_active
    isolation.update(0.49, 102.0)
    assert not isolation.is_active


def test_an_isolated_node_pings_64_peers_a_second_and_later_only_a_few() -> None:
    isolation = isolated()
    rounds = [isolation.take_due_pings(KEYS, Schedule(100.0 + second)) for second in range(EAGER_ROUNDS + 5)]
    assert EAGER_PINGS == 64
    assert [len(set(keys)) for keys in rounds] == [EAGER_PINGS] * EAGER_ROUNDS + [LATER_PINGS] * 5
    assert len({key for keys in rounds for key in keys}) > 400
    assert isolation.take_due_pings(KEYS, Schedule(100.0 + EAGER_ROUNDS + 4.5)) == [], "once a second"


def test_an_isolated_client_pings_other_peers_ever_more_seldom() -> None:
    isolation = isolated()
    pinged_at = [
        second for second in range(30) if isolation.take_due_pings(KEYS, Schedule(100.0 + second), is_client=True)
    ]
    assert pinged_at == [0, 1, 2, 3, 4, 6, 8, 11, 15, 20, 25]


def test_pinging_stops_at_twelve_contacts_and_further_contacts_are_limited() -> None:
    isolation = isolated()
    for key in KEYS[:11]:
        isolation.add_contact(key)
    assert isolation.take_due_pings(KEYS, Schedule(100.0)) != []
    isolation.add_contact(KEYS[11])
    assert isolation.take_due_pings(KEYS, Schedule(102.0)) == []
    for key in KEYS:
        isolation.add_contact(key)
    assert len(isolation.contacts) == MAX_CONTACTS


def search_for_contacts(size: int) -> tuple[int, int]:
    """So many of five hundred members are cut off, and look for each other for half a minute. Returns the number of
    pings that this takes, and the number of groups that have no contact with each other afterwards."""
    side = KEYS[:size]
    isolations = {key: Isolation(Random(number)) for number, key in enumerate(side)}
    pinged = 0
    for isolation in isolations.values():
        isolation.update(1.0, 100.0)
    for second in range(EAGER_ROUNDS):
        for key, isolation in isolations.items():
            keys = isolation.take_due_pings(KEYS, Schedule(100.0 + second))
            pinged += len(keys)
            for other in isolations.keys() & {*keys} - {key}:
                isolations[other].add_contact(key)
                isolation.add_contact(other)
    parts = {key: {key, *isolation.contacts} for key, isolation in isolations.items()}
    for _ in side:
        parts = {key: set().union(*(parts[other] for other in part)) for key, part in parts.items()}
    return pinged, len({frozenset(part) for part in parts.values()})


def test_a_small_side_becomes_connected_and_a_large_one_soon_stops_pinging() -> None:
    assert search_for_contacts(8) == (8 * EAGER_PINGS * EAGER_ROUNDS, 1)
    pings, groups = search_for_contacts(40)
    assert groups == 1
    assert pings < 40 * EAGER_PINGS * 3


def test_a_node_that_is_not_isolated_takes_no_contacts() -> None:
    isolation = Isolation(Random(1))
    isolation.add_contact(KEYS[0])
    assert isolation.contacts == []


def contacts_after(seconds: float) -> list[NodeKey]:
    """The contacts of a node that has not felt cut off for so many seconds."""
    isolation = isolated()
    isolation.add_contact(KEYS[0])
    isolation.update(0.0, 110.0)
    isolation.update(0.0, 110.0 + seconds)
    return isolation.contacts


def test_contacts_are_kept_for_half_a_minute_after_the_isolation() -> None:
    assert contacts_after(29.9) == [KEYS[0]]
    assert contacts_after(30.1) == []


def test_a_former_member_is_no_contact() -> None:
    isolation = isolated()
    isolation.add_contact(KEYS[0])
    isolation.forget(KEYS[0])
    assert isolation.contacts == []


def receive_beats(node: OneCore, seconds: float, *senders: NodeKey) -> None:
    for _ in range(int(seconds / 0.5)):
        for sender in senders:
            node.receive(
                HeartbeatMessage(node.core._roll_call.epoch, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), sender
            )
        node.pass_time(0.5)


def test_a_ping_is_answered() -> None:
    node = OneCore(SECOND, detection=FAST)
    node.receive(pack(PayloadKind.PING, []), LAST)
    assert node.sent() == [(LAST, pack(PayloadKind.PONG, []))]


def suspected_before_isolation() -> int:
    """The number of members that a node suspects after it suddenly hears nobody, and before it looks for others."""
    known = members(30)
    node = OneCore(list(known)[4], known, detection=FAST)
    receive_beats(node, 1.0, *known)
    accused = set[bytes]()
    while not node.core._isolation.is_active:
        node.pass_time(0.1)
        accused |= {payload for _, payload in node.sent(PayloadKind.SUSPECT)}
    return len(accused)


def test_a_node_that_hears_nobody_looks_for_contacts_before_it_suspects_anybody() -> None:
    assert suspected_before_isolation() == 0


def test_an_isolated_peer_starts_an_epoch_a_little_after_the_interval() -> None:
    """The leader may be on the other side of a partition. The members on this side need answers to find out which of
    them are alive."""
    node = OneCore(THIRD, detection=FAST)
    receive_beats(node, 1.0, *EVERYBODY)
    node.receive(refresh(1, {1: EVERYBODY}))
    node.pass_time(1.1 * HB - 0.1)
    assert node.epochs == [1]
    node.pass_time(0.2 * HB + 0.1)
    assert node.epochs == [1, 2]
    assert node.leader == FIRST, "it is not given up"


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "size", "small"), [(0, 10, 2), *long_cases((1, 24, 4))])
def test_the_smaller_side_of_a_partition_sees_it_and_keeps_together(seed: int, size: int, small: int) -> None:
    known = members(size)
    bench = Bench(known, FAST, seed=seed)
    bench.run(22.0)
    side = set(bench.random.sample(list(known), small))
    bench.partition(side)
    others = frozenset(known) - side
    assert bench.run(22.0, lambda: all(bench.silent(key) == others for key in side))
    within = [(one, other) for one, other in bench.thought_dead if (one in side) == (other in side)]
    assert within == [], "nobody thinks a member of its own side dead"
    bench.heal()
    assert bench.run(5.0, bench.agree)
