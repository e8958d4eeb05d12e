"""Connections to watched members: which results of dialling are evidence of a death, and when a member is dialled
again."""

import random
from collections.abc import Callable
from itertools import pairwise

import pytest

from actors.gossip.monitored_links import (
    QUICK_RETRIES,
    QUICK_RETRY_SECONDS,
    RETRY_SECONDS,
    MonitoredLinks,
    Outcome,
    Redial,
)
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.model.membership.members import Members
from smeg.paths.address_book import AddressBook
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.actors.watched_peers import HOME, OBSERVER, PEER, REFUSED, SILENT, members
from tests.helpers.builders import MadeMesh, Node, grant

CLIENT = HOME.joined("client", HOME.invite("clients"), OBSERVER, given=grant(Role.CLIENT))
A, B = Endpoint("192.0.2.1", 1), Endpoint("192.0.2.2", 2)
KEY = x25519_public(PEER.curve)
Evidence = list[m.LinkRefused | m.LinkSilent]


def core(*endpoints: Endpoint, node: Node = PEER) -> MonitoredLinks:
    """The core of a node that watches `node`, whose record has these endpoints."""
    made = AddressBook()
    made.members_changed(members(HOME, {node: endpoints}))
    watching = MonitoredLinks(made, random.Random(1))
    watching.set_monitored(m.MonitoredMembers(HOME.id, (node.key,)))
    return watching


def next_redial(made: MonitoredLinks) -> float | None:
    schedule = Schedule(0.0)
    assert made.take_due(schedule) == []
    return schedule.deadline


def outcomes(made: MonitoredLinks, *tried: tuple[Endpoint, Outcome]) -> list[object]:
    return [message for endpoint, outcome in tried for message in made.attempt_failed(KEY, endpoint, outcome, 10.0)]


def disconnected(*endpoints: Endpoint, reached: Endpoint | None = None) -> MonitoredLinks:
    """The last connection to the member has ended, and its endpoints are being dialled. `reached`: the endpoint at
    which this node had reached it, if any."""
    made = core(*endpoints)
    if reached is not None:
        made.connected(KEY, reached)
    made.disconnected(KEY, 10.0)
    assert made.take_due(Schedule(10.0)) == [Redial(KEY, endpoints, reached)]
    made.set_dialled_endpoints(KEY, endpoints)
    return made


# Evidence.


@pytest.mark.parametrize("outcome", [Outcome.ACCEPTED, Outcome.UNTRIED])
def test_an_end_by_itself_proves_nothing(outcome: Outcome) -> None:
    """Otherwise a daemon would be called down because it closed a connection, or because this host has no socket
    left."""
    assert outcomes(disconnected(A, reached=A), (A, outcome)) == []


def test_a_refusal_and_silence_are_evidence() -> None:
    assert outcomes(disconnected(A, reached=A), (A, Outcome.REFUSED)) == [REFUSED]
    assert outcomes(disconnected(A, reached=A), (A, Outcome.SILENT)) == [SILENT]


def test_only_the_endpoint_at_which_a_member_was_reached_counts() -> None:
    """At a private address another host may answer, or none that can be reached from here."""
    made = disconnected(A, B, reached=B)
    assert outcomes(made, (A, Outcome.REFUSED), (A, Outcome.SILENT), (B, Outcome.ACCEPTED)) == []
    assert outcomes(made, (B, Outcome.SILENT), (B, Outcome.REFUSED)) == [SILENT, REFUSED]


def test_for_a_member_that_was_never_reached_all_answers_have_to_be_refusals() -> None:
    for outcome in Outcome:
        made = disconnected(A, B)
        assert outcomes(made, (A, Outcome.REFUSED)) == []
        assert outcomes(made, (B, outcome)) == {
            Outcome.REFUSED: [REFUSED],
            Outcome.SILENT: [REFUSED],
            Outcome.UNTRIED: [REFUSED],
        }.get(outcome, [])


def test_after_a_round_with_a_refusal_the_endpoint_that_refused_counts() -> None:
    made = disconnected(A, B)
    for _ in range(2):
        assert outcomes(made, (A, Outcome.REFUSED), (B, Outcome.SILENT)) == [REFUSED]


def test_for_a_member_that_was_never_reached_silence_is_no_evidence() -> None:
    """The member may be in a network from which it can dial others, but where nobody can dial it."""
    assert outcomes(disconnected(A, B), (A, Outcome.SILENT), (B, Outcome.SILENT)) == []


def test_a_refusal_at_the_former_endpoint_of_a_member_is_no_evidence() -> None:
    made = core(A)
    made.connected(KEY, B)
    made.disconnected(KEY, 10.0)
    made.take_due(Schedule(10.0))
    made.set_dialled_endpoints(KEY, (A,))
    assert outcomes(made, (B, Outcome.REFUSED)) == []
    assert outcomes(made, (A, Outcome.REFUSED)) == [REFUSED]


def test_a_refusal_is_no_evidence_while_there_is_another_connection() -> None:
    made = disconnected(A, reached=A)
    made.reached(KEY)
    assert outcomes(made, (A, Outcome.REFUSED)) == []
    assert next_redial(made) is None


