"""A relay passes on the packets of WireGuard tunnels between members, and nothing else."""

from hypothesis import given
from hypothesis import strategies as st

from actors.relay.table import (
    CROSSING_WINDOW,
    FORMER_RELAY_GRACE,
    HANDSHAKE_BURST,
    HANDSHAKE_RATE,
    RELAYED_SESSION_LIFETIME,
    RESPONSE_TIMEOUT,
    TRANSFER_PACKETS,
    RelayTable,
)
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.model.tunnels.interface import PeerStats
from smeg.paths.initiation import ENTROPY_BYTES, initiation, is_response_to
from smeg.wire.wireguard import COOKIE, DATA, INITIATION, RESPONSE, mac1
from tests.helpers.builders import QUICK, WALL, secret
from tests.relay.packets import (
    ALICE,
    BOB,
    CAROL,
    ENDPOINTS,
    KEYS,
    ONE,
    RELAY,
    SECOND,
    STRANGER,
    THIRD,
    TWO,
    A,
    B,
    C,
    answer,
    connected,
    cookie,
    data,
    initiate,
    octets,
    relay,
)


def test_a_handshake_and_the_data_after_it_reach_the_other_end() -> None:
    table = connected(relay())
    assert is_response_to(answer(TWO, ONE), bytes(32) + octets(ONE)), "an answer as WireGuard gives it"
    assert table.route(data(TWO), A, 1.0) == B
    assert table.route(data(ONE), B, 1.0) == A
    assert table.receiver_indexes() == {ONE, TWO}


def test_the_cookies_of_busy_hosts_reach_the_sender_of_either_packet() -> None:
    table = relay()
    table.route(initiate(BOB), A, 0.0)
    assert table.route(cookie(ONE), B, 0.1) == A
    assert connected(relay()).route(cookie(TWO), A, 0.1) == B


def test_packets_for_the_relay_itself_are_left_to_its_wireguard() -> None:
    assert relay().route(initiate(RELAY), A, 0.0) is None


PACKETS = st.one_of(
    st.binary(max_size=200),
    st.builds(
        lambda kind, body, size: (kind + body).ljust(size, b"\0")[:size],
        st.sampled_from([INITIATION, RESPONSE, COOKIE, DATA]),
        st.binary(max_size=28),
        st.sampled_from([4, 8, 31, 32, 64, 92, 148, 1400]),
    ),
)


@QUICK
@given(PACKETS, st.sampled_from([A, B, C, STRANGER]))
def test_packets_of_no_session_get_no_further(packet: bytes, source: Endpoint) -> None:
    table = connected(relay())
    assert table.route(packet, source, 1.0) is None
    assert table.receiver_indexes() == {ONE, TWO}


def test_strangers_reach_nobody_and_nobody_reaches_them() -> None:
    table = connected(relay())
    for packet in (initiate(BOB, 7), answer(7, ONE), cookie(ONE), data(ONE), data(TWO)):
        assert table.route(packet, STRANGER, 1.0) is None
    unknown = secret("a stranger")
    assert table.route(initiation(ALICE, x25519_public(unknown), WALL, bytes(ENTROPY_BYTES)), A, 1.0) is None


def test_a_copied_session_number_cuts_nobody_off() -> None:
    table = relay()
    table.route(initiate(BOB), A, 0.0)
    # Carol uses Alice's number before Bob has answered her, and when the session exists.
    table.route(initiate(BOB, by=CAROL), C, 0.0)
    assert table.route(answer(TWO, ONE), B, 0.0) == A
    table.route(initiate(BOB, by=CAROL), C, 0.1)
    table.route(answer(3, ONE), B, 0.1)
    # Alice calls Carol, too, who answers with Bob's number.
    assert table.route(initiate(CAROL, 4), A, 0.2) == C
    table.route(answer(TWO, 4), C, 0.2)
    assert table.route(data(TWO), A, 0.3) == B
    assert table.route(data(ONE), B, 0.3) == A
    assert table.route(data(TWO), C, 0.3) is None


