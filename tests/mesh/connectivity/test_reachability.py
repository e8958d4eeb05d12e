"""Other members test whether a node can be dialled. This is tested in virtual time, with members that may be wrong."""

from collections import defaultdict
from collections.abc import Callable
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.connectivity.dial_backs import BURST, DialBackResponder, Outcome, majority_outcome
from actors.mesh.connectivity.hysteresis import LONGEST_INTERVAL, MAX_HOLD_DOWN, RETRIES, Hysteresis
from actors.mesh.connectivity.reachability import FALLBACK_AFTER, Reachability
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.documents.records import OwnRecord
from smeg.model.membership.members import Members
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.schedule import Schedule, act_until_settled
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import QUICK, MadeMesh, NodeStore, grant

HOUR = 3600.0
MESH = MadeMesh("reached")
NODES = [MESH.founder(f"n{number}") for number in range(5)]
ANSWERS = st.builds(m.DialBackResult, st.booleans(), st.booleans(), st.booleans())


@QUICK
@given(st.lists(ANSWERS, max_size=5))
def test_neighbours_count_only_where_nobody_from_outside_was_asked(answers: list[m.DialBackResult]) -> None:
    outside = [answer for answer in answers if answer.outside]
    assert majority_outcome(answers) == majority_outcome(outside or answers)
    if outside and not any(answer.tcp and answer.udp for answer in outside):
        assert majority_outcome(answers) not in (None, Outcome.DIALLABLE)
    if not answers:
        assert majority_outcome(answers) is None


@QUICK
@given(st.lists(st.sampled_from([*Outcome, None]), max_size=200), st.sampled_from(Outcome))
def test_the_role_changes_seldom_and_converges_for_any_outcomes(rounds: list[Outcome | None], truth: Outcome) -> None:
    hysteresis, now, changes = Hysteresis(), 0.0, []
    for outcome in rounds:
        before = hysteresis.accepted
        wait = hysteresis.count_round(outcome, now)
        changes += [now] if hysteresis.accepted is not before else []
        assert 0 < wait <= MAX_HOLD_DOWN
        now += wait
    assert all(len([at for at in changes if start <= at < start + HOUR]) <= 8 for start in changes)
    until = now + MAX_HOLD_DOWN + 3 * LONGEST_INTERVAL
    while now < until:
        now += hysteresis.count_round(truth, now)
    assert (hysteresis.accepted is Outcome.DIALLABLE) == (truth is Outcome.DIALLABLE)


def members(*nodes: object) -> m.MembersChanged:
    store = NodeStore(MESH.id)
    for node in NODES:
        if node in nodes:
            store.take(node.documents())
    return m.MembersChanged(MESH.id, store.members)


class Wire:
    """One node that asks, and others that dial it back. `dial` returns the result of each attempt."""

    def __init__(self, dial: Callable[[m.DialBack], m.DialBackResult | None]) -> None:
        self.now = 0.0
        self.dial = dial
        self.asker = Reachability(MESH.id, NODES[0].key, Random(1), Random(2).randbytes)
        self.asker.enabled = True
        self.others = {node.key: DialBackResponder(MESH.id) for node in NODES[1:]}
        self.members = Members()
        self.expected: tuple[bytes, ...] = ()
        self.dialled = 0
        self.replies: list[tuple[int, object]] = []
        self.asked = b""
        """The member that dials back."""
        self.address = "192.0.2.1"
        self.reach: dict[bytes, m.UdpReach] = defaultdict(lambda: m.UdpReach.INTERNET)

    def know(self, message: m.MembersChanged) -> None:
        self.asker.update(message, self.now)
        self.members = message.members

    def lose(self, *dead: bytes) -> None:
        self.asker.update(m.LivenessChanged(MESH.id, None, frozenset(dead)), self.now)

    def run(self, seconds: float) -> None:
        until = self.now + seconds
        at: float | None = self.now
        while at is not None and at <= until:
            self.now = max(self.now, at)
            out, at = act_until_settled(self.asker.act, self.now)
            self.pass_on(out)
            # The answers have come at once.
            at = self.now if out else at
        self.now = until

    def pass_on(self, messages: list[object]) -> None:
        for message in messages:
            if isinstance(message, m.Reply):
                self.replies.append((message.request_id, message.result))
            if isinstance(message, m.DialBacksExpected):
                self.expected = message.keys
            if not isinstance(message, m.SendMember):
                continue
            asked = m.Received(MESH.id, message.channel, NODES[0].key, b"", message.payload, self.address)
            for attempt in self.others[message.to].start_test(asked, self.members, self.now):
                assert isinstance(attempt, m.DialBack)
                assert x25519_public(attempt.secret) in self.expected
                self.dialled += 1
                self.asked = message.to
                found = m.DialledBack(
                    MESH.id,
                    NODES[0].key,
                    attempt.number,
                    self.dial(attempt),
                    bool(attempt.ping_address),
                    attempt.address,
                )
                for answer in self.others[message.to].report_result(found, self.reach[message.to]):
                    assert isinstance(answer, m.SendMember)
                    back = m.Received(MESH.id, answer.channel, message.to, b"", answer.payload)
                    self.asker.add_result(back, self.now)


