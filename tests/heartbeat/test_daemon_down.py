"""A daemon that is down on a host that is up: how observers agree on it, and how long its tunnels stay."""

import pytest

from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import (
    FIRST,
    HB,
    LAST,
    MESH,
    SECOND,
    THIRD,
    Bench,
    OneCore,
    all_but,
    members,
    refresh,
)
from tests.heartbeat.observing import OTHERS, SUBJECT, UNWATCHED, Observer
from tests.helpers.variations import long_cases

# Two observers are needed.


def test_a_refusal_and_the_timeout_of_another_observer_mean_that_the_daemon_is_down() -> None:
    observer = Observer()
    observer.deliver(m.LinkRefused(MESH.id, SUBJECT), m.LinkRefused(MESH.id, SUBJECT))
    assert len(observer.sent(PayloadKind.SUSPECT)) == len(OTHERS), "once to each"
    assert not observer.down
    observer.suspected_by(OTHERS[0])
    assert (observer.down, observer.pruned) == ({SUBJECT}, set())


def test_a_heartbeat_cancels_a_refusal() -> None:
    observer = Observer()
    observer.deliver(m.LinkRefused(MESH.id, SUBJECT))
    observer.run(5.0)
    observer.suspected_by(*OTHERS, state=MemberState.DAEMON_DOWN)
    assert not observer.down
    assert observer.suspected == []


def test_a_refusal_counts_only_for_a_watched_member_and_an_unreachable_host_only_after_a_refusal() -> None:
    observer = Observer()
    observer.deliver(m.LinkRefused(MESH.id, UNWATCHED), m.LinkSilent(MESH.id, SUBJECT))
    assert observer.sent(PayloadKind.SUSPECT) == []


@pytest.mark.parametrize("size", [2, 3, *long_cases(12)])
def test_a_restarted_daemon_is_down_at_once_and_back_at_once_and_stays(size: int) -> None:
    bench = Bench(members(size))
    bench.run(12.0)
    victim = list(bench.known)[1]
    bench.refuse(victim)
    assert bench.run(0.6, lambda: bench.agree(victim))
    assert all(bench.views[key].down == {victim} for key in bench.living)
    bench.start(victim)
    assert bench.run(2.0, bench.agree)
    bench.thought_dead.clear()
    bench.run(20.0)
    assert bench.thought_dead == {}


@pytest.mark.slow_variations
@pytest.mark.parametrize(("peers", "clients"), [(1, 1), (1, 2), (3, 2), *long_cases((9, 2))])
def test_a_daemon_that_announces_its_restart_is_down_and_back_at_once_also_behind_nat(peers: int, clients: int) -> None:
    bench = Bench(members(peers, clients))
    bench.run(12.0)
    for victim in (bench.known.rings.clients[0], bench.known.rings.peers[0]):
        bench.deliver(victim, m.Restarting())
        bench.kill(victim)
        assert bench.run(1.5, lambda victim=victim: bench.agree(victim))  # type: ignore[misc]
        bench.run(10.0)
        assert all(bench.views[key].pruned == set() for key in bench.living), "its host lives"
        bench.start(victim)
        assert bench.run(3.0, bench.agree)


@pytest.mark.slow_variations
@pytest.mark.parametrize(("peers", "clients"), [(1, 1), (3, 2), *long_cases((9, 2))])
@pytest.mark.parametrize("answers", [True, False])
def test_a_client_whose_daemon_is_killed_is_down_as_long_as_its_host_answers_by_its_tunnel(
    peers: int, clients: int, answers: bool
) -> None:
    bench = Bench(members(peers, clients))
    bench.run(12.0)
    victim = bench.known.rings.clients[0]
    bench.hosts = {victim} if answers else set()
    bench.kill(victim)
    assert bench.run(5.0, lambda: bench.agree(victim))
    bench.run(10.0)
    assert all(bench.views[key].pruned == (set() if answers else {victim}) for key in bench.living)
    bench.start(victim)
    assert bench.run(3.0, bench.agree)


