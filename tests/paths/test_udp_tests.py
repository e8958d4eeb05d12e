"""A node finds out whether UDP works at all, and with which members it works again."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.wireguard_device.probing.udp_tests import (
    ANSWER_TIMEOUT,
    FIRST_RETRY,
    KEEPALIVE_DELAYS,
    MEMBERS_TESTED,
    NEW_INTERFACE_SECONDS,
    RETRY_INTERVAL,
    STABLE_AFTER,
    TEST_ALL_ENDPOINTS_AFTER,
    UdpTests,
)
from scenarios.runner.testbed import ResolvedAction
from scenarios.script.actions import PowerOff, Start
from scenarios.script.selectors import Everyone
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import INITIATION_BYTES, PeerStats, WgPeer
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.replacing import replace
from smeg.wire.wireguard import mac1, mac_key
from tests.helpers.builders import QUICK, WALL
from tests.paths.random_networks import started_stage
from tests.paths.sample_members import everybody
from tests.paths.udp_bench import OTHERS, OWN, Node

SILENT, ANOTHER = (everybody()[key].certified.wireguard for key in OTHERS[:2])
TIMES = st.floats(0.0, 100.0)
LISTENS, TEST_PORT = Endpoint("192.0.2.1", 51820), Endpoint("192.0.2.1", 40000)
ELSEWHERE, SOCKET = Endpoint("198.51.100.7", 9), Endpoint(LOCALHOST, 7)


def response(packet: bytes) -> bytes:
    """The response of WireGuard to a handshake initiation, with only the fields that show which initiation it
    answers."""
    return (b"\x02".ljust(8, b"\0") + packet[4:8]).ljust(92, b"\0")


# A node that has just started.


@QUICK
@given(TIMES, st.floats(0.0, NEW_INTERFACE_SECONDS / 2), st.lists(st.floats(0.0, NEW_INTERFACE_SECONDS / 3)))
def test_udp_is_blocked_soon_after_a_new_nodes_first_attempt(opened: float, first: float, more: list[float]) -> None:
    node = Node()
    node.udp.opened(opened)
    began = opened + first
    for after in [0.0, *sorted(more)]:
        node.udp.handshake_started(began + after)
    assert node.udp.next_poll() == began + TEST_ALL_ENDPOINTS_AFTER
    node.poll((), began + TEST_ALL_ENDPOINTS_AFTER)
    assert not node.is_blocked(began + 0.9 * ANSWER_TIMEOUT)
    assert node.is_blocked(began + ANSWER_TIMEOUT)


@QUICK
@given(st.floats(0.0, 0.9 * NEW_INTERFACE_SECONDS), TIMES)
def test_one_answer_shows_that_udp_works_on_a_new_node(answered: float, later: float) -> None:
    node = Node()
    node.udp.opened(0.0)
    node.udp.handshake_started(0.0)
    node.is_blocked(answered)
    node.udp.handshake_completed(answered)
    node.udp.handshake_started(answered)
    assert not node.is_blocked(answered + later)


@QUICK
@given(st.floats(NEW_INTERFACE_SECONDS, 1000.0), TIMES)
def test_udp_is_not_blocked_because_a_new_member_is_slow(came: float, later: float) -> None:
    node = Node()
    node.udp.opened(0.0)
    node.udp.handshake_started(came)
    assert not node.is_blocked(came + later)


# A tunnel that is suspected.

SLOW = RoundTrip(0.5, 0.0)


def test_udp_is_blocked_before_the_handshakes_of_a_slow_tunnel_have_failed() -> None:
    node = Node(SLOW)
    asked = node.poll((), 0.0, suspected=[SILENT])
    assert len(asked) == MEMBERS_TESTED
    assert OTHERS[0] not in asked
    assert not node.is_blocked(ANSWER_TIMEOUT)
    assert node.is_blocked(ANSWER_TIMEOUT + node.margin.least)


def test_a_fast_tunnel_causes_no_test_before_it_is_silent() -> None:
    assert Node().poll((), 0.0, suspected=[SILENT]) == {}


def test_a_suspicion_causes_one_test_and_the_silence_after_it_another() -> None:
    node = Node(SLOW)
    packet = next(iter(node.poll((), 0.0, suspected=[SILENT]).values()))
    node.udp.receive(response(packet), 0.5)
    assert node.poll((), 1.0, suspected=[SILENT]) == {}
    assert not node.is_blocked(4.0)
    assert node.poll([SILENT], 4.0), "the diagnosis of a closed port needs an answer from after the silence"


def test_a_refuted_suspicion_ends_its_test_and_the_next_one_starts_another() -> None:
    node = Node(SLOW)
    node.poll((), 0.0, suspected=[SILENT])
    node.poll((), 0.5)
    assert not node.is_blocked(5.0)
    assert node.poll((), 5.0, suspected=[SILENT])


def test_a_suspicion_of_the_only_peer_does_not_block_udp() -> None:
    node = Node(SLOW)
    node.view = replace(node.view, members=Members.of({key: everybody()[key] for key in (OWN, OTHERS[0])}))
    assert node.poll((), 0.0, suspected=[SILENT]) == {}
    assert not node.is_blocked(10.0)


# A tunnel that falls silent.


def test_udp_is_blocked_if_no_other_member_answers_in_time() -> None:
    node = Node()
    asked = node.poll([SILENT], 0.0)
    assert len(asked) == MEMBERS_TESTED
    assert OTHERS[0] not in asked
    assert not node.is_blocked(0.9 * ANSWER_TIMEOUT)
    assert node.is_blocked(ANSWER_TIMEOUT)


@QUICK
@given(st.integers(0, MEMBERS_TESTED - 1))
def test_one_answer_shows_that_udp_works(number: int) -> None:
    node = Node()
    key, packet = list(node.poll([SILENT], 0.0).items())[number]
    assert node.udp.receive(response(packet), 0.1) == key
    assert node.udp.receive(response(packet), 0.2) is None
    assert not node.is_blocked(10 * ANSWER_TIMEOUT)


def test_udp_works_again_when_the_tunnel_answers() -> None:
    node = Node()
    node.poll([SILENT], 0.0)
    assert node.is_blocked(ANSWER_TIMEOUT)
    assert node.poll((), 2.0) == {}
    assert not node.is_blocked(2.0)


def test_udp_is_still_blocked_while_tunnels_answer_only_by_tcp() -> None:
    node = Node()
    node.poll([SILENT], 0.0)
    assert node.is_blocked(ANSWER_TIMEOUT)
    node.udp.set_tcp_members(OTHERS[:1], ANSWER_TIMEOUT)
    node.poll((), ANSWER_TIMEOUT)
    assert node.is_blocked(ANSWER_TIMEOUT)


def test_others_are_asked_again_if_another_tunnel_has_fallen_silent_meanwhile() -> None:
    node = Node()
    packet = next(iter(node.poll([SILENT], 0.0).values()))
    assert node.poll([SILENT, ANOTHER], 0.1) == {}
    node.udp.receive(response(packet), 0.2)
    assert not node.is_blocked(ANSWER_TIMEOUT)
    assert node.poll([SILENT, ANOTHER], ANSWER_TIMEOUT)
    assert node.poll([SILENT, ANOTHER], 10.0) == {}, "there is no news"


def test_two_tests_within_a_second_have_different_timestamps() -> None:
    node = Node()
    node.udp = UdpTests(Secret(b"o" * 32), lambda size: b"e" * size, lambda: WALL, node.margin)
    first = node.poll([SILENT], 0.0)
    node.poll((), 0.1)
    second = node.poll([SILENT], 0.2)
    assert first.keys() == second.keys()
    assert all(first[key] != second[key] for key in first), "WireGuard would drop the second as a replay"


def test_udp_is_not_blocked_if_the_only_peer_answers_at_another_of_its_endpoints() -> None:
    node, server = Node(), everybody()[OTHERS[0]]
    server = replace(server, record=replace(server.record, wireguard=(LISTENS, ELSEWHERE)))
    node.view = replace(node.view, members=Members.of({OWN: everybody()[OWN], server.key: server}))
    (packet,) = node.poll([SILENT], 0.0).values()
    assert node.udp.receive(response(packet), 0.1) == server.key
    assert not node.is_blocked(ANSWER_TIMEOUT)


# Members whose packets go over TCP.


def times(node: Node, since: float, until: float) -> list[float]:
    """When the member whose packets go over TCP is asked."""
    polls = (since + number / 2 for number in range(int(2 * (until - since))))
    return [now for now in polls if OTHERS[0] in node.poll((), now)]


def test_a_member_is_asked_until_it_answers_and_less_often_if_udp_fails_again() -> None:
    node = Node()
    node.udp.set_tcp_members(OTHERS[:1], 0.0)
    assert times(node, 0.0, 20.0) == [FIRST_RETRY, FIRST_RETRY + RETRY_INTERVAL, FIRST_RETRY + 2 * RETRY_INTERVAL]
    (packet,) = node.poll((), 30.0).values()
    assert node.udp.receive(response(packet), 30.0) == OTHERS[0]
    assert node.udp.answering_by_udp == {OTHERS[0]}
    assert times(node, 31.0, 60.0) == []
    node.udp.set_tcp_members((), 60.0)
    assert node.udp.answering_by_udp == frozenset()
    node.udp.set_tcp_members(OTHERS[:1], 70.0)
    assert times(node, 70.0, 110.0) == [70.0 + 2 * RETRY_INTERVAL, 70.0 + 4 * RETRY_INTERVAL]


def test_a_member_whose_tunnel_has_worked_by_udp_for_a_while_is_soon_asked_again() -> None:
    node = Node()
    node.udp.set_tcp_members(OTHERS[:1], 0.0)
    (packet,) = node.poll((), FIRST_RETRY).values()
    node.udp.receive(response(packet), FIRST_RETRY)
    node.udp.set_tcp_members((), FIRST_RETRY + STABLE_AFTER)
    node.udp.set_tcp_members(OTHERS[:1], 100.0)
    assert times(node, 100.0, 110.0) == [100.0 + FIRST_RETRY, 100.0 + FIRST_RETRY + RETRY_INTERVAL]


def back_on_udp() -> Node:
    """A node whose tunnel has gone to TCP, and has returned to UDP at once."""
    node = Node()
    node.udp.set_tcp_members(OTHERS[:1], 0.0)
    (packet,) = node.poll((), FIRST_RETRY).values()
    node.udp.receive(response(packet), FIRST_RETRY)
    node.udp.set_tcp_members((), FIRST_RETRY)
    return node


def test_a_return_to_udp_that_has_lasted_is_no_failure_even_if_no_other_path_has_changed_since() -> None:
    node = back_on_udp()
    node.udp.set_tcp_members(OTHERS[:1], 100.0)
    assert times(node, 100.0, 105.0) == [100.0 + FIRST_RETRY]


@pytest.mark.parametrize("is_on_tcp", [False, True])
def test_at_a_new_address_udp_is_tested_soon_whatever_failed_before(is_on_tcp: bool) -> None:
    node = back_on_udp()
    node.udp.set_tcp_members(OTHERS[:1] if is_on_tcp else (), 10.0)
    node.udp.forget_failures(OTHERS[:1], 10.0)
    node.udp.set_tcp_members(OTHERS[:1], 10.0)
    assert times(node, 10.0, 20.0) == [10.0 + FIRST_RETRY, 10.0 + FIRST_RETRY + RETRY_INTERVAL]


def test_members_on_tcp_are_tested_in_an_order_that_does_not_depend_on_hashes() -> None:
    node = Node()
    members = sorted(node.view.members)
    node.udp.set_tcp_members(members, 0.0)
    assert list(node.poll((), FIRST_RETRY)) == members


# Packets from WireGuard's own port, which have to follow each test packet.


def follow_up(node: Node, now: float, planned: Endpoint | None, used: Endpoint) -> Endpoint | None:
    """Where WireGuard sends something to the first member."""
    peer = {SILENT: WgPeer(SILENT, (), planned)}
    return node.udp.take_follow_ups(node.view, peer, {SILENT: PeerStats(used, 1.0, 0, 0)}, now).get(SILENT)


def after_a_test(by_tcp: bool) -> Node:
    """A node that has just asked the first member."""
    node = Node()
    if by_tcp:
        node.udp.set_tcp_members(OTHERS[:1], -FIRST_RETRY)
    assert OTHERS[0] in node.poll([ANOTHER], 0.0)
    return node


def test_a_member_that_was_asked_gets_several_packets() -> None:
    node = after_a_test(by_tcp=False)
    assert node.udp.next_poll() == KEEPALIVE_DELAYS[0]
    polls = [number / 100 for number in range(200)]
    assert [now for now in polls if follow_up(node, now, LISTENS, LISTENS)] == list(KEEPALIVE_DELAYS)


def test_keepalives_go_to_its_wireguard_even_if_it_sends_test_packets_too() -> None:
    for by_tcp, planned, used, expected in (
        (False, LISTENS, TEST_PORT, LISTENS),
        (False, LISTENS, ELSEWHERE, ELSEWHERE),
        (False, LISTENS, SOCKET, SOCKET),
        (True, SOCKET, TEST_PORT, SOCKET),
        (False, None, ELSEWHERE, ELSEWHERE),
    ):
        assert follow_up(after_a_test(by_tcp), KEEPALIVE_DELAYS[0], planned, used) == expected


@QUICK
@given(st.integers(0, 3), st.integers(0, 10**6), st.integers(2, 10**6))
def test_a_member_that_only_asks_for_a_handshake_has_not_answered(asked: int, before: int, parts: int) -> None:
    assert not PeerStats(None, None, before + asked * INITIATION_BYTES, 0).has_answered(before)
    # Packets with data are multiples of 16 bytes.
    assert PeerStats(None, None, before + 16 * parts, 0).has_answered(before)


@pytest.mark.slow_variations
@pytest.mark.parametrize("source", ["the peer", "a stranger"])
def test_udp_is_not_blocked_if_answers_arrive_that_wireguard_refuses(source: str) -> None:
    """That happens after a boot, until the two ends have compared their preshared keys."""
    stage = started_stage({"open": 1, "home": 1}, seed=0)
    sender = Endpoint(stage.internet.sites["open-1"].addresses[0], 51820) if source == "the peer" else ELSEWHERE
    stage.do(ResolvedAction(PowerOff(Everyone()), ("home-1",)))
    stage.internet.blocked.add(frozenset(stage.hosts))
    stage.do(ResolvedAction(Start(Everyone()), ("home-1",)))
    for _ in range(30):
        stage.run(0.1)
        signed, own = response(bytes(8))[:-32], stage.tunnels.devices["home-1"][51820].key
        stage.tunnels.arrived["home-1", 51820].append((sender, signed + mac1(signed, mac_key(own)) + bytes(16)))
    assert (stage.path("home-1", "open-1") == "tcp") is (source == "a stranger")