def test_an_unreachable_node_becomes_a_client_in_seconds_and_then_tests_seldom() -> None:
    wire = Wire(lambda _: m.DialBackResult(True, False, True))
    wire.know(members(*NODES))
    wire.run(5)
    assert wire.asker.outcome is Outcome.NO_UDP
    assert wire.expected == ()
    wire.run(24 * HOUR)
    assert wire.dialled < 24 * HOUR / LONGEST_INTERVAL * 3 + 30
    wire.dial = lambda _: m.DialBackResult(True, True, True)
    wire.run(2 * LONGEST_INTERVAL)
    assert wire.asker.outcome is Outcome.DIALLABLE


@pytest.mark.parametrize("late_rounds", [(1,), (2,), (2, 4), (1, 2, 3), (1, 3, 4, 5), (2, 3, 4)])
def test_after_a_reload_a_client_soon_becomes_a_peer_although_one_of_two_testers_times_out(
    late_rounds: tuple[int, ...],
) -> None:
    wire = Wire(lambda _: m.DialBackResult(False, False, True))
    wire.know(members(*NODES[:3]))
    wire.run(HOUR)
    assert wire.asker.outcome is Outcome.NEITHER
    rounds_before = wire.dialled // 2

    def dial(attempt: m.DialBack) -> m.DialBackResult:
        is_late = wire.asked == NODES[1].key and attempt.number - rounds_before in late_rounds
        return m.DialBackResult(True, not is_late, True)

    wire.dial = dial
    wire.asker.endpoints_changed(wire.now)
    wire.run(30)
    assert wire.asker.outcome is Outcome.DIALLABLE


@pytest.mark.parametrize(
    ("address", "reach", "tcp", "outcome"),
    [
        ("192.0.2.1", m.UdpReach.NONE, True, Outcome.DIALLABLE),
        ("192.0.2.1", m.UdpReach.PRIVATE, True, Outcome.DIALLABLE),
        ("2001:db8::1", m.UdpReach.PRIVATE, True, Outcome.DIALLABLE),
        ("10.1.0.1", m.UdpReach.NONE, True, Outcome.DIALLABLE),
        ("10.1.0.1", m.UdpReach.PRIVATE, True, Outcome.NO_UDP),
        ("192.0.2.1", m.UdpReach.NONE, False, Outcome.NEITHER),
    ],
)
def test_lost_udp_counts_only_if_the_tester_can_send_udp_that_far(
    address: str, reach: m.UdpReach, tcp: bool, outcome: Outcome
) -> None:
    wire = Wire(lambda _: m.DialBackResult(tcp, False, True))
    wire.address, wire.reach = address, dict.fromkeys(wire.others, reach)
    wire.know(members(*NODES[:3]))
    wire.run(300)
    assert wire.asker.outcome is outcome


def test_a_doubtful_result_is_shown_and_repeated_until_the_tester_can_send_udp() -> None:
    wire = Wire(lambda _: m.DialBackResult(True, False, True))
    wire.reach[NODES[1].key] = m.UdpReach.NONE
    wire.asker.resume(Outcome.DIALLABLE, "192.0.2.1")
    wire.know(members(*NODES[:2]))
    wire.run(HOUR)
    assert wire.asker.nat_address == "192.0.2.1"
    wire.pass_on(wire.asker.test_for_user(7, wire.now))
    wire.run(1)
    ((_, answer),) = wire.replies
    assert answer["tests"] == [{"member": "n1", "tcp": True, "udp": None, "outside": True, "ping": True}]
    wire.reach[NODES[1].key] = m.UdpReach.INTERNET
    wire.run(40)
    assert wire.asker.outcome is Outcome.NO_UDP