def test_of_two_initiations_that_cross_only_the_first_arrives() -> None:
    table = relay()
    assert table.route(initiate(BOB), A, 0.0) == B
    assert table.route(initiate(ALICE, 5, BOB), B, 0.1) is None
    assert table.route(initiate(CAROL, 6, BOB), B, 0.1) == C
    assert table.route(initiate(ALICE, 7, BOB), B, CROSSING_WINDOW) == A, "the first initiation was lost"


def test_an_initiation_does_not_loop_between_relays_that_disagree() -> None:
    relays = {
        ENDPOINTS[own]: relay(own, {BOB: onwards})
        for own, onwards in ((RELAY, SECOND), (SECOND, THIRD), (THIRD, RELAY))
    }
    source, to, hops = A, ENDPOINTS[RELAY], []
    while to in relays and len(hops) < 10:
        hops.append(to)
        source, to = to, relays[to].route(initiate(BOB), source, 0.0)
    assert hops == [ENDPOINTS[each] for each in (RELAY, SECOND, THIRD, RELAY)]


def test_two_relays_pass_on_the_packets_between_their_clients() -> None:
    first, second = relay(RELAY, {BOB: SECOND}), relay(SECOND, {ALICE: RELAY})
    one, other = ENDPOINTS[RELAY], ENDPOINTS[SECOND]
    for packet, back in ((initiate(BOB), False), (answer(TWO, ONE), True), (data(TWO), False), (data(ONE), True)):
        if back:
            assert second.route(packet, B, 0.0) == one
            assert first.route(packet, other, 0.0) == A
        else:
            assert first.route(packet, A, 0.0) == other
            assert second.route(packet, one, 0.0) == B


def test_a_member_whose_endpoint_changes_keeps_its_sessions() -> None:
    table, moved = connected(relay()), Endpoint("2001:db8::1", 4000)
    tunnels = {KEYS[each]: PeerStats(endpoint, 1.0, 0, 0) for each, endpoint in {**ENDPOINTS, ALICE: moved}.items()}
    table.set_endpoints(tunnels, [], 0.0)
    assert table.route(data(ONE), B, 1.0) == moved
    assert table.route(data(TWO), moved, 1.0) == B
    assert table.route(data(TWO), A, 1.0) is None


def test_the_sessions_of_two_members_end_without_those_of_others() -> None:
    # Alice has called Bob and Carol, who are both behind another relay. Carol has called Alice, too.
    table, at = relay(through={BOB: SECOND, CAROL: SECOND}), ENDPOINTS[SECOND]
    for packet, source in (
        (initiate(BOB, 1), A),
        (answer(11, 1), at),
        (initiate(CAROL, 2), A),
        (answer(12, 2), at),
        (initiate(ALICE, 13, CAROL), at),
        (answer(3, 13, CAROL), A),
    ):
        assert table.route(packet, source, 0.0)

    def end(one: bytes, other: bytes) -> None:
        table.end(one, other, at=0.5)
        table.expire(0.5)

    end(KEYS[BOB], KEYS[ALICE])
    assert table.receiver_indexes() == {2, 12, 3, 13}
    assert [table.route(data(number), A, 1.0) for number in (11, 12, 13)] == [None, at, at]
    assert [table.route(data(number), at, 1.0) for number in (1, 2, 3)] == [None, A, A]
    end(KEYS[ALICE], KEYS[SECOND])
    assert table.receiver_indexes() == {2, 12, 3, 13}, "Carol's session only passes that relay"
    end(KEYS[ALICE], KEYS[CAROL])
    assert table.receiver_indexes() == set()


def test_sessions_and_initiations_are_forgotten_when_wireguard_does_not_use_them_any_more() -> None:
    table = connected(relay())
    assert table.route(initiate(CAROL, 5), A, 1.0) == C
    table.route(initiate(CAROL, 6), A, 1.0 + RESPONSE_TIMEOUT)
    assert table.route(answer(7, 5), C, 1.0 + RESPONSE_TIMEOUT) is None
    table.route(initiate(CAROL, 8), A, RELAYED_SESSION_LIFETIME)
    assert table.receiver_indexes() == set()


