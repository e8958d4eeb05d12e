"""The endpoint at which a member is reached: it is looked up once, and again when the underlay may have changed.

Endpoints that worked last are tried first, then those at hosts that gossip has reached, then all others."""

from functools import cache

from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import Member, OwnRecord
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import InterfaceState, PeerStats, WgPeer
from smeg.paths.member_endpoints import MAX_LAST_WORKING, MemberEndpoints
from smeg.paths.view import View
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, MadeMesh, NodeStore

HOME = MadeMesh("home")
HERE, THERE, NAMED = Endpoint("192.0.2.1", 1), Endpoint("2001:db8::1", 1), Endpoint("gate.example", 1)
INSIDE = Endpoint(str(overlay_prefix(HOME.id)[5]), 1)
ENDPOINTS = tuple(Endpoint(f"192.0.2.{number}", 51820) for number in range(1, 9))
SOME = st.lists(st.sampled_from(ENDPOINTS))
KEEPALIVE = 25


class Underlay:
    """An underlay that reaches only these endpoints, and remembers what it was asked. `leads` has the addresses of
    names."""

    def __init__(self, *reached: Endpoint) -> None:
        self.reached = reached
        self.leads: dict[Endpoint, Endpoint] = {}
        self.asked: list[tuple[Endpoint, ...]] = []

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        self.asked.append(endpoints)
        return tuple(found for each in endpoints if (found := self.leads.get(each, each)) in self.reached)

    def resolve_again(self, endpoints: tuple[Endpoint, ...], now: float) -> None: ...

    def may_be_overlay(self, endpoint: Endpoint, now: float) -> bool:
        return False


@cache
def somebody() -> Member:
    node, store = HOME.founder("own"), NodeStore(HOME.id)
    store.take([*node.certificates, node.record(1, OwnRecord(node.label)).raw])
    return store.members[node.key]


class Reached:
    """The endpoints of one member."""

    def __init__(self, underlay: Underlay, *endpoints: Endpoint, worked: tuple[Endpoint, ...] = ()) -> None:
        self.endpoints = MemberEndpoints(HOME.id, underlay, worked)
        self.publish(*endpoints)

    def publish(self, *endpoints: Endpoint) -> None:
        self.member = replace(somebody(), record=replace(somebody().record, wireguard=endpoints))
        members = Members.of({self.member.key: self.member})
        self.view = View(HOME.id, self.member.key, members, frozenset(), (), 51820, 1420, KEEPALIVE)

    def at(self) -> Endpoint | None:
        return self.endpoints.choose([self.member], self.view, 0.0)[0]

    def choose_again(self) -> bool:
        return self.endpoints.choose_again([self.member.certified.wireguard], self.view, 0.0)

    def is_kept_open(self) -> bool:
        """Whether WireGuard keeps a NAT mapping to the member open."""
        key = self.member.certified.wireguard
        state = InterfaceState(b"", 51820, 1420, True, (), (), {key: WgPeer(key)})
        return self.endpoints.with_keepalives(state, self.view).peers[key].keepalive == KEEPALIVE

    def answer(self, at: Endpoint) -> tuple[Endpoint, ...]:
        """The member answers at this endpoint. Returns the endpoints to remember, if they have changed."""
        key = self.member.certified.wireguard
        return self.endpoints.note_working([key], {key: PeerStats(at, 0.1, 92, 180)}, self.view, 0.0)


def test_the_underlay_is_asked_once_until_the_member_publishes_other_endpoints() -> None:
    underlay = Underlay(HERE, THERE)
    reached = Reached(underlay, HERE, THERE)
    assert [reached.at() for _ in range(3)] == [HERE] * 3
    assert underlay.asked == [(HERE, THERE)]
    reached.publish(THERE)
    assert reached.at() == THERE


def test_a_change_of_the_underlay_counts_after_the_next_check() -> None:
    underlay = Underlay(HERE)
    reached = Reached(underlay, HERE, THERE)
    assert reached.at() == HERE
    assert not reached.choose_again()
    underlay.reached = (THERE,)
    assert reached.at() == HERE
    assert reached.choose_again()
    assert reached.at() == THERE


def test_the_only_address_of_a_member_is_not_looked_up_again_but_a_name_is() -> None:
    underlay = Underlay(HERE, THERE)
    reached = Reached(underlay, THERE)
    assert reached.at() == THERE
    assert not reached.choose_again()
    assert underlay.asked == [(THERE,)]
    underlay.leads[NAMED] = HERE
    reached.publish(NAMED)
    assert reached.at() == HERE
    underlay.leads[NAMED] = THERE
    assert reached.choose_again()
    assert reached.at() == THERE


def test_a_member_that_answered_before_a_restart_keeps_its_endpoint_until_it_publishes_others() -> None:
    underlay = Underlay(HERE, THERE)
    reached = Reached(underlay, HERE, THERE)
    reached.endpoints.adopt({reached.member.certified.wireguard: THERE})
    assert reached.at() == THERE
    assert not reached.choose_again()
    assert reached.at() == THERE
    assert underlay.asked == []
    assert not reached.is_kept_open()
    reached.publish(HERE)
    assert reached.at() == HERE


def test_nat_mappings_to_members_at_endpoints_that_they_do_not_publish_are_kept_open() -> None:
    reached = Reached(Underlay(HERE), HERE)
    reached.endpoints.pin(reached.member, Endpoint("198.51.100.7", 1))
    assert reached.is_kept_open()
    reached.endpoints.pin(reached.member, HERE)
    assert not reached.is_kept_open()


def test_an_endpoint_inside_the_mesh_is_never_used_and_its_owner_is_reported() -> None:
    underlay = Underlay(INSIDE, THERE)
    reached = Reached(underlay, INSIDE, THERE)
    assert reached.at() == THERE
    assert underlay.asked == [(THERE,)]
    (problem,) = reached.endpoints.check_published(reached.view)
    assert problem.code == "endpoint-inside-mesh"
    assert reached.member.record.name in problem.message
    reached.publish(THERE)
    assert reached.at() == THERE
    assert reached.endpoints.check_published(reached.view) == []


@QUICK
@given(SOME, SOME)
def test_the_latest_endpoint_that_worked_comes_first_then_one_that_gossip_has_reached(
    worked: list[Endpoint], gossip: list[Endpoint]
) -> None:
    before, remembered = Reached(Underlay(*ENDPOINTS), *ENDPOINTS), tuple[Endpoint, ...]()
    for endpoint in worked:
        remembered = before.answer(endpoint) or remembered
    after = Reached(Underlay(*ENDPOINTS), *ENDPOINTS, worked=remembered)
    after.endpoints.gossip_hosts = frozenset(endpoint.host for endpoint in gossip)
    # The first endpoint in the record is remembered only if another one has worked before.
    latest = [*reversed(worked)] if set(worked) != {ENDPOINTS[0]} else []
    assert after.at() == next(iter([*latest, *(endpoint for endpoint in ENDPOINTS if endpoint in gossip), *ENDPOINTS]))


def test_only_the_latest_endpoints_that_worked_are_remembered() -> None:
    endpoints = tuple(Endpoint("192.0.2.1", port) for port in range(1, MAX_LAST_WORKING + 10))
    reached = Reached(Underlay(*endpoints), *endpoints, worked=endpoints[:MAX_LAST_WORKING])
    remembered = reached.answer(endpoints[-1])
    assert len(remembered) == MAX_LAST_WORKING
    assert remembered[0] == endpoints[-1]