def test_testers_without_udp_do_not_outvote_one_that_gets_through() -> None:
    wire = Wire(lambda _: m.DialBackResult(True, wire.asked == NODES[1].key, True))
    wire.reach |= {node.key: m.UdpReach.NONE for node in NODES[2:]}
    wire.know(members(*NODES[:4]))
    wire.run(5)
    assert wire.asker.last_outcome is Outcome.DIALLABLE


def test_inconclusive_rounds_are_repeated_only_a_few_times() -> None:
    wire = Wire(lambda _: None)
    wire.know(members(*NODES[:2]))
    wire.run(HOUR)
    before = wire.dialled
    wire.asker.endpoints_changed(wire.now)
    wire.run(HOUR)
    assert wire.dialled - before == before + RETRIES


def test_a_founder_is_a_peer_and_nobody_is_asked() -> None:
    wire = Wire(lambda _: m.DialBackResult(False, False, True))
    wire.know(members(NODES[0]))
    wire.run(HOUR)
    assert (wire.asker.outcome, wire.dialled) == (Outcome.DIALLABLE, 0)


def test_a_client_without_peers_stands_in_for_them_until_one_is_back() -> None:
    wire = Wire(lambda _: m.DialBackResult(False, False, True))
    wire.know(members(*NODES[:2]))
    wire.run(10)
    assert wire.asker.outcome is Outcome.NEITHER
    wire.lose(NODES[1].key)
    wire.run(FALLBACK_AFTER - 1)
    assert not wire.asker.is_fallback_peer
    wire.run(2)
    assert (wire.asker.is_fallback_peer, wire.asker.outcome) == (True, Outcome.NEITHER)
    asked = wire.dialled
    wire.lose()
    assert (wire.asker.is_fallback_peer, wire.dialled) == (False, asked)


def test_neighbours_do_not_contradict_what_somebody_outside_has_found() -> None:
    outside = NODES[1].key
    wire = Wire(lambda attempt: m.DialBackResult(wire.asked != outside, wire.asked != outside, wire.asked == outside))
    wire.know(members(*NODES))
    wire.run(2 * LONGEST_INTERVAL)
    assert wire.asker.outcome is Outcome.NEITHER
    wire.lose(outside)
    wire.run(HOUR)
    assert wire.asker.outcome is Outcome.NEITHER


@pytest.mark.parametrize("neighbours", [1, 2, 3])
def test_a_node_that_knows_only_neighbours_soon_asks_a_newcomer_from_outside(neighbours: int) -> None:
    outside = NODES[4].key
    wire = Wire(lambda attempt: m.DialBackResult(wire.asked != outside, wire.asked != outside, wire.asked == outside))
    wire.know(members(*NODES[: neighbours + 1]))
    wire.run(HOUR)
    assert wire.asker.outcome is Outcome.DIALLABLE
    wire.know(members(*NODES[: neighbours + 1], NODES[4]))
    wire.run(5)
    assert wire.asker.outcome is Outcome.NEITHER


@pytest.mark.parametrize("server", ["203.0.113.7", "10.0.0.7", "server.example.org"])
def test_a_fleet_behind_one_nat_asks_the_only_peer_outside_at_once(server: str) -> None:
    fleet = [NODES[0], *(MESH.founder(f"fleet {number}") for number in range(30))]
    hosts = {NODES[1]: server, **{node: f"192.168.7.{number}" for number, node in enumerate(fleet, 2)}}
    store = NodeStore(MESH.id)
    for node, host in hosts.items():
        record = OwnRecord("node", (Endpoint(host, 51800),), (Endpoint(host, 51820),))
        store.take([*node.certificates, node.record(1, record).raw])
    outside = NODES[1].key
    wire = Wire(lambda _: m.DialBackResult(wire.asked != outside, wire.asked != outside, wire.asked == outside))
    wire.others = {node.key: DialBackResponder(MESH.id) for node in hosts}
    wire.know(m.MembersChanged(MESH.id, store.members))
    wire.run(5)
    assert wire.asker.outcome is Outcome.NEITHER


