"""The simulated network by itself: which messages get from one station to another, when they arrive, and how verbs
change this."""

from collections.abc import Iterable

import pytest

from actors.runtime.virtual import VirtualRuntime
from scenarios.simulated.network import (
    HANDSHAKE_TRIPS,
    MAX_REORDER_FACTOR,
    MEDIAN_LATENCY,
    OVERHEAD,
    Network,
    State,
    Station,
)
from smeg.messages import Channel

MANY = 2000
"""Messages. This is enough that measured shares are close to the expected ones with every seed."""


class Inbox:
    """Everything that arrives at one station, with the times."""

    def __init__(self, line: Line, name: str) -> None:
        self.line = line
        self.payloads: list[bytes] = []
        self.at: list[float] = []
        self.resets: list[bytes] = []
        self.station: Station = line.network.station(name.encode(), name, f"address of {name}")
        line.network.listen(self.station, self)

    def arrive(self, curve: bytes, mesh: str, channel: Channel, payload: bytes) -> None:
        self.payloads.append(payload)
        self.at.append(self.line.runtime.time)

    def connection_reset(self, curve: bytes) -> None:
        self.resets.append(curve)


class Line:
    def __init__(self, *names: str, seed: int = 1, sigma: float = 0.5) -> None:
        self.runtime = VirtualRuntime(seed)
        self.network = Network(self.runtime, sigma=sigma)
        self.ends = [Inbox(self, name) for name in names]

    def send(self, source: Inbox, target: Inbox, *payloads: bytes) -> None:
        for payload in payloads:
            self.network.send(source.station, target.station, "mesh", Channel.HEARTBEAT, payload)

    def acquaint(self) -> None:
        """Let every two stations have talked before, so that they need no handshake."""
        for one in self.ends:
            one.station.connections.update((other.station.curve, other.station.starts) for other in self.ends)

    def run(self, seconds: float = 60.0) -> None:
        self.runtime.run(self.runtime.time + seconds)

    def arrives(self, source: Inbox, target: Inbox) -> bool:
        """Whether a message from `source` reaches `target` now."""
        before = len(target.payloads)
        self.send(source, target, b"?")
        self.run()
        return len(target.payloads) > before

    def reach(self) -> set[tuple[str, str]]:
        """The pairs of stations, by name, of which the first can send to the second."""
        pairs = [(one, other) for one in self.ends for other in self.ends if one is not other]
        return {(one.station.name, other.station.name) for one, other in pairs if self.arrives(one, other)}


def curves(*ends: Inbox) -> Iterable[bytes]:
    return [end.station.curve for end in ends]


