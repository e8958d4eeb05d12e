"""A node finds out whether UDP works at all, and with which members it works again."""

from __future__ import annotations

from collections.abc import Iterable

from hypothesis import given
from hypothesis import strategies as st

from smeg.device.desired_state import View
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, Secret
from smeg.messages.paths import LOCALHOST
from smeg.model.device import INITIATION_BYTES, PeerStats, WgPeer
from smeg.model.slack import Slack
from smeg.tunnels.udp_tests import (
    ANSWER_TIMEOUT,
    ASK_ALL_ENDPOINTS_AFTER,
    FIRST_RETRY,
    MEMBERS_ASKED,
    NEW_FOR,
    REMINDERS,
    RETRY_INTERVAL,
    STABLE_AFTER,
    UdpTests,
)
from tests.builders import QUICK, WALL
from tests.device.test_relays import MESH, NOBODY, everybody, peers

OWN, *OTHERS = peers()
SILENT, ANOTHER = (everybody()[key].certified.wireguard for key in OTHERS[:2])
TIMES = st.floats(0.0, 100.0)
LISTENS, ASKS = Endpoint("192.0.2.1", 51820), Endpoint("192.0.2.1", 40000)
ELSEWHERE, SOCKET = Endpoint("198.51.100.7", 9), Endpoint(LOCALHOST, 7)


def response(packet: bytes) -> bytes:
    """The response of WireGuard to a handshake initiation, with only the fields that show which initiation it
    answers."""
    return (b"\x02".ljust(8, b"\0") + packet[4:8]).ljust(92, b"\0")


class Asking:
    """The tests of one node. All peers are on its interface."""

    def __init__(self) -> None:
        drawn = iter(range(1, 1000))
        self.view = View(MESH.id, OWN, everybody(), NOBODY, (), 51820, 1420, 25)
        self.udp = UdpTests(Secret(b"o" * 32), lambda size: next(drawn).to_bytes(size, "big"), lambda: WALL, Slack())

    def ask(self, silent: Iterable[bytes], now: float) -> dict[NodeKey, bytes]:
        seen = {everybody()[key].certified.wireguard: PeerStats(None, 200.0, 0, 0) for key in OTHERS}
        return self.udp.ask(self.view, {*silent}, seen, now)

    def is_alone(self, now: float) -> bool:
        self.udp.update(now)
        return self.udp.udp_blocked


# A node that has just started.


@QUICK
@given(TIMES, st.floats(0.0, NEW_FOR / 2), st.lists(st.floats(0.0, NEW_FOR / 3)))
def test_a_new_node_is_alone_soon_after_its_first_attempt(opened: float, first: float, more: list[float]) -> None:
    asking = Asking()
    asking.udp.opened(opened)
    began = opened + first
    for after in [0.0, *sorted(more)]:
        asking.udp.handshake_started(began + after)
    assert asking.udp.next_poll() == began + ASK_ALL_ENDPOINTS_AFTER
    asking.ask((), began + ASK_ALL_ENDPOINTS_AFTER)
    assert not asking.is_alone(began + 0.9 * ANSWER_TIMEOUT)
    assert asking.is_alone(began + ANSWER_TIMEOUT)


@QUICK
@given(st.floats(0.0, 0.9 * NEW_FOR), TIMES)
def test_one_answer_shows_that_a_new_node_is_not_alone(answered: float, later: float) -> None:
    asking = Asking()
    asking.udp.opened(0.0)
    asking.udp.handshake_started(0.0)
    asking.is_alone(answered)
    asking.udp.handshake_completed(answered)
    asking.udp.handshake_started(answered)
    assert not asking.is_alone(answered + later)


@QUICK
@given(st.floats(NEW_FOR, 1000.0), TIMES)
def test_an_older_node_is_not_alone_because_a_new_one_is_slow(came: float, later: float) -> None:
    asking = Asking()
    asking.udp.opened(0.0)
    asking.udp.handshake_started(came)
    assert not asking.is_alone(came + later)


# A tunnel that falls silent.


def test_a_node_is_alone_if_no_other_member_answers_in_time() -> None:
    asking = Asking()
    asked = asking.ask([SILENT], 0.0)
    assert len(asked) == MEMBERS_ASKED
    assert OTHERS[0] not in asked
    assert not asking.is_alone(0.9 * ANSWER_TIMEOUT)
    assert asking.is_alone(ANSWER_TIMEOUT)


@QUICK
@given(st.integers(0, MEMBERS_ASKED - 1))
def test_one_answer_shows_that_a_node_is_not_alone(number: int) -> None:
    asking = Asking()
    key, packet = list(asking.ask([SILENT], 0.0).items())[number]
    assert asking.udp.receive(response(packet), 0.1) == key
    assert asking.udp.receive(response(packet), 0.2) is None
    assert not asking.is_alone(10 * ANSWER_TIMEOUT)


def test_a_node_is_not_alone_any_more_when_its_tunnel_answers() -> None:
    asking = Asking()
    asking.ask([SILENT], 0.0)
    assert asking.is_alone(ANSWER_TIMEOUT)
    assert asking.ask((), 2.0) == {}
    assert not asking.is_alone(2.0)


