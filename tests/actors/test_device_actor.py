"""The WireGuard device actor of one interface in virtual time: how often it plans, when it reads the interface, and how
it reacts to what it finds.

Plans are counted by the calls of `apply`: every plan ends there, also one that changes nothing. New peers get a
keepalive through `apply`, too. So tests that count plans only change peers that are on the interface already.
"""

from ipaddress import IPv6Network
from itertools import pairwise
from types import SimpleNamespace

import pytest

from actors.wireguard_device import actor as wireguard_device
from actors.wireguard_device.core import CHECK_INTERVAL, KEEP_ADOPTED, LONGEST_PAUSE, PAUSE_PER_MEMBER
from actors.wireguard_device.interface import RETRY_AFTER, TEMPORARY_KEEPALIVE
from smeg import messages as m
from smeg.documents.certificates import Role as NodeRole
from smeg.documents.keys import x25519_public
from smeg.documents.records import Route
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.model.host_setup.hooks import Command, Hook, Hooks
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import AddRoute, Backend, InterfaceSpec, PeerStats, RemovePeer, SetPeer, Table, WgPeer
from smeg.model.tunnels.operations import difference
from smeg.paths.endpoint_search import WAKE_DELAY
from smeg.util.replacing import replace
from tests.actors.device_bench import (
    CONFIGURED,
    FEW,
    HERE,
    HOME,
    MANY,
    NAMED,
    OTHER,
    PLAIN,
    SETTLED,
    THERE,
    Bench,
    members,
)
from tests.helpers.builders import without_net_raw
from tests.helpers.variations import long_cases

# The pause between two plans.