@pytest.mark.parametrize(
    ("laptop", "server", "outcome"),
    [
        ("192.168.1.30", "203.0.113.7 192.168.1.10", Outcome.PRIVATE),
        ("192.168.1.30 2001:db8::30", "home.example.org 192.168.1.10", Outcome.PRIVATE),
        ("192.168.1.30", "192.168.1.10 2001:db8::10", Outcome.DIALLABLE),
        ("203.0.113.7 192.168.1.30", "203.0.113.7 192.168.1.10", Outcome.DIALLABLE),
    ],
)
def test_a_node_beside_a_server_that_is_open_to_the_internet_is_a_client_unless_it_is_open_too(
    laptop: str, server: str, outcome: Outcome
) -> None:
    store = NodeStore(MESH.id)
    for node, hosts in zip(NODES, (laptop, server, "192.168.1.31"), strict=False):
        endpoints = tuple(Endpoint(host, 51800) for host in hosts.split())
        store.take([*node.certificates, node.record(1, OwnRecord("node", endpoints, endpoints)).raw])
    wire = Wire(lambda _: m.DialBackResult(True, True, False))
    wire.know(m.MembersChanged(MESH.id, store.members))
    wire.run(5)
    assert wire.asker.outcome is outcome
    wire.run(HOUR)
    assert wire.asker.outcome is outcome


def test_a_host_behind_a_nat_that_passes_its_ports_on_is_a_peer_and_publishes_the_address_of_the_nat() -> None:
    outer, moved = "8.8.4.4", "9.9.9.9"
    wire = Wire(lambda _: m.DialBackResult(True, True, True, outer))
    wire.know(members(*NODES))
    wire.run(5)
    assert (wire.asker.outcome, wire.asker.nat_address) == (Outcome.DIALLABLE, outer)
    # Two of three members are in the router's own network, and reach the node at an address of that network.
    neighbour = m.DialBackResult(True, True, True, "192.168.1.9")
    wire.dial = lambda _: neighbour if wire.dialled % 3 else m.DialBackResult(True, True, True, outer)
    wire.run(2 * LONGEST_INTERVAL)
    assert wire.asker.nat_address == outer
    # The provider changes the router's address from time to time.
    wire.dial = lambda _: m.DialBackResult(True, True, True, moved)
    wire.run(2 * LONGEST_INTERVAL)
    assert wire.asker.nat_address == moved
    # The members that are asked cannot tell. The node may still be where its record says.
    wire.dial = lambda _: None
    wire.run(2 * LONGEST_INTERVAL)
    assert wire.asker.nat_address is None


REACHED, TIMED_OUT = m.DialBackResult(True, True, True), m.DialBackResult(False, False, True)
NAT_ADDRESS = "8.8.4.4"


def dialled_once(result: m.DialBackResult = REACHED) -> Wire:
    """The next round begins in about 30 s."""
    wire = Wire(lambda _: result)
    wire.know(members(*NODES[:4]))
    wire.run(1)
    return wire


def outcomes(wire: Wire, seconds: int) -> set[tuple[Outcome, str | None]]:
    """Each outcome and address of a NAT that the node has during this time."""
    seen = set()
    for _ in range(seconds):
        wire.run(1)
        seen.add((wire.asker.outcome, wire.asker.nat_address))
    return seen


@pytest.mark.parametrize("address", [None, NAT_ADDRESS])
def test_half_a_minute_of_timeouts_takes_neither_the_role_nor_the_address_of_a_peer(address: str | None) -> None:
    reached = m.DialBackResult(True, True, True, address or "")
    wire = dialled_once(reached)
    wire.dial = lambda _: TIMED_OUT if wire.now < 60 else reached
    assert outcomes(wire, 300) == {(Outcome.DIALLABLE, address)}


@pytest.mark.parametrize("address", [None, NAT_ADDRESS])
def test_a_peer_whose_ports_are_closed_for_good_gives_up_its_role_and_its_address(address: str | None) -> None:
    wire = dialled_once(m.DialBackResult(True, True, True, address or ""))
    wire.dial = lambda _: TIMED_OUT
    wire.run(75)
    assert (wire.asker.outcome, wire.asker.nat_address) == (Outcome.NEITHER, None)


def test_a_peer_stays_a_peer_while_one_tester_of_three_gets_through() -> None:
    wire = dialled_once()
    wire.dial = lambda _: TIMED_OUT if wire.dialled % 3 else REACHED
    assert outcomes(wire, 3600) == {(Outcome.DIALLABLE, None)}


