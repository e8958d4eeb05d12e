"""The relay beside an interface follows its port, and the endpoints of its peers."""

import pytest

from actors.relay.core import OFFLOAD_PAUSE_FACTOR
from actors.relay.endpoints import REFRESH_FOR_UNKNOWN_SOURCE
from actors.relay.table import MAX_HELD, OFFLOAD_PACKETS, RENEWAL_OFFLOAD_AFTER, RESPONSE_TIMEOUT, TRANSFER_PACKETS
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from smeg.model.membership.members import Members
from smeg.model.tunnels.flow import MOVE_GRACE, Flow
from smeg.model.tunnels.port import OffloadResult
from smeg.util.replacing import replace
from tests.helpers.builders import MadeMesh, NodeStore
from tests.relay.packets import (
    ALICE,
    BOB,
    CAROL,
    KEYS,
    ONE,
    RELAY,
    SECOND,
    STRANGER,
    TWO,
    A,
    B,
    C,
    answer,
    data,
    initiate,
)
from tests.relay.port_bench import MESH, Bench, Port, shared_port

MOVED = Endpoint("198.51.100.9", 1024)


def test_a_session_goes_on_when_a_nat_changes_the_port_of_one_end() -> None:
    bench = Bench()
    bench.passed(1.0, (B, data(ONE)))
    assert bench.port.flows == {Flow(B, ONE, A), Flow(A, TWO, B)}
    bench.endpoints[KEYS[ALICE]] = MOVED
    assert bench.passed(1.0 + REFRESH_FOR_UNKNOWN_SOURCE, (MOVED, data(TWO))) == [B]
    assert bench.passed(1.0 + REFRESH_FOR_UNKNOWN_SOURCE, (B, data(ONE))) == [MOVED]
    assert bench.port.flows == {Flow(B, ONE, MOVED), Flow(MOVED, TWO, B)}


@pytest.mark.parametrize(("packet", "to"), [((C, initiate(BOB, 9, CAROL)), B), ((A, initiate(CAROL, 9)), C)])
def test_a_packet_with_an_unknown_end_waits_for_the_endpoints_and_holds_up_no_other(packet, to) -> None:
    bench = Bench()
    bench.is_device_blocked = True
    assert bench.passed(10.0, packet, (A, initiate(BOB, 5))) == [B]
    assert bench.passed(10.0, (B, answer(6, 5))) == [A]
    bench.read_endpoints(11.0, began=9.0)
    bench.endpoints[KEYS[CAROL]], bench.is_device_blocked = C, False
    assert bench.passed(12.0) == [to]
    assert bench.passed(14.0) == []


@pytest.mark.parametrize("is_relayed", [False, True], ids=["new port", "new relay"])
def test_an_initiation_follows_a_receiver_that_has_moved(is_relayed: bool) -> None:
    bench = Bench()
    bench.endpoints[KEYS[BOB]] = MOVED
    if is_relayed:
        bench.endpoints[KEYS[SECOND]], bench.relayed = MOVED, {KEYS[BOB]}
    assert bench.passed(10.0, (A, initiate(BOB, 5))) == [B, MOVED]
    bench.read_endpoints(10.1)
    assert len(bench.port.sent) == 2
    assert bench.passed(10.2, (MOVED, answer(6, 5))) == [A]


def test_a_stranger_causes_one_read_and_a_handshake_for_this_host_none() -> None:
    bench = Bench()
    bench.passed(1.0, (STRANGER, initiate(RELAY)))
    assert bench.reads == 1
    bench.passed(2.0, *[(STRANGER, initiate(BOB))] * 10)
    assert (bench.passed(3.0), bench.reads) == ([], 2)


@pytest.mark.parametrize(("waited", "forwarded"), [(1.0, MAX_HELD), (RESPONSE_TIMEOUT, 0)])
def test_held_packets_are_limited_in_number_and_age(waited: float, forwarded: int) -> None:
    bench = Bench()
    bench.endpoints[KEYS[ALICE]], bench.is_device_blocked = MOVED, True
    bench.passed(1.0, *[(MOVED, data(TWO))] * (2 * MAX_HELD))
    bench.is_device_blocked = False
    assert bench.passed(1.0 + waited) == [B] * forwarded


def only_member(wireguard: bytes) -> Members:
    mesh = MadeMesh("home")
    node, store = mesh.founder(), NodeStore(mesh.id)
    store.take([*node.certificates, node.record(1, OwnRecord(node.label, (), (A,))).raw])
    member = store.members[node.key]
    return Members.of({node.key: replace(member, certified=replace(member.certified, wireguard=wireguard))})


def test_an_eviction_ends_relaying_while_the_interface_still_has_the_member() -> None:
    bench = Bench()
    bench.endpoints[KEYS[CAROL]], bench.relayed = A, {KEYS[CAROL]}  # Alice is also a relay.
    for members in (only_member(KEYS[ALICE]), Members()):
        bench.relay.handle(m.MembersChanged(MESH, members), 1.0)
    assert bench.port.flows == set()
    for now in (2.0, 4.0):
        assert bench.passed(now, (A, data(TWO)), (B, data(ONE)), (A, initiate(BOB, 5)), (B, initiate(ALICE, 7))) == []
    bench.relay.handle(m.MembersChanged(MESH, only_member(KEYS[ALICE])), 5.0)
    assert bench.passed(6.0, (A, initiate(BOB, 5))) == [B]