@pytest.mark.parametrize(
    ("count", "per_member", "pause"),
    [
        (FEW, PAUSE_PER_MEMBER, FEW * PAUSE_PER_MEMBER),
        (FEW, PAUSE_PER_MEMBER * MANY / FEW, LONGEST_PAUSE),
        *long_cases((MANY, PAUSE_PER_MEMBER, LONGEST_PAUSE)),
    ],
)
def test_the_pause_between_plans_grows_with_the_members_and_the_last_change_counts(
    count: int, per_member: float, pause: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.wireguard_device.core.PAUSE_PER_MEMBER", per_member)
    bench = Bench(count)
    for number in range(1, 101):
        endpoint = HERE if number % 2 else THERE
        bench.runtime.call(bench.runtime.time + number * pause / 20, bench.move_members, endpoint)
    bench.run(6 * pause)
    planned = bench.device.planned
    waits = [after - before for before, after in pairwise(planned)]
    assert pause - 1e-6 <= min(waits) <= max(waits) <= 1.1 * pause
    assert len(planned) <= 7, "a hundred changes in five pauses"
    assert bench.endpoints() == {THERE}


def test_the_first_change_after_a_pause_is_planned_at_once() -> None:
    bench = Bench(FEW)
    bench.run(1.0)
    bench.move_members(THERE)
    bench.run(0.0)
    assert bench.endpoints() == {THERE}


def test_routes_are_planned_at_once_even_during_a_pause() -> None:
    bench = Bench(FEW)
    bench.run(1.0)
    bench.move_members(HERE)
    bench.run(0.0)
    before = len(bench.device.planned)
    bench.move_members(THERE)
    bench.run(0.0)
    assert len(bench.device.planned) == before, "it pauses"
    bench.on_message(m.RoutesChanged(HOME.id, (), ()))
    bench.run(0.0)
    assert len(bench.device.planned) == before + 1


def test_while_nothing_happens_the_interface_is_read_twice_a_minute() -> None:
    bench = Bench(FEW)
    before = bench.runtime.delivered
    bench.run(600.0)
    assert len(bench.device.reads) == 600 / CHECK_INTERVAL
    assert bench.device.planned == []
    assert bench.received == []
    assert bench.runtime.delivered - before == 600 / CHECK_INTERVAL, "it wakes for nothing else"


# The need to forward packets.


def with_a_client(count: int) -> Members:
    table = dict(members(count).items())
    last = table[max(table)]
    grant = replace(last.certified.grant, role=NodeRole.CLIENT)
    return Members.of({**table, last.key: replace(last, certified=replace(last.certified, grant=grant))})


def test_for_clients_packets_are_forwarded_only_while_relays_have_to_decrypt_them() -> None:
    bench, members = Bench(FEW), with_a_client(FEW)
    for known, reported in [(members, []), (without_net_raw(members, members), [True]), (members, [False])]:
        bench.forget()
        bench.on_message(m.MembersChanged(HOME.id, known))
        bench.run(1.0)
        assert [each.between_members for each in bench.received if isinstance(each, m.ForwardingNeeded)] == reported


# Differences that the actor finds when it reads the interface.


def test_changes_by_other_programs_are_undone_at_the_next_check() -> None:
    bench = Bench(FEW)
    before = bench.device.read()
    robbed = next(iter(before.peers))
    DryRunBackend.apply(bench.device, (RemovePeer(robbed),))
    bench.run(CHECK_INTERVAL)
    assert bench.device.read() == before
    bench.run(SETTLED)
    bench.forget()
    bench.run(10 * CHECK_INTERVAL)
    assert bench.device.planned == [], "and that is all"


def test_an_endpoint_that_a_peer_roamed_to_is_left_to_wireguard() -> None:
    bench = Bench(FEW)
    peer = bench.device.read().peers[x25519_public(OTHER.wireguard)]
    DryRunBackend.apply(bench.device, (SetPeer(replace(peer, endpoint=THERE)),))
    bench.run(CHECK_INTERVAL)
    assert bench.device.read().peers[peer.public_key].endpoint == THERE
    assert not any(isinstance(message, m.InterfaceApplied) for message in bench.received)


def test_a_client_whose_link_is_restored_sends_a_keepalive_over_every_open_tunnel_and_moves_no_endpoint() -> None:
    bench = Bench(4, client=True)
    tunnels = bench.device.read().peers
    through_nat = {key for key, peer in tunnels.items() if peer.keepalive}
    assert len(through_nat) == 2
    roamed = {key: replace(peer, endpoint=THERE) for key, peer in tunnels.items()}
    bench.device.apply(tuple(map(SetPeer, roamed.values())))
    bench.forget()
    bench.on_message(m.LinkRestored(HOME.id, OTHER.key))
    bench.run(1.0)
    assert {peer.public_key for peer in bench.device.set} == through_nat
    for key in through_nat:
        # WireGuard sends a packet at once when the keepalive is turned on, but not if it was on already.
        assert [peer.keepalive for peer in bench.device.set if peer.public_key == key] == [0, TEMPORARY_KEEPALIVE, 25]
        # The endpoint is set again, so that wireguard-go forgets its old source address, which may be gone.
        assert next(peer for peer in bench.device.set if peer.public_key == key).endpoint == THERE
    assert bench.device.read().peers == roamed


def test_a_client_that_misses_a_peer_sends_a_keepalive_only_over_tunnels_with_a_session() -> None:
    bench = Bench(4, client=True)
    open_one, ended, *_ = sorted(bench.device.read().peers)
    stats = {open_one: PeerStats(None, 5.0, 0, 0), ended: PeerStats(None, 500.0, 0, 0)}
    bench.device.handshakes = lambda: stats
    bench.forget()
    bench.on_message(m.PeerHeartbeatMissed(HOME.id))
    bench.run(0.1)
    assert {peer.public_key for peer in bench.device.set} == {open_one}


def test_a_client_pings_a_member_that_is_back_to_test_their_session() -> None:
    """After a restart, the other member has lost the session. It cannot start a handshake, because it does not know the
    endpoint of a client behind NAT. So the client sends it an echo request."""
    bench = Bench(4, client=True)
    bench.on_message(m.LinkRestored(HOME.id, OTHER.key))
    bench.run(1.0)
    assert bench.names.echoed == [members(4)[OTHER.key].address]


def test_a_peer_whose_link_is_restored_sends_nothing() -> None:
    bench = Bench(4)
    bench.on_message(m.LinkRestored(HOME.id, OTHER.key))
    bench.run(1.0)
    assert bench.device.set == []


def test_a_name_is_looked_up_again_at_every_check() -> None:
    bench = Bench(2, NAMED)
    assert bench.endpoints() == {None}
    bench.run(2 * CHECK_INTERVAL)
    assert len(bench.names.asked) == 2
    bench.names.resolves_to[NAMED] = HERE
    bench.run(CHECK_INTERVAL)
    assert bench.endpoints() == {HERE}
    bench.names.resolves_to[NAMED] = THERE
    bench.run(CHECK_INTERVAL)
    assert bench.endpoints() == {THERE}


def test_an_unreadable_interface_is_reported_and_retried() -> None:
    bench = Bench(FEW)
    bench.device.broken = True
    bench.run(CHECK_INTERVAL + 2 * RETRY_AFTER)
    assert bench.failures == ["device-failed"] * 3
    bench.device.broken = False
    bench.move_members(THERE)
    bench.run(RETRY_AFTER)
    assert bench.endpoints() == {THERE}


# The state that an earlier daemon left.


BEYOND = IPv6Network("2001:db8:9::/48")
ROUTES = (Route(BEYOND, OTHER.key),)


class Restarted(Bench):
    """A bench whose interface still has a route to a network beyond the mesh. A daemon that was killed has left it."""

    def _open(self, spec: InterfaceSpec) -> Backend:
        opened = super()._open(spec)
        peer = WgPeer(OTHER.wireguard_key, (BEYOND,), HERE)
        DryRunBackend.apply(self.device, (SetPeer(peer), AddRoute(BEYOND, Table.UNMARKED)))
        return opened


def restarted() -> Restarted:
    """A restarted daemon that knows its members, and nothing else yet."""
    return Restarted(2, runs=KEEP_ADOPTED / 2)


def leads_beyond(bench: Bench) -> bool:
    state = bench.device.read()
    return state.unmarked_routes == (BEYOND,) and any(BEYOND in peer.allowed_ips for peer in state.peers.values())


def test_an_adopted_interface_is_unchanged_until_routes_and_devices_are_known() -> None:
    bench = restarted()
    assert bench.device.planned == []
    assert leads_beyond(bench)
    bench.on_message(m.RoutesChanged(HOME.id, ROUTES))
    bench.run(1.0)
    assert bench.device.planned == [], "the tunnels of devices would go"
    bench.on_message(m.DevicesServed(HOME.id, ()))
    bench.run(0.0)
    assert len(bench.device.planned) == 1
    assert leads_beyond(bench)
    assert bench.device.read().addresses


def test_outdated_routes_of_an_adopted_interface_are_removed_once_routes_are_known() -> None:
    bench = restarted()
    bench.on_message(m.DevicesServed(HOME.id, ()))
    bench.on_message(m.RoutesChanged(HOME.id, ()))
    bench.run(0.0)
    assert bench.device.read().unmarked_routes == ()
    assert not leads_beyond(bench)


def test_an_adopted_interface_is_planned_after_a_timeout() -> None:
    bench = restarted()
    bench.run(KEEP_ADOPTED)
    assert bench.device.read().unmarked_routes == ()


class LeftAsItShouldBe(Bench):
    """A bench whose interface was left by a daemon that was killed. Nothing has to be changed on it."""

    def _open(self, spec: InterfaceSpec) -> Backend:
        opened, left = super()._open(spec), Bench(2).device.read()
        endpoints = {key: peer.endpoint for key, peer in left.peers.items() if peer.endpoint is not None}
        DryRunBackend.apply(self.device, difference(opened.read(), left, endpoints))
        return opened


def test_an_interface_that_needs_no_change_is_still_reported() -> None:
    bench = LeftAsItShouldBe(2, runs=0.0)
    bench.on_message(m.DevicesServed(HOME.id, ()))
    bench.on_message(m.RoutesChanged(HOME.id, ()))
    bench.run(SETTLED)
    assert [found.plan for found in bench.received if isinstance(found, m.InterfaceApplied)] == [bench.device.read()]


def test_an_interface_that_disappears_during_a_slow_post_up_is_created_again(monkeypatch: pytest.MonkeyPatch) -> None:
    started: list[Hook] = []

    def start_hook(hooks: Hooks, hook: Hook, interface: str, addresses: object, now: float) -> SimpleNamespace:
        started.append(hook)
        return SimpleNamespace(hook=hook, problem=None, poll=lambda at: at > now + 2 * RETRY_AFTER, close=lambda: None)

    monkeypatch.setattr(wireguard_device, "start_hook", start_hook)
    hooks = Hooks({Hook.POST_UP: (Command(("/bin/true",)),)})
    bench = Bench(2, settings=replace(PLAIN, configured=replace(CONFIGURED, hooks=hooks)), runs=1.0)
    bench.device.close()
    bench.move_members(THERE)
    bench.run(SETTLED)
    assert bench.failures == ["device-gone"]
    assert started == [Hook.POST_UP, Hook.POST_UP]
    assert bench.endpoints() == {THERE}


def test_a_poll_that_finds_the_interface_gone_replaces_it_at_once_and_then_with_a_backoff() -> None:
    bench = Bench(2, settings=replace(PLAIN, handshake_interval=5.0))
    pauses = []
    for _ in range(6):
        bench.device.close()
        bench.on_message(m.PeerStatsNeeded(HOME.id))
        lost_at = bench.runtime.time
        while not bench.received or not isinstance(bench.received.pop(), m.InterfaceReady):
            assert bench.runtime.time < lost_at + CHECK_INTERVAL
            bench.run(0.0 if bench.received else 0.05)
        pauses.append(bench.runtime.time - lost_at - WAKE_DELAY)
        bench.forget()
    assert pauses == pytest.approx([0.5, 1.0, 2.0, 4.0, RETRY_AFTER, RETRY_AFTER], abs=0.1)