def test_a_new_node_whose_connections_are_late_for_a_while_stays_a_peer() -> None:
    wire = dialled_once(m.DialBackResult(False, True, True))
    wire.dial = lambda _: m.DialBackResult(wire.now > 30, True, True)
    assert outcomes(wire, 300) == {(Outcome.DIALLABLE, None)}


def test_a_peer_that_moves_behind_a_nat_becomes_a_client_in_seconds() -> None:
    wire = dialled_once()
    wire.dial = lambda _: TIMED_OUT
    wire.asker.endpoints_changed(wire.now)
    wire.run(4)
    assert wire.asker.outcome is Outcome.NEITHER


@pytest.mark.parametrize("new_address", ["9.9.9.9", None])
def test_the_address_of_a_nat_is_tested_when_a_lost_connection_is_back(new_address: str | None) -> None:
    """Testers cannot tell anything if the node connects from another address, and does not answer there."""
    wire = dialled_once(m.DialBackResult(True, True, True, NAT_ADDRESS))
    wire.run(200)
    wire.dial = lambda _: m.DialBackResult(True, True, True, new_address) if new_address else None
    wire.asker.link_restored(wire.now)
    wire.run(1)
    assert wire.asker.nat_address == new_address


def test_members_are_dialled_where_they_publish_and_not_as_often_as_they_like() -> None:
    backs = DialBackResponder(MESH.id)
    wire = Wire(lambda _: m.DialBackResult(True, True, True))
    wire.know(members(*NODES))
    (_, question, *_) = [*wire.asker.act(Schedule(1.0))]
    assert isinstance(question, m.SendMember)
    asked = m.Received(MESH.id, question.channel, NODES[0].key, b"", question.payload, "198.51.100.9")
    attempts = [attempt for _ in range(20) for attempt in backs.start_test(asked, wire.members, 1.0)]
    assert len(attempts) == BURST
    store = NodeStore(MESH.id)
    store.take([*NODES[0].certificates, NODES[0].record(1, OwnRecord("silent")).raw])
    (attempt,) = backs.start_test(asked, store.members, 1000.0)
    assert isinstance(attempt, m.DialBack)
    assert (attempt.member.record.wireguard, attempt.ping_address) == ((), str(attempt.member.address)), "only pinged"


def test_a_quick_refusal_counts_on_a_slow_link() -> None:
    waited = 2.0
    slow = RoundTrip(0.9, 0.1)
    asker = Reachability(MESH.id, NODES[0].key, Random(1), Random(2).randbytes)
    asker.enabled = True
    asker.update(m.RttsMeasured(MESH.id, {}, {}, slow), 0.0)
    asker.update(members(*NODES), 0.0)
    now = 0.0
    for _ in range(16):
        asked, at = act_until_settled(asker.act, now)
        assert at is not None
        for message in asked:
            if isinstance(message, m.SendMember):
                number = unpack(message.payload)[1][0]
                answer = pack(PayloadKind.DIAL_BACK_RESULT, [number, bytes((False, True, True)), b"\0"])
                received = m.Received(MESH.id, message.channel, message.to, b"", answer, "192.0.2.1", slow)
                asker.add_result(received, now + waited)
        now = now + waited if asked else at
    assert asker.outcome is Outcome.NO_TCP


def test_a_user_gets_the_result_of_each_tester() -> None:
    wire = Wire(lambda _: m.DialBackResult(True, False, True))
    wire.asker.enabled = False
    wire.know(members(*NODES[:3]))
    wire.pass_on(wire.asker.test_for_user(7, wire.now))
    wire.run(1)
    ((request_id, result),) = wire.replies
    assert request_id == 7
    assert result == {
        "tests": [{"member": name, "tcp": True, "udp": False, "outside": True, "ping": True} for name in ("n1", "n2")],
        "silent": [],
        "too_old": [],
    }
    assert wire.asker.outcome is Outcome.DIALLABLE, "its role is not up to them"
    wire.know(members(NODES[0]))
    wire.pass_on(wire.asker.test_for_user(8, wire.now))
    wire.run(0)
    assert wire.replies[1] == (8, {"tests": [], "silent": [], "too_old": []})