def test_each_member_may_begin_a_limited_number_of_handshakes() -> None:
    table = relay()

    def passed(count: int, now: float, by=ALICE) -> int:
        numbers = range(int(now) * 1000, int(now) * 1000 + count)
        return [table.route(initiate(BOB, number, by), ENDPOINTS[by], now) for number in numbers].count(B)

    assert passed(int(HANDSHAKE_BURST) + 20, 1.0) == HANDSHAKE_BURST
    assert passed(2 * int(HANDSHAKE_RATE), 2.0) == HANDSHAKE_RATE
    assert passed(1, 3.0, CAROL) == 1


def test_a_repeated_handshake_takes_a_few_hashes_however_many_members_there_are(monkeypatch) -> None:
    ends = {KEYS[each]: PeerStats(ENDPOINTS[each], 1.0, 0, 0) for each in (ALICE, BOB)}
    others = [(bytes([port]) * 32, PeerStats(Endpoint("192.0.2.99", port), 1.0, 0, 0)) for port in range(1, 201)]
    tunnels, table = dict(others[:100]) | ends | dict(others[100:]), RelayTable(KEYS[RELAY])
    table.set_endpoints(tunnels, [], 0.0)
    assert table.route(initiate(BOB, 5), A, 0.0) == B
    table.set_endpoints(tunnels, [], 1.0)
    hashes = []
    monkeypatch.setattr("actors.relay.table.mac1", lambda *given: hashes.append(given) or mac1(*given))
    connected(table, 1.0)
    assert len(hashes) <= 5


def test_a_member_may_send_to_its_former_relay_until_it_knows_the_new_one() -> None:
    table = connected(relay())
    tunnels = {KEYS[each]: PeerStats(ENDPOINTS[CAROL], 1.0, 0, 0) for each in (BOB, CAROL)}
    tunnels[KEYS[ALICE]] = PeerStats(A, 1.0, 0, 0)
    for now, expected in ((1.0, A), (1.0 + FORMER_RELAY_GRACE, None)):
        table.set_endpoints(tunnels, [KEYS[BOB]], now)
        assert table.route(data(ONE), B, now) == expected


def test_a_member_that_sends_directly_is_a_neighbour_although_the_plan_has_a_relay() -> None:
    tunnels = {KEYS[each]: PeerStats(ENDPOINTS[each], 1.0, 0, 0) for each in (ALICE, BOB, CAROL)}
    table = RelayTable(KEYS[RELAY])
    table.set_endpoints(tunnels, [KEYS[BOB]], 0.0)
    assert connected(table).route(data(ONE), B, 1.0) == A


def test_a_lost_initiation_blocks_nothing_once_a_later_one_was_answered() -> None:
    table = relay()
    assert table.route(initiate(BOB, 5), A, 0.0) == B
    assert connected(table, 0.1).route(initiate(ALICE, 6, BOB), B, 0.2) == A


def test_a_transfer_yields_to_another_one_only_when_it_pauses() -> None:
    table = connected(relay())
    assert table.route(initiate(CAROL, 5), A, 0.0) == C
    assert table.route(answer(6, 5), C, 0.0) == A

    def transfers(now, *sent):
        for session, size in sent:
            for _ in range(TRANSFER_PACKETS):
                table.route(data(session).ljust(size), A, now)
        return {(flow.to, flow.packet_bytes) for flow in table.flows() if flow.packet_bytes}

    assert transfers(1.0, (TWO, 112)) == set()
    assert transfers(2.0, (TWO, 1452), (6, 1452), (TWO, 1452), (6, 1452)) == {(B, 1452)}
    assert transfers(3.0, (6, 1452)) == {(C, 1452)}
    assert transfers(4.0, (6, 1312)) == {(C, 1312)}, "the path has become narrower"