def test_packets_are_passed_on_while_the_ends_move_to_a_direct_path_and_then_no_more() -> None:
    bench = Bench()
    both_ways = (A, data(TWO)), (B, data(ONE))
    bench.relay.end_sessions(KEYS[ALICE], KEYS[BOB], 1.0)
    assert bench.passed(1.0, *both_ways) == bench.passed(0.9 + MOVE_GRACE, *both_ways) == [B, A]
    assert bench.port.flows
    bench.passed(1.0 + MOVE_GRACE)
    assert not bench.port.flows
    assert not bench.port.sessions
    assert bench.passed(1.0 + MOVE_GRACE, *both_ways) == []


def test_a_pair_that_soon_moves_to_a_direct_path_never_changes_the_kernel(monkeypatch) -> None:
    bench, changes = Bench(OFFLOAD_PACKETS - 1), []
    monkeypatch.setattr(bench.port, "offload", changes.append)
    bench.relay.end_sessions(KEYS[ALICE], KEYS[BOB], 1.0)
    for now in range(1, 30):
        bench.passed(now)
    assert changes == []


def test_a_session_is_offloaded_by_its_packets_and_its_renewal_at_once() -> None:
    bench = Bench(OFFLOAD_PACKETS - 1)
    bench.passed(100.0)
    assert bench.port.flows == set()
    bench.passed(100.0, (A, data(TWO)))
    assert {flow.session for flow in bench.port.flows} == {ONE, TWO}
    bench.passed(120.0, (A, initiate(BOB, 5)), (B, answer(6, 5)))
    bench.passed(120.0 + RENEWAL_OFFLOAD_AFTER)
    assert {flow.session for flow in bench.port.flows} == {ONE, TWO, 5, 6}


def test_only_handshakes_for_the_relay_itself_ask_for_a_poll_of_wireguard() -> None:
    bench = Bench()
    for packet, is_news in (
        (answer(6, 5), False),
        (initiate(BOB), False),
        (initiate(RELAY), True),
        (answer(6, 5, RELAY), True),
    ):
        bench.port.arriving = [(A, packet)]
        assert shared_port(bench.port).receive() == is_news


def test_ends_that_return_to_the_relay_just_after_their_move_keep_their_new_session() -> None:
    bench = Bench()
    bench.relay.end_sessions(KEYS[ALICE], KEYS[BOB], 1.0)
    assert bench.passed(1.5, (A, initiate(BOB, 5)), (B, answer(6, 5))) == [B, A]
    bench.passed(1.0 + MOVE_GRACE)
    assert bench.port.sessions == {5, 6}


def test_a_port_that_is_opened_again_receives_the_sessions_of_the_former_one() -> None:
    bench = Bench()
    bench.port = Port()
    bench.open_port()
    assert bench.port.sessions == {ONE, TWO}
    assert bench.passed(1.0, (A, data(TWO))) == [B]


def test_a_daemon_that_is_started_again_goes_on_with_the_sessions_that_the_kernel_has() -> None:
    bench = Bench(packets=1)
    bench.relay.close()
    flows = set(bench.port.flows)
    bench.start_daemon()
    assert flows == bench.port.flows != set()
    assert bench.passed(2.0, (A, data(TWO)), (B, data(ONE))) == [B, A]


def test_the_kernel_learns_the_packet_size_of_a_transfer_at_once() -> None:
    bench = Bench()
    large, small = (A, data(TWO).ljust(1452)), (A, data(TWO))
    bench.passed(1.0, *[large, small] * (TRANSFER_PACKETS - 1))
    assert bench.port.flows == {Flow(B, ONE, A), Flow(A, TWO, B)}
    bench.passed(1.0, large)
    assert bench.port.flows == {Flow(B, ONE, A), Flow(A, TWO, B, 1452)}


def test_a_slow_change_of_the_kernel_is_followed_by_a_pause_in_which_packets_go_on() -> None:
    bench = Bench()
    bench.passed(1.0, (B, data(ONE)))
    flows, bench.port.last_offload = bench.port.flows, OffloadResult(seconds=0.5)
    transfer = [(A, data(TWO).ljust(1452))] * TRANSFER_PACKETS
    assert bench.passed(2.0, *transfer) == [B] * TRANSFER_PACKETS
    assert bench.port.flows == flows
    bench.passed(0.5 + 0.5 * OFFLOAD_PAUSE_FACTOR)
    assert Flow(A, TWO, B, 1452) in bench.port.flows


def test_a_backlog_of_initiations_is_forwarded_newest_first() -> None:
    bench = Bench()
    retries = [initiate(BOB, number) for number in range(5, 9)]
    bench.passed(2.0, *((A, packet) for packet in retries))
    assert [packet for _, packet in bench.port.sent] == retries[::-1]


def test_a_burst_of_responses_changes_the_filter_once_and_before_any_response_leaves(monkeypatch) -> None:
    bench, filters = Bench(), []
    monkeypatch.setattr(
        bench.port, "set_session_filter", lambda numbers: filters.append((len(numbers), bench.port.sent[:]))
    )
    bench.passed(2.0, *((A, initiate(BOB, number)) for number in range(100, 110)))
    assert bench.passed(2.1, *((B, answer(number + 100, number)) for number in range(100, 110))) == [A] * 10
    assert filters == [(22, [])]