@pytest.mark.slow_variations
@pytest.mark.parametrize("peers", [2, 3, 5, *long_cases(12)])
@pytest.mark.parametrize("is_leader", [True, False])
def test_daemons_that_start_while_that_of_a_peer_is_down_keep_its_tunnel_until_its_host_fails(
    peers: int, is_leader: bool
) -> None:
    bench = Bench(members(peers))
    bench.run(12.0)
    slow, *others = sorted(bench.known, reverse=not is_leader)
    bench.hosts = {slow}
    bench.kill(slow)
    for key in others:
        bench.start(key)
    bench.run(15.0)
    assert all((bench.views[key].down, bench.views[key].pruned) == ({slow}, set()) for key in others)
    bench.hosts = set()
    assert bench.run(7.0, lambda: all(bench.views[key].pruned == {slow} for key in others))


@pytest.mark.parametrize("peers", [1, 2])
def test_a_laptop_whose_network_goes_to_sleep_after_its_daemon_is_soon_pruned(peers: int) -> None:
    bench = Bench(members(peers, 2))
    bench.run(12.0)
    laptop = bench.known.rings.clients[0]
    bench.hosts = {laptop}
    bench.kill(laptop)
    bench.run(6.0)
    assert all(bench.views[key].down == {laptop} for key in bench.living)
    bench.hosts = set()
    assert bench.run(7.0, lambda: all(bench.views[key].pruned == {laptop} for key in bench.living))


def test_an_observer_that_never_hears_a_laptop_does_not_say_that_only_its_daemon_is_down_when_it_sleeps() -> None:
    """A machine at home that shares its network is a peer, but a laptop elsewhere reaches it only through a relay."""
    bench = Bench(members(2, 1))
    (laptop,), (server, at_home) = bench.known.rings.clients, bench.known.rings.peers
    bench.hosts = {laptop}
    bench.sever(laptop, at_home)
    bench.run(30.0)
    assert not bench.views[server].offline
    bench.hosts = set()
    bench.kill(laptop)
    assert bench.run(5.0, lambda: bool(bench.views[server].offline))
    assert bench.views[server].pruned == {laptop}


# How long the tunnels stay.


def down(member: NodeKey) -> bytes:
    return pack(PayloadKind.STATE_UPDATES, [StateUpdate(member, 0, 0, MemberState.DAEMON_DOWN).raw])


def test_down_stays_reachable_until_the_grace_ends_and_is_pruned_then() -> None:
    """Otherwise the member's routes would stay for ever, although nothing may be there any more."""
    detection = DetectionConfig(HB, restart_grace=10.0, fast=False)
    node = OneCore(THIRD, detection=detection)
    node.receive(down(FIRST), LAST)
    assert (node.down, node.pruned, node.leader) == (frozenset({FIRST}), frozenset(), SECOND)
    node.pass_time(9.5)
    assert (node.down, node.pruned) == (frozenset({FIRST}), frozenset())
    node.pass_time(0.6)
    assert (FIRST in node.pruned, FIRST in node.down) == (True, False)


def test_the_refresh_does_not_prune_a_member_whose_daemon_is_down() -> None:
    node = OneCore(SECOND)
    node.receive(down(LAST))
    for epoch in range(1, 5):
        node.receive(refresh(epoch, {epoch: all_but(LAST)}))
        node.pass_time(HB)
    assert node.leader == FIRST
    assert (LAST in node.down, LAST in node.pruned) == (True, False)


@pytest.mark.slow
def test_a_daemon_that_is_down_is_pruned_after_the_grace_or_when_its_host_falls_silent() -> None:
    """Until then its routes lead nowhere."""
    bench = Bench(members(12), DetectionConfig(HB, restart_grace=20.0))
    bench.run(12.0)
    one, other = list(bench.known)[3:5]
    bench.refuse(one)
    bench.refuse(other)
    bench.run(8.0)
    assert {bench.views[key].down for key in bench.living} == {frozenset({one, other})}
    bench.unplug(other)
    bench.run(1.0)
    assert {bench.views[key].pruned for key in bench.living} == {frozenset({other})}
    bench.run(12.0)
    assert {bench.views[key].pruned for key in bench.living} == {frozenset({one, other})}
    for key in (one, other):
        bench.start(key)
    assert bench.run(5.0, bench.agree)