def test_a_user_gets_an_answer_although_the_endpoints_change_while_clients_are_asked() -> None:
    client = MESH.joined("client", MESH.invite("client"), NODES[0], given=grant(Role.CLIENT))
    store = NodeStore(MESH.id)
    store.take([*NODES[0].documents(), *client.documents()])
    wire = Wire(lambda _: None)
    wire.know(m.MembersChanged(MESH.id, store.members))
    assert wire.asker.test_for_user(7, wire.now)
    wire.asker.endpoints_changed(wire.now)
    wire.run(10)
    assert wire.replies == [(7, {"tests": [], "silent": ["client"], "too_old": []})]


def test_a_laptop_that_comes_home_while_the_line_is_down_stays_a_client() -> None:
    """Otherwise the server would later look for the laptop at a private address, and then choose TCP."""
    laptop, neighbour, server = NODES[:3]
    store = NodeStore(MESH.id)
    for node, host in {laptop: "192.168.1.30", neighbour: "192.168.1.10", server: "203.0.113.7"}.items():
        record = OwnRecord("node", (Endpoint(host, 51800),), (Endpoint(host, 51820),), diallable=node is not neighbour)
        store.take([*node.certificates, node.record(1, record).raw])
    wire = Wire(lambda _: m.DialBackResult(True, True, False))
    wire.asker.resume(Outcome.NEITHER, None)
    wire.lose(server.key)
    wire.know(m.MembersChanged(MESH.id, store.members))
    wire.asker.endpoints_changed(wire.now)
    wire.run(HOUR)
    assert wire.dialled > 0
    assert wire.asker.outcome is Outcome.NEITHER


def untested(result: m.DialBackResult | None) -> Wire:
    wire = Wire(lambda _: result)
    wire.asker.resume(Outcome.UNTESTED, None)
    wire.know(members(*NODES[:2]))
    return wire


def test_one_success_makes_an_untested_newcomer_a_peer() -> None:
    wire = untested(m.DialBackResult(True, True, True, unpublished="8.8.4.4"))
    wire.run(1)
    assert (wire.asker.outcome, wire.asker.nat_address, wire.dialled) == (Outcome.DIALLABLE, "8.8.4.4", 1)


@pytest.mark.parametrize(("tcp", "udp"), [(False, False), (True, False), (False, True)])
def test_an_unreachable_newcomer_is_never_a_peer_and_learns_why(tcp: bool, udp: bool) -> None:
    result = m.DialBackResult(tcp, udp, True)
    wire = untested(result)
    outcomes = []
    for _ in range(200):
        outcomes.append(wire.asker.outcome)
        wire.run(0.25)
    assert list(dict.fromkeys(outcomes)) == [Outcome.UNTESTED, Outcome.of_result(result)]


def test_one_failed_test_does_not_keep_a_reachable_newcomer_a_client() -> None:
    wire = untested(m.DialBackResult(False, False, True))
    wire.run(1)
    wire.dial = lambda _: m.DialBackResult(True, True, True)
    wire.run(1)
    assert wire.asker.outcome is Outcome.DIALLABLE


def test_a_newcomer_that_its_testers_cannot_judge_is_a_peer_like_any_other_node() -> None:
    wire = untested(None)
    wire.run(1)
    assert (wire.asker.outcome, wire.asker.last_outcome) == (Outcome.DIALLABLE, None)


def test_a_newcomer_asks_again_soon_if_its_tester_does_not_know_it_yet() -> None:
    wire = untested(m.DialBackResult(True, True, True))
    known = wire.members
    wire.members = Members()
    wire.run(6)
    assert wire.asker.outcome is Outcome.UNTESTED
    wire.members = known
    wire.run(3)
    assert wire.asker.outcome is Outcome.DIALLABLE


def test_an_untested_newcomer_acts_as_a_peer_if_all_peers_are_dead() -> None:
    wire = untested(None)
    wire.lose(NODES[1].key)
    wire.run(FALLBACK_AFTER + 1)
    assert wire.asker.is_fallback_peer


@pytest.mark.parametrize(("reason", "address"), [("untested", "8.8.4.4"), ("tcp+udp", None)])
def test_the_only_peer_learns_its_public_address_from_an_untested_newcomer(reason: str, address: str | None) -> None:
    wire = Wire(lambda _: m.DialBackResult(True, True, True, unpublished="8.8.4.4"))
    store = NodeStore(MESH.id)
    store.take(NODES[0].documents())
    store.take([*NODES[1].certificates, NODES[1].record(1, OwnRecord("n1", client=reason)).raw])
    wire.know(m.MembersChanged(MESH.id, store.members))
    wire.run(1)
    assert wire.asker.nat_address == address