def test_a_node_is_still_alone_while_tunnels_answer_only_by_tcp() -> None:
    asking = Asking()
    asking.ask([SILENT], 0.0)
    assert asking.is_alone(ANSWER_TIMEOUT)
    asking.udp.set_tcp_members(OTHERS[:1], ANSWER_TIMEOUT)
    asking.ask((), ANSWER_TIMEOUT)
    assert asking.is_alone(ANSWER_TIMEOUT)


def test_others_are_asked_again_if_another_tunnel_has_fallen_silent_meanwhile() -> None:
    asking = Asking()
    packet = next(iter(asking.ask([SILENT], 0.0).values()))
    assert asking.ask([SILENT, ANOTHER], 0.1) == {}
    asking.udp.receive(response(packet), 0.2)
    assert not asking.is_alone(ANSWER_TIMEOUT)
    assert asking.ask([SILENT, ANOTHER], ANSWER_TIMEOUT)
    assert asking.ask([SILENT, ANOTHER], 10.0) == {}, "there is no news"


# Members whose packets take the gossip connection.


def times(asking: Asking, since: float, until: float) -> list[float]:
    """When the member whose packets take the gossip connection is asked."""
    looks = (since + number / 2 for number in range(int(2 * (until - since))))
    return [now for now in looks if OTHERS[0] in asking.ask((), now)]


def test_a_member_is_asked_until_it_answers_and_less_often_if_udp_fails_again() -> None:
    asking = Asking()
    asking.udp.set_tcp_members(OTHERS[:1], 0.0)
    assert times(asking, 0.0, 20.0) == [FIRST_RETRY, FIRST_RETRY + RETRY_INTERVAL, FIRST_RETRY + 2 * RETRY_INTERVAL]
    (packet,) = asking.ask((), 30.0).values()
    assert asking.udp.receive(response(packet), 30.0) == OTHERS[0]
    assert asking.udp.answering_by_udp == {OTHERS[0]}
    assert times(asking, 31.0, 60.0) == []
    asking.udp.set_tcp_members((), 60.0)
    assert asking.udp.answering_by_udp == frozenset()
    asking.udp.set_tcp_members(OTHERS[:1], 70.0)
    assert times(asking, 70.0, 110.0) == [70.0 + 2 * RETRY_INTERVAL, 70.0 + 4 * RETRY_INTERVAL]


def test_a_member_whose_tunnel_has_worked_by_udp_for_a_while_is_soon_asked_again() -> None:
    asking = Asking()
    asking.udp.set_tcp_members(OTHERS[:1], 0.0)
    (packet,) = asking.ask((), FIRST_RETRY).values()
    asking.udp.receive(response(packet), FIRST_RETRY)
    asking.udp.set_tcp_members((), FIRST_RETRY + STABLE_AFTER)
    asking.udp.set_tcp_members(OTHERS[:1], 100.0)
    assert times(asking, 100.0, 110.0) == [100.0 + FIRST_RETRY, 100.0 + FIRST_RETRY + RETRY_INTERVAL]


# Packets from WireGuard's own port, which have to follow each question.


def reminded(asking: Asking, now: float, planned: Endpoint | None, seen: Endpoint) -> Endpoint | None:
    """Where WireGuard sends something to the first member."""
    peer = {SILENT: WgPeer(SILENT, (), planned)}
    return asking.udp.reminders(asking.view, peer, {SILENT: PeerStats(seen, 1.0, 0, 0)}, now).get(SILENT)


def asked_at_once(by_tcp: bool) -> Asking:
    """A node that has just asked the first member."""
    asking = Asking()
    if by_tcp:
        asking.udp.set_tcp_members(OTHERS[:1], -FIRST_RETRY)
    assert OTHERS[0] in asking.ask([ANOTHER], 0.0)
    return asking


def test_a_member_that_was_asked_gets_several_packets() -> None:
    asking = asked_at_once(by_tcp=False)
    assert asking.udp.next_poll() == REMINDERS[0]
    looks = [number / 100 for number in range(200)]
    assert [now for now in looks if reminded(asking, now, LISTENS, LISTENS)] == list(REMINDERS)


def test_they_go_to_where_its_wireguard_listens_even_if_it_asks_too() -> None:
    for by_tcp, planned, seen, expected in (
        (False, LISTENS, ASKS, LISTENS),
        (False, LISTENS, ELSEWHERE, ELSEWHERE),
        (False, LISTENS, SOCKET, SOCKET),
        (True, SOCKET, ASKS, SOCKET),
        (False, None, ELSEWHERE, ELSEWHERE),
    ):
        assert reminded(asked_at_once(by_tcp), REMINDERS[0], planned, seen) == expected


@QUICK
@given(st.integers(0, 3), st.integers(0, 10**6), st.integers(2, 10**6))
def test_a_member_that_only_asks_for_a_handshake_has_not_answered(asked: int, before: int, parts: int) -> None:
    assert not PeerStats(None, None, before + asked * INITIATION_BYTES, 0).has_answered(before)
    # Packets with data are multiples of 16 bytes.
    assert PeerStats(None, None, before + 16 * parts, 0).has_answered(before)
