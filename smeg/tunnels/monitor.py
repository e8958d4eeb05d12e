"""Watches the tunnels of one interface: whether they answer, and which members exchange packets with this host.

WireGuard is polled every few seconds, and more often while packets are sent. While none pass, the next packet wakes the
actor. So a node learns early that it needs a direct path to a member, and few packets take a relay.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from smeg import messages as m
from smeg.core import Message
from smeg.device.descriptors import Descriptors
from smeg.device.interface import Interface
from smeg.device.interface_planner import InterfacePlanner
from smeg.device.trials import WAKE_DELAY, EndpointTrials, has_session
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy, NodeKey
from smeg.messages.paths import LOCALHOST
from smeg.model.device import PeerStats
from smeg.model.slack import Slack
from smeg.schedule import Schedule
from smeg.tunnels.handshakes import HIGHER_KEY_WAIT, WAIT_AFTER_START, HandshakeStarter
from smeg.tunnels.meter import PathMeter
from smeg.tunnels.path_probes import PathProbes
from smeg.tunnels.repairs import answered_through_relay
from smeg.tunnels.shared_port import SharedPort
from smeg.tunnels.udp_tests import UdpTests
from smeg.tunnels.underlay import Underlay

FAST_POLL = 0.4
"""Seconds between two polls while a tunnel is being set up."""
IDLE_FACTOR = 3
"""Polls are rarer by this factor while no packet passes."""
MOST_DETAILED = 16
"""If more members than this are silent, not every endpoint that is tried is reported."""


class TunnelMonitor:
    """`interval`: seconds between two polls, 0 for a backend without handshakes. `wall` gives seconds since 1970,
    `clock` monotonic seconds."""

    def __init__(
        self,
        interval: float,
        interface: Interface,
        planner: InterfacePlanner,
        underlay: Underlay,
        descriptors: Descriptors,
        entropy: Entropy,
        wall: Callable[[], int],
        clock: Callable[[], float],
    ) -> None:
        self._mesh = planner.view.mesh
        self._interval = interval
        self._interface = interface
        self._planner = planner
        self._underlay = underlay
        self._slack = Slack[bytes]()
        self._trials = EndpointTrials(interface.public_key, self._slack)
        self._udp = UdpTests(interface.private_key, entropy, wall, self._slack)
        self._probes = PathProbes(interface.private_key, entropy)
        self.port = SharedPort(interface.public_key, self._probes, descriptors.part(), interface.read_stats, clock)
        self.handshakes = HandshakeStarter(interface, planner, self._trials, self._slack)
        self._meter = PathMeter(interface, planner, underlay)
        self._wake_on = descriptors.part()
        self._is_idle = False
        self._poll_at: float | None = None
        self._unreadable_until = 0.0
        self._by_tcp: Mapping[NodeKey, Endpoint] = {}
        """The members that were reached by TCP in the last plan."""
        self._udp_restored: frozenset[NodeKey] = frozenset()
        """Members that are reached by TCP, although UDP works again."""
        self._detoured: set[NodeKey] = set()
        self._report = m.TunnelsSeen(self._mesh, 0, {})
        self._traffic_version = 0

    def opened(self, now: float) -> None:
        """The interface exists."""
        self.port.opened(self._underlay.open_port(self._planner.view.listen_port))
        self._udp.opened(now)
        self._meter.opened()
        if self._interval:
            self._poll_at = now + self._interval

    def close(self) -> None:
        self.port.close()
        self._wake_on(())

    def handle(self, message: Message, now: float) -> None:
        match message:
            case m.PathsChanged():
                self._paths_changed(now)
            case m.TcpTunnels():
                self._paths_changed(now)
                # A member may have begun to send its packets by TCP.
                self.poll_soon(now)
            case m.LinesMeasured():
                self._slack.learn(message.tunnels, message.least)
            case m.RestartTunnel() if self._interface.can_dial(message.wireguard):
                self.handshakes.restart([message.wireguard])
            case m.LinkRestored() if self._planner.is_client():
                # A NAT that has lost one mapping has probably lost the others. Peers learn the new ones from a packet.
                self.handshakes.send_keepalives(self._open_tunnels(), now)
                # A host that was restarted has lost its session. An unanswered ping shows that.
                self._meter.ping_host(message.member, now)
                self.poll_soon(now)
            case m.PairMoved():
                self.port.end_sessions(*self._planner.wireguard_keys((message.one, message.other)).values())
            case m.HostProbeNeeded():
                self._meter.ping_host(message.member, now)
            case m.PeerStatsNeeded():
                self.poll_soon(now)

    def _open_tunnels(self) -> list[bytes]:
        """All peers, except relayed ones without a session."""
        relayed = self._planner.relayed_keys()
        stats = (self._interface.read_stats() or {}) if relayed else {}
        return [key for key in self._interface.planned if key not in relayed or has_session(stats.get(key))]

    def _paths_changed(self, now: float) -> None:
        planner, by_tcp = self._planner, self._planner.by_tcp
        self._meter.moved()
        self._udp.set_tcp_members(by_tcp, now)
        self._udp_restored &= by_tcp.keys()
        # The other end may have asked for the detour, although the tunnel seems to work from here. So it is tested.
        before, self._detoured = self._detoured, {key for key, hop in planner.view.detours.items() if key != hop}
        untested = (self._detoured & planner.decrypted_members) - before - by_tcp.keys()
        self._trials.suspect(self._interface.peers.keys() & planner.wireguard_keys(untested).values(), now)
        new_by_tcp = planner.wireguard_keys(by_tcp.keys() - self._by_tcp.keys())
        self._interface.drop(new_by_tcp.values())
        self._trials.restart({wireguard: by_tcp[key] for key, wireguard in new_by_tcp.items()}, now)

    def changed(self, added: list[bytes], now: float) -> None:
        """A plan was applied, and has added these peers."""
        planner, relayed, is_new = self._planner, self._planner.relayed_keys(), self._udp.is_new(now)
        self._trials.keep(self._interface.planned, relayed)
        self.port.planned(relayed)
        self._probes.set_members(planner.probe_targets(self._udp.answering_by_udp, now), now)
        if is_new or (not self._traffic_version and planner.is_client()):
            # Members that want a tunnel with a client have to know its addresses. A new peer may have to find clients.
            self._poll_by(now + WAKE_DELAY)
        self._poll_fast_while_connecting(now)
        # After a move between UDP and TCP, the other end learns from a packet where to answer.
        before, self._by_tcp = self._by_tcp, planner.by_tcp
        moved = [key for key in {**before, **self._by_tcp} if before.get(key) != self._by_tcp.get(key)]
        self.handshakes.send_keepalives(planner.wireguard_keys(moved).values(), now)
        wait = WAIT_AFTER_START if is_new else HIGHER_KEY_WAIT
        self._expect_handshakes(self.handshakes.added(added if self._interval else (), wait, now), now)

    def _expect_handshakes(self, keys: Iterable[bytes], now: float) -> None:
        endpoints = {key: self._interface.planned[key].endpoint for key in keys if self._interface.can_dial(key)}
        if endpoints:
            self._udp.handshake_started(now)
            self._trials.begin(endpoints, now, hopeless=self._in_missing_family(endpoints))

    def _in_missing_family(self, endpoints: Mapping[bytes, Endpoint | None]) -> list[bytes]:
        """The peers whose endpoints have an address family in which this host has no address."""
        families = {":" in own.host for own in self._underlay.own_endpoints(self._planner.view.listen_port)}
        remote = {key: at for key, at in endpoints.items() if at is not None and not _is_by_tcp(at)}
        return [key for key, at in remote.items() if families and (":" in at.host) not in families]

    # Polling.

    def poll_soon(self, now: float) -> None:
        self._set_idle(None)
        self._poll_by(now + WAKE_DELAY)

    def _poll_by(self, at: float) -> None:
        if self._poll_at is not None:
            self._poll_at = min(self._poll_at, at)

    def _poll_fast_while_connecting(self, now: float) -> None:
        """Both ends wait for the handshake of a new path, which takes only a round trip."""
        report, by_tcp = self._report, self._planner.by_tcp
        dialling = self._planner.view.dialled.keys() - report.direct_works
        if dialling or by_tcp.keys() & report.silent.keys() or (report.udp_blocked and not by_tcp):
            self._poll_by(now + FAST_POLL)

    def _set_idle(self, traffic_descriptor: int | None) -> None:
        """With a descriptor, the next packet wakes the actor."""
        self._is_idle = traffic_descriptor is not None
        self._wake_on(() if traffic_descriptor is None else (traffic_descriptor,))

    def act(self, schedule: Schedule) -> list[Message]:
        self._expect_handshakes(self.handshakes.act(schedule), schedule.now)
        out: list[Message] = []
        if self._poll_at is not None:
            parts = self._trials, self._udp, self._probes, self.port
            soonest = min(self._poll_at, *(part.next_poll() for part in parts))
            if schedule.is_due(max(soonest, self._unreadable_until)):
                out = self._poll(schedule.now)
        return out + self._meter.act(schedule)

    def _poll(self, now: float) -> list[Message]:
        self._poll_at = now + self._interval * (IDLE_FACTOR if self._is_idle else 1)
        planner, view, stats = self._planner, self._planner.view, self._interface.read_stats()
        if stats is None:
            self._unreadable_until = now + FAST_POLL
            return []
        self.port.receive(now)
        for packet, endpoint in self._probes.due(now):
            self.port.send(packet, endpoint)
        addresses = self._underlay.recent_addresses(self._interface.name)
        active = planner.members_at(addresses)
        self._meter.used(active | planner.leading_to(addresses), now)
        answered = self._trials.update(stats, now, planner.tunnels_to(active), self._interface.take_keepalive_counts())
        if answered and self._trials.open:
            # A relay passes on nothing before its own tunnel works.
            self._trials.hurry(planner.relayed_by(answered), now)
        self._read_udp_answers(stats, now)
        due = {key: self._trials.open[key] for key in self._trials.due(now)}
        self.handshakes.restart(planner.try_next(due, now) if due else [])
        for key, packet in self._udp.ask(view, self._trials.silent.keys(), stats, now).items():
            self._test_udp(key, packet, now)
        planned = self._interface.planned
        self._interface.send_keepalives(self._udp.reminders(view, planned, stats, now))
        self._interface.send_keepalives(answered_through_relay(view, planner.relayed, stats, planned))
        self._poll_fast_while_connecting(now)
        out = [m.PeerStatsRead(self._mesh, stats), *self._report_tunnels(stats, now), *self._report_traffic(active)]
        worked = planner.endpoints.newly_worked(answered, stats, view, now)
        return [*out, m.EndpointsWorked(self._mesh, worked)] if worked else out

    # Tests of UDP.

    def _test_udp(self, key: NodeKey, packet: bytes, now: float) -> None:
        """The member takes the source of this packet for this node's endpoint. If that is another port than
        WireGuard's, a relay drops this node's packets for a moment. But from WireGuard's port, it would move a tunnel
        from TCP to UDP too early."""
        endpoints = self._planner.published(key, now)
        if key in self._planner.by_tcp or not self.port.can_pass_on:
            self._underlay.send_from_other_port(packet, endpoints)
        else:
            for endpoint in endpoints:
                self.port.send(packet, endpoint)

    def _read_udp_answers(self, stats: Mapping[bytes, PeerStats], now: float) -> None:
        """Find out which members answer by UDP."""
        planner, was_blocked = self._planner, self._udp.udp_blocked
        ages = [each.age for each in stats.values() if each.age is not None and not _is_by_tcp(each.endpoint)]
        if ages:
            self._udp.handshake_completed(now - min(ages))
        for endpoint, packet in (*self._underlay.other_port_answers(), *self.port.take_answers()):
            key = self._udp.receive(packet, now)
            if key is None:
                continue
            planner.found(key, endpoint)
            if key in planner.by_tcp:
                self._probes.set_members(planner.probe_targets(self._udp.answering_by_udp, now), now)
            else:
                for wireguard in planner.wireguard_keys([key]).values():
                    self._trials.found(wireguard, endpoint, now)
        self._udp.update(now)
        if self._udp.udp_blocked:
            if not was_blocked and planner.is_client():
                # The tunnels with its relays are idle, so nothing else shows that they are broken, too. Direct paths
                # may still work, as those to neighbours do when the router is offline.
                kept_open = {key for key, peer in self._interface.planned.items() if peer.keepalive}
                self._trials.suspect(kept_open - {*planner.wireguard_keys(planner.view.dialled).values()}, now)
            self._trials.mark_all_silent()
        restored = planner.wireguard_keys(self._udp.answering_by_udp - self._udp_restored)
        if restored and self.port.can_pass_on:
            # Large packets have to get through, too. Members of an older version do not answer probes.
            older = planner.decrypted_members
            restored = {key: wg for key, wg in restored.items() if wg in self._probes.answered or key in older}
        if restored:
            self._udp_restored |= restored.keys()
            self._trials.hurry(self._trials.open, now)

    # Reports to other actors.

    def _report_tunnels(self, stats: Mapping[bytes, PeerStats], now: float) -> list[Message]:
        planner, view, last = self._planner, self._planner.view, self._report
        silent = planner.silent(self._trials.silent)
        proven = planner.proven(self._probes.answered)
        direct = planner.direct_handshakes(stats) | proven & view.dialled.keys()
        # A tunnel that uses a relay answers. Only the probes show whether it would without the relay.
        for key in {*view.detours, *view.silent} & planner.relayed.keys() - proven:
            tunnel = stats.get(view.members[key].certified.wireguard)
            if tunnel is not None and tunnel.endpoint is not None and planner.is_served_by_tcp(key, tunnel.endpoint):
                planner.found(key, tunnel.endpoint)
            else:
                silent.setdefault(key, last.silent.get(key) or m.Silence(now, ()))
        restored, udp_blocked = self._udp_restored, self._udp.udp_blocked
        same = (silent.keys(), direct, restored, udp_blocked) == (
            last.silent.keys(),
            last.direct_works,
            last.udp_restored,
            last.udp_blocked,
        )
        if same and (len(silent) > MOST_DETAILED or all(silent[key].tried == last.silent[key].tried for key in silent)):
            return []
        endpoints = self._underlay.own_endpoints(view.listen_port) if silent else ()
        self._report = m.TunnelsSeen(self._mesh, last.version + 1, silent, direct, endpoints, restored, udp_blocked)
        return [self._report]

    def _report_traffic(self, active: frozenset[NodeKey]) -> list[Message]:
        """Report the members with which this host exchanges packets. If there are none, let the next packet wake the
        actor."""
        if active:
            self._set_idle(None)
        elif not self._trials.busy:
            self._set_idle(self._underlay.traffic_descriptor())
        view = self._planner.view
        negotiates = self._planner.is_client() or view.dialled or view.detours
        if not negotiates or (not active and self._traffic_version):
            return []
        self._traffic_version += 1
        return [
            m.TunnelsUsed(self._mesh, self._traffic_version, active, self._underlay.own_endpoints(view.listen_port))
        ]


def _is_by_tcp(endpoint: Endpoint | None) -> bool:
    return endpoint is not None and endpoint.host == LOCALHOST