def stopped_member(role: str, peers: int, detection: DetectionConfig | None = None) -> tuple[Bench, NodeKey]:
    """A peer's host refuses connections, and a client has announced its restart."""
    bench = Bench(members(peers, 2), detection or DetectionConfig(HB))
    bench.run(12.0)
    victim = getattr(bench.known.rings, role)[0]
    bench.deliver(victim, m.Restarting())
    (bench.refuse if role == "peers" else bench.kill)(victim)
    return bench, victim


def pruned_by(bench: Bench, victim: NodeKey, seconds: float) -> set[bool]:
    """After these seconds, in which the observers of a peer keep dialling it."""
    for _ in range(round(seconds)):
        for key in bench.living if bench.known.is_peer(victim) else ():
            bench.deliver(key, m.LinkRefused(MESH.id, victim))
        bench.run(1.0)
    return {victim in bench.views[key].pruned for key in bench.living}


STOPPED = [("clients", 1), ("clients", 3), ("peers", 2), ("peers", 4), *long_cases(("peers", 12))]


@pytest.mark.slow_variations
@pytest.mark.parametrize(("role", "peers"), STOPPED)
@pytest.mark.parametrize(("answers_for", "kept_for", "pruned_after"), [(0, 29, 32), (60, 62, 67), (118, 119, 122)])
def test_a_member_stays_beyond_30_s_only_while_it_answers_through_its_tunnel(
    role: str, peers: int, answers_for: int, kept_for: int, pruned_after: int
) -> None:
    bench, victim = stopped_member(role, peers)
    bench.hosts = {victim}
    assert pruned_by(bench, victim, answers_for) == {False}
    bench.hosts = {victim} if pruned_after > 120 else set()
    assert pruned_by(bench, victim, kept_for - answers_for) == {False}
    assert pruned_by(bench, victim, pruned_after - kept_for) == {True}
    bench.start(victim)
    assert bench.run(5.0, bench.agree)


@pytest.mark.slow_variations
@pytest.mark.parametrize(("peers", "grace"), [(2, 120.0), (4, 600.0), *long_cases((12, 120.0))])
def test_a_peer_that_announces_its_stop_is_pruned_within_seconds_and_its_next_restart_has_the_grace(peers, grace):
    bench = Bench(members(peers, 2), DetectionConfig(HB, restart_grace=grace))
    bench.run(12.0)
    victim = bench.known.rings.peers[0]
    bench.deliver(victim, m.StoppedForGood())
    bench.refuse(victim)
    assert pruned_by(bench, victim, 7) == {True}

    bench.start(victim)
    assert bench.run(5.0, bench.agree)
    bench.run(3.0)
    bench.deliver(victim, m.Restarting())
    bench.refuse(victim)
    assert pruned_by(bench, victim, 15) == {False}


def test_new_observers_ping_a_member_whose_observers_have_failed() -> None:
    bench, victim = stopped_member("clients", 5)
    bench.run(2.0)
    for key in bench.known.rings.observers(victim, ()):
        bench.kill(key)
    assert pruned_by(bench, victim, 31) == {True}


@pytest.mark.slow_variations
@pytest.mark.parametrize("role", ["peers", "clients"])
def test_a_configured_grace_needs_no_answers(role: str) -> None:
    bench, victim = stopped_member(role, 3, DetectionConfig(HB, restart_grace=60.0))
    assert (pruned_by(bench, victim, 58), pruned_by(bench, victim, 4)) == ({False}, {True})


@pytest.mark.parametrize("peers", [2, 5])
def test_a_stalled_peer_whose_host_answers_is_down_even_if_nobody_has_traffic_with_it(peers: int) -> None:
    """If traffic decided between down and pruned, the two meshes of a bridge would choose different bridges."""
    bench = Bench(members(peers))
    bench.run(12.0)
    stalled, *others = bench.known
    bench.hosts = {stalled}
    bench.stop(stalled, 30.0)
    bench.run(15.0)
    assert all((bench.views[key].down, bench.views[key].pruned) == ({stalled}, set()) for key in others)
