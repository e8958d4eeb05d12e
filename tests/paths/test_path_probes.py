"""Two members that use a relay find out whether they reach each other directly."""

from itertools import pairwise
from math import inf
from random import Random

from actors.wireguard_device.probing.path_probes import FIRST_INTERVAL, LONGEST_INTERVAL, PathProbes
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from tests.helpers.builders import secret

ONE, OTHER = secret("probes one"), secret("probes other")
HERE, THERE = Endpoint("192.0.2.1", 51820), Endpoint("2001:db8::2", 51820)
UNEXPECTED = Endpoint("198.51.100.7", 40000)


def is_member(key: bytes, source: Endpoint) -> bool:
    return key in (x25519_public(ONE), x25519_public(OTHER))


class Pair:
    """Two members that look for each other. Packets from the other one come `other_from` this endpoint."""

    def __init__(self, other_from: Endpoint = THERE, other_listens: bool = True) -> None:
        self.one, self.other = (PathProbes(own, Random(1).randbytes, is_member) for own in (ONE, OTHER))
        self.one.set_members({x25519_public(OTHER): (THERE,)}, 0.0)
        self.other.set_members({x25519_public(ONE): (HERE,)}, 0.0)
        self._other_from = other_from
        self._reached = {HERE: self.one, other_from: self.other} if other_listens else {HERE: self.one}

    def run(self, until: float) -> None:
        now = 0.0
        while now < until:
            packets = [(packet, HERE, endpoint) for packet, endpoint in self.one.take_due(now)]
            packets += [(packet, self._other_from, endpoint) for packet, endpoint in self.other.take_due(now)]
            for packet, source, endpoint in packets:
                answer = self._reached[endpoint].receive(packet, source) if endpoint in self._reached else None
                if answer is not None and source in self._reached:
                    assert self._reached[source].receive(answer, endpoint) is None
            now += FIRST_INTERVAL

    def found(self) -> list[Endpoint | None]:
        return [self.one.answered.get(x25519_public(OTHER)), self.other.answered.get(x25519_public(ONE))]


def test_both_ends_find_each_other() -> None:
    pair = Pair()
    pair.run(FIRST_INTERVAL)
    assert pair.found() == [THERE, HERE]
    assert pair.one.take_due(100.0) == []
    assert pair.one.next_at() == inf


def test_a_member_that_comes_from_an_unexpected_port_is_found_there() -> None:
    pair = Pair(UNEXPECTED)
    pair.run(2 * FIRST_INTERVAL)
    assert pair.found() == [UNEXPECTED, HERE]


def test_a_path_that_works_in_one_direction_only_is_not_found() -> None:
    pair = Pair(other_listens=False)
    pair.run(60.0)
    assert pair.found() == [None, None]


def test_strangers_get_no_answer_and_prove_nothing() -> None:
    pair = Pair()
    stranger = PathProbes(secret("stranger"), Random(2).randbytes, is_member)
    stranger.set_members({x25519_public(ONE): (HERE,)}, 0.0)
    ((unknown, _),), ((sent, _),) = stranger.take_due(0.0), pair.one.take_due(0.0)
    answer = pair.other.receive(sent, HERE)
    assert answer is not None
    late = PathProbes(ONE, Random(3).randbytes, is_member)
    late.set_members({x25519_public(OTHER): (THERE,)}, 0.0)
    for packet in (unknown, sent, sent[:-1], sent + b"x", b"", answer[:-1]):
        assert pair.one.receive(packet, UNEXPECTED) is None
    assert late.receive(answer, UNEXPECTED) is None, "an answer to something else"
    assert pair.one.answered == late.answered == {}


def test_a_member_with_an_impossible_key_is_left_out() -> None:
    probes = PathProbes(ONE, Random(1).randbytes, is_member)
    probes.set_members({bytes(32): (HERE,), x25519_public(OTHER): (THERE,)}, 0.0)
    assert [endpoint for _, endpoint in probes.take_due(0.0)] == [THERE]


def test_attempts_become_rarer_but_never_end() -> None:
    probes, now, times = PathProbes(ONE, Random(1).randbytes, is_member), 0.0, list[float]()
    probes.set_members({x25519_public(OTHER): (THERE,)}, now)
    while now < 3600.0:
        assert len(probes.take_due(now)) == 1
        times.append(now)
        now = probes.next_at()
    pauses = [round(after - before, 3) for before, after in pairwise(times)]
    assert pauses == sorted(pauses)
    assert (pauses[0], pauses[-1]) == (FIRST_INTERVAL, LONGEST_INTERVAL)
    assert len(times) < 120


def test_a_member_is_answered_by_a_node_that_does_not_probe_it() -> None:
    pair = Pair()
    pair.other.set_members({}, 0.0)
    ((packet, _),) = pair.one.take_due(0.0)
    assert x25519_public(ONE) not in packet
    assert pair.other.receive(packet[:-1] + bytes([packet[-1] ^ 1]), HERE) is None
    pair.one.receive(pair.other.receive(packet, HERE), THERE)
    assert (pair.one.answered, pair.other.answered) == ({x25519_public(OTHER): THERE}, {})


def test_probes_rest_once_for_longer_than_a_nat_keeps_a_stale_mapping() -> None:
    probes = Pair().one
    probes.suspect_stale_mapping(x25519_public(OTHER), 0.0)
    times = [now for now in range(1000) if probes.take_due(now)]
    (rest,) = [(before, after) for before, after in pairwise(times) if after - before > LONGEST_INTERVAL]
    assert rest[0] < 60
    assert rest[1] - rest[0] > 180