def test_one_way_takes_a_lognormal_time_and_only_datagrams_overtake_each_other() -> None:
    line = Line("a", "b")
    a, b = line.ends
    line.acquaint()
    payloads = [str(number).encode() for number in range(MANY)]
    line.send(b, a, *payloads)
    b.station.on_datagram = lambda datagram, source: b.arrive(source.curve, "", Channel.HEARTBEAT, datagram)
    for payload in payloads:
        line.network.send_datagram(a.station, b.station, payload)
    line.run()
    assert a.payloads == payloads
    assert sorted(b.payloads) == sorted(payloads)
    assert b.payloads != payloads
    assert b.at[MANY // 2] == pytest.approx(MEDIAN_LATENCY, rel=0.1)
    assert b.at[int(MANY * 0.84)] == pytest.approx(MEDIAN_LATENCY * 1.65, rel=0.15), "a deviation of half in the log"


def test_sent_bytes_include_the_overhead_of_each_message() -> None:
    line = Line("a", "b")
    a, b = line.ends
    line.network.loss = 1.0
    line.send(a, b, bytes(100), bytes(20))
    assert (a.station.messages, a.station.volume) == (2, 120 + 2 * OVERHEAD)
    assert line.network.messages == 2


def test_the_first_message_to_somebody_waits_for_the_handshake_in_either_direction() -> None:
    line = Line("a", "b", sigma=1e-9)
    a, b = line.ends
    line.send(a, b, b"first")
    line.run()
    line.send(a, b, b"second")
    line.send(b, a, b"back")
    start = line.runtime.time
    line.run()
    assert b.at[0] == pytest.approx((1 + HANDSHAKE_TRIPS) * MEDIAN_LATENCY)
    assert b.at[1] - start == pytest.approx(MEDIAN_LATENCY)
    assert a.at[0] - start == pytest.approx(MEDIAN_LATENCY), "the other way on the same connection"


def test_messages_from_both_ends_wait_until_the_connection_is_made() -> None:
    line = Line("a", "b", sigma=0.0)
    a, b = line.ends
    line.send(a, b, b"first", b"second")
    line.send(b, a, b"back")
    line.run()
    assert [*a.at, *b.at] == pytest.approx([(1 + HANDSHAKE_TRIPS) * MEDIAN_LATENCY] * 3)


def test_through_a_cut_of_one_way_only_connections_that_stand_carry_something() -> None:
    line = Line("a", "b", "c")
    a, b, c = line.ends
    line.send(a, b, b"hello")
    line.run()
    line.network.blocked |= {("b", "a"), ("c", "a")}
    assert line.arrives(a, b)
    assert not line.arrives(a, c)
    line.network.heal()
    assert line.arrives(a, c)


@pytest.mark.parametrize("share", [0.05, 0.3])
def test_about_the_share_of_messages_is_lost_or_doubled(share: float) -> None:
    for lost, doubled in ((share, 0.0), (0.0, share)):
        line = Line("a", "b")
        a, b = line.ends
        line.acquaint()
        line.network.loss, line.network.duplicate = lost, doubled
        line.send(a, b, *(str(number).encode() for number in range(MANY)))
        line.run()
        assert len(b.payloads) / MANY == pytest.approx(1 + doubled - lost, abs=0.03)
        assert len(set(b.payloads)) / MANY == pytest.approx(1 - lost, abs=0.03)


def test_stragglers_take_many_times_as_long() -> None:
    line = Line("a", "b", sigma=1e-9)
    a, b = line.ends
    line.acquaint()
    line.network.reordered = 0.2
    line.send(a, b, *(str(number).encode() for number in range(MANY)))
    line.run()
    late = [at for at in b.at if at > 1.01 * MEDIAN_LATENCY]
    assert len(b.payloads) == MANY
    assert len(late) / MANY == pytest.approx(0.2, abs=0.03)
    assert 0.9 * MAX_REORDER_FACTOR * MEDIAN_LATENCY < max(late) <= (1 + MAX_REORDER_FACTOR) * MEDIAN_LATENCY


# Partitions.


def test_a_partition_lets_nothing_pass_between_its_groups_nor_to_those_in_none_until_it_heals() -> None:
    line = Line("a", "b", "c", "d")
    a, b, c, _ = line.ends
    everything = line.reach()
    assert len(everything) == 12
    line.network.partition(curves(a, b), curves(c))
    assert line.reach() == {("a", "b"), ("b", "a")}
    line.network.heal()
    assert line.reach() == everything


def test_a_pair_can_be_blocked_one_way() -> None:
    line = Line("a", "b")
    line.acquaint()
    line.network.blocked.add(("a", "b"))
    assert line.reach() == {("b", "a")}
    line.network.heal()
    assert len(line.reach()) == 2


# Hosts.


def test_a_daemon_that_is_gone_resets_watched_connections_and_refuses_others() -> None:
    line = Line("a", "b", "c")
    a, b, c = line.ends
    for end in (a, c):
        b.station.watchers[end.station.name] = end
    line.network.partition(curves(a, b), curves(c))
    line.network.refuse(b.station)
    assert a.resets == [], "the news is on its way like everything"
    line.run()
    assert (a.resets, c.resets) == ([b.station.curve], []), "who is cut off hears of nothing"
    line.network.heal()
    assert b.station.state is State.REFUSING
    assert not line.arrives(a, b)
    line.network.listen(b.station, b)
    assert line.arrives(a, b)


def test_a_host_that_is_off_says_nothing() -> None:
    line = Line("a", "b")
    a, b = line.ends
    b.station.watchers["a"] = a
    line.network.power_off(b.station)
    line.run()
    assert a.resets == []
    assert b.station.state is State.OFF
    assert not line.arrives(a, b)


def test_messages_in_flight_to_a_daemon_that_ends_are_lost() -> None:
    for end in (Network.refuse, Network.power_off):
        line = Line("a", "b")
        a, b = line.ends
        line.send(a, b, b"on its way")
        end(line.network, b.station)
        line.run()
        assert b.payloads == []
        line.network.listen(b.station, b)
        assert line.arrives(a, b)


def test_after_a_restart_there_is_a_handshake_again() -> None:
    line = Line("a", "b", sigma=1e-9)
    a, b = line.ends
    line.acquaint()
    line.network.refuse(b.station)
    line.network.listen(b.station, b)
    for sender, receiver in ((a, b), (b, a)):
        line.network.listen(b.station, b)
        start = line.runtime.time
        line.send(sender, receiver, b"hello again")
        line.run()
        assert receiver.at[-1] - start == pytest.approx((1 + HANDSHAKE_TRIPS) * MEDIAN_LATENCY)


def test_equal_seeds_draw_equal_fates() -> None:
    def fate(seed: int) -> list[tuple[bytes, float]]:
        line = Line("a", "b", seed=seed)
        a, b = line.ends
        line.network.loss, line.network.duplicate, line.network.reordered = 0.1, 0.1, 0.1
        line.send(a, b, *(str(number).encode() for number in range(50)))
        line.run()
        return list(zip(b.payloads, b.at, strict=True))

    assert fate(1) == fate(1)
    assert fate(1) != fate(2)