def test_evidence_goes_to_every_mesh_that_watches_the_key() -> None:
    work, address_book = MadeMesh("work"), AddressBook()
    ((key, member),) = members(work, {work.founder("peer"): (A,)}).members.items()
    same = replace(member, certified=replace(member.certified, curve=KEY))
    address_book.members_changed(members(HOME, {PEER: (A,)}))
    address_book.members_changed(m.MembersChanged(work.id, Members.of({key: same})))
    made = MonitoredLinks(address_book, random.Random(1))
    made.set_monitored(m.MonitoredMembers(HOME.id, (PEER.key,)))
    made.set_monitored(m.MonitoredMembers(work.id, (key,)))
    made.connected(KEY, A)
    made.disconnected(KEY, 10.0)
    assert set(outcomes(made, (A, Outcome.REFUSED))) == {REFUSED, m.LinkRefused(work.id, key)}


def test_a_restored_connection_is_reported_once() -> None:
    """The device starts a handshake for each such message."""
    made = core(A, B)
    reports = made.connected(KEY, A)
    made.disconnected(KEY, 10.0)
    reports += made.connected(KEY, B)
    reports += made.connected(KEY, B)
    assert reports == [m.LinkRestored(HOME.id, PEER.key)]
    made.disconnected(KEY, 11.0)
    made.set_monitored(m.MonitoredMembers(HOME.id, ()))
    assert made.connected(KEY, A) == []


# When a member is dialled.


def test_a_lost_member_is_dialled_every_second_or_two() -> None:
    made = core(A)
    made.disconnected(KEY, 10.0)
    times = list[float]()
    while (due := next_redial(made)) is not None and len(times) < 6:
        assert made.take_due(Schedule(due - 0.01)) == []
        assert len(made.take_due(Schedule(due))) == 1
        times.append(due)
    assert len(times) == 6
    assert all((1.0 <= later - earlier <= 2.0 for earlier, later in pairwise(times)))


def test_a_member_that_drops_every_connection_is_not_dialled_in_a_tight_loop() -> None:
    """For three seconds, each connection lasts 50 ms."""
    made, dialled = core(A), 0
    made.disconnected(KEY, 10.0)
    for step in range(60):
        now = 10.0 + step / 20
        if made.take_due(Schedule(now)):
            dialled += 1
            made.connected(KEY, A)
            made.disconnected(KEY, now + 0.049)
    assert 2 <= dialled <= 4


def seconds_until_refused() -> float:
    """A process is being killed, and still listens for 50 ms after its connections have ended. Returns the seconds from
    that end until a connection is refused."""
    made = disconnected(A, reached=A)
    made.attempt_failed(KEY, A, Outcome.ACCEPTED, 10.0)
    while (now := next_redial(made)) is not None:
        assert made.take_due(Schedule(now))
        if made.attempt_failed(KEY, A, Outcome.ACCEPTED if now < 10.05 else Outcome.REFUSED, now):
            return now - 10.0
    raise AssertionError("it is not tried again")


def test_a_process_that_is_being_killed_is_tried_again_soon() -> None:
    assert seconds_until_refused() < 0.2


def test_a_failed_handshake_is_retried_quickly_a_few_times() -> None:
    made = core(A)
    made.connected(KEY, A)
    made.disconnected(KEY, 10.0)
    now, waits = 10.0, list[float]()
    for _ in range(QUICK_RETRIES + 1):
        assert made.take_due(Schedule(now))
        assert made.attempt_failed(KEY, A, Outcome.ACCEPTED, now) == []
        again = next_redial(made)
        assert again is not None
        waits.append(again - now)
        now = again
    assert all(QUICK_RETRY_SECONDS[0] - 1e-06 <= wait <= QUICK_RETRY_SECONDS[1] + 1e-06 for wait in waits[:-1])
    assert waits[-1] >= RETRY_SECONDS[0] - 1e-06
    made.take_due(Schedule(now))
    assert made.attempt_failed(KEY, A, Outcome.REFUSED, now) == [REFUSED]


def test_a_member_that_is_no_longer_watched_is_not_dialled() -> None:
    ends: list[Callable[[MonitoredLinks], None]] = [
        lambda made: made.set_monitored(m.MonitoredMembers(HOME.id, ())),
        lambda made: made.mesh_stopped(HOME.id),
    ]
    for end in ends:
        made = core(A)
        made.disconnected(KEY, 10.0)
        end(made)
        assert next_redial(made) is None
        made.disconnected(KEY, 11.0)
        assert not made.take_due(Schedule(11.0))


def test_a_client_is_not_dialled_whatever_its_record_names() -> None:
    """A router or firewall in front of the client would refuse the connection, and the client would be called down."""
    made = core(A, node=CLIENT)
    curve = x25519_public(CLIENT.curve)
    made.disconnected(curve, 10.0)
    assert not made.take_due(Schedule(10.0))
    made.set_dialled_endpoints(curve, (A,))
    assert not made.attempt_failed(curve, A, Outcome.REFUSED, 10.0)
