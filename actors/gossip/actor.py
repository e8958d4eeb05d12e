"""The actor that owns the sockets between nodes. It passes incoming messages to the actors of their mesh, and sends the
messages of these actors to other nodes.

One connection to a node serves all meshes. It is closed when nobody has used it for a while. A node is dialled when
there is a message for it. A watched node is also dialled when its connection ends.

A message to be sent waits in `send_queue`. When the inbox is empty, the actor sends and reads in turn, a slice at a
time. `outbox` finds the connection for each message.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from random import Random

from actors.gossip.catch_ups import CatchUps
from actors.gossip.heartbeats import UdpHeartbeats
from actors.gossip.outbox import Outbox
from actors.gossip.own_addresses import OwnAddresses
from actors.gossip.peer_search import PeerSearch
from actors.gossip.send_queue import SendQueue
from actors.runtimes.address import ActorKind
from actors.runtimes.base import Actor
from actors.runtimes.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import node_key, x25519_public
from smeg.edges.gossip.connections import TIMER_SLACK
from smeg.edges.gossip.dial_back import DialBacks
from smeg.edges.gossip.events import (
    AddressReported,
    ClosedIdle,
    Connected,
    ConnectFailed,
    Disconnected,
    Event,
    InboundClosed,
    InboundOpened,
    Reason,
    TcpConnected,
)
from smeg.edges.gossip.key_queries import KeyQueries
from smeg.edges.gossip.transport import Inbound, Transport
from smeg.edges.gossip.wireguard_over_tcp import TunnelSockets
from smeg.edges.gossip.zmq_sockets import Limits
from smeg.edges.system.suspend_time import suspended_seconds
from smeg.edges.underlay.resolver import Resolver
from smeg.errors import LocalError, Problem, RemoteError
from smeg.liveness.member_rtts import MemberRtts
from smeg.liveness.monitored_links import MonitoredLinks, Outcome
from smeg.local.connectivity.suspend_and_roaming import Interruptions
from smeg.local.startup import Keys
from smeg.membership.address_book import AddressBook
from smeg.replacing import replace
from smeg.schedule import Schedule

COUNT_EVERY = 2.0
"""Seconds between two reports of the counters."""
QUIET_COUNT_SECONDS = 10.0
"""The time between two reports while only the datagrams of heartbeats arrive."""
MEASURE_EVERY = 1.0
"""Seconds between two measurements of the round-trip times of all connections. An upload makes a link slow at once, and
the other actors have to know that before they give up its tunnel."""
MAX_HOSTS = 1024
"""Addresses of other nodes that are remembered for each mesh."""
LIMITS = Limits()
CLIENT_LIMITS = replace(LIMITS, keepalive=30.0, unacknowledged=1.5)
"""The limits of a client, and of a peer that cannot be dialled. If its NAT has silently forgotten it, the heartbeats of
its peers stop, and it pings the peers. The kernel ends the connections 1.5 s later, and the node dials again."""
OUTCOMES = {
    Reason.REFUSED: Outcome.REFUSED,
    Reason.UNREACHABLE: Outcome.SILENT,
    Reason.CLOSED: Outcome.ACCEPTED,
    Reason.NO_HANDSHAKE: Outcome.ACCEPTED,
    Reason.HANDSHAKE_TIMEOUT: Outcome.ACCEPTED,
    Reason.DENIED: Outcome.ACCEPTED,
    Reason.NO_ANSWER: Outcome.ACCEPTED,
}
"""The meaning of a failed attempt for the endpoint. For other reasons, the endpoint was not even tried."""


class GossipActor(Actor):
    kind = ActorKind.GOSSIP

    def __init__(
        self,
        runtime: Runtime,
        keys: Keys,
        address: str,
        port: int,
        limits: Limits = LIMITS,
    ) -> None:
        super().__init__(runtime)
        self._keys = keys
        self._bind = (address, port)
        self._own = node_key(keys.identity)
        self._own_curve = x25519_public(keys.curve)
        self._limits = limits
        self._fast_keepalive = limits.keepalive == CLIENT_LIMITS.keepalive
        self._random: Random = runtime.random(self.name)
        self._address_book = AddressBook()
        self._watched = MonitoredLinks(self._address_book, self._random)
        self._lines = MemberRtts(self._address_book)
        self._resolver = Resolver()
        self._search = PeerSearch(self._own, self._address_book, self._resolver)
        self._outbox: Outbox | None = None
        """None until `begin` has opened the sockets."""
        self._dial_backs = DialBacks(keys.curve)
        self._key_queries = KeyQueries(self._resolver, self._random)
        self._tunnels = TunnelSockets(lambda mesh, key, data: self.outbox.send_packets(mesh, key, data, runtime.now()))
        self._reached_hosts: dict[str, frozenset[str]] = {}
        """The hosts at which other nodes were reached, by mesh."""
        self._addresses = OwnAddresses(self._address_book, runtime.now())
        self._interruptions = Interruptions(self._addresses.local, suspended_seconds())
        self._listen_problem: Problem | None = None
        """Why this actor does not listen at the configured address."""
        self._unknown_senders = 0
        self._counted_at = self._count_at = self._measure_at = 0.0
        self._queue = SendQueue(self._address_book.is_peer)
        self._catch_ups = CatchUps(self._queue)
        self._has_received = False
        """Whether a message has come since the last measurement. On idle connections the kernel measures nothing."""
        self._beats = UdpHeartbeats(self._address_book)
        self._only_datagrams = False
        """Whether nothing but datagrams of heartbeats came or went since the last `act`. They give it no work."""

    @property
    def outbox(self) -> Outbox:
        assert self._outbox is not None, "the actor has begun"
        return self._outbox

    @property
    def transport(self) -> Transport:
        return self.outbox.transport

    def begin(self, now: float) -> Iterable[Message]:
        address, port = self._bind
        transport = Transport(self._keys.curve, address, port, self._limits, self._random)
        transport.answer_key_queries(self._address_book.meshes)
        transport.dial_only(self._address_book.may_dial)
        self._outbox = Outbox(transport, self._address_book, self._resolver, self._beats)
        self._resolver.listen(lambda: self.address.tell(m.HostnameResolved()))
        self._watch()
        self._count_at = now + COUNT_EVERY
        return [m.GossipReady(transport.port, self._addresses.local)]

    def _watch(self) -> None:
        always = self.transport.descriptor(), self._tunnels.descriptor, *self._addresses.descriptors
        self.address.watch(always if self._beats.is_polled else (*always, self._beats.descriptor))

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        out = self._slept_or_moved(self._interruptions.daemon_runs(now, self.next_deadline(), suspended_seconds()), now)
        match message:
            case m.Readable(descriptors) if descriptors == {self._beats.descriptor}:
                out += self._beats.read(self.transport, now)
                self._only_datagrams &= self._beats.paused_until is None
            case m.Spread() | m.SendMember() | m.SendNonMember():
                self._queue.put(message)
            case _:
                self._only_datagrams = False
                out += self._handle(message, now)
        return out

    def _handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Readable():
                self._count_at = min(self._count_at, self._counted_at + COUNT_EVERY)
                self._addresses.check_kernel(now)
                self._tunnels.forward_packets(now)
            case m.SendToKeyHolders():
                self.outbox.send_to_holders(message, now)
            case m.CatchUp():
                self._catch_ups.ask(message)
            case m.MonitoredMembers():
                self.transport.end_backing_off(self._watched.set_monitored(message), now)
            case m.IsolationChanged():
                return self._search.isolation_changed(message, now)
            case m.Dial():
                self._address_book.dialled(message)
                self.outbox.dial(message.curve, message.endpoints, now)
                if self.transport.reaches(message.curve):
                    return [m.ContactReached(message.mesh, message.curve)]
                unresolved = self._resolver.unresolved(message.endpoints)
                reason = "the name does not resolve"
                return [m.LinkFailed(message.mesh, message.curve, endpoint, reason) for endpoint in unresolved]
            case m.MembersChanged():
                self._members_changed(message, now)
                self._follow_role(now)
                return self._addresses.changes()
            case m.MembersFoundAt():
                self._address_book.set_code_endpoints(message)
            case m.DialBack():
                self._dial_backs.begin(message, self._resolver.endpoints, now)
            case m.QueryKeys():
                self._key_queries.begin(message, now)
            case m.ListenAt():
                return self._listen(message)
            case m.MeshStopped(mesh):
                self._send_all(now)
                self.outbox.mesh_stopped(mesh)
                self._catch_ups.mesh_stopped(mesh)
                self._address_book.mesh_stopped(mesh)
                self._watched.mesh_stopped(mesh)
                self._search.mesh_stopped(mesh)
                self.transport.admit(self._address_book.curves)
                self._tunnels.stop(mesh)
                self._reached_hosts.pop(mesh, None)
            case m.InterfaceReady():
                self._tunnels.set_port(message.mesh, message.listen_port)
            case m.PathsChanged():
                self._tunnels.set_members(message.mesh, message.by_tcp, now, message.served_by_tcp)
            case m.HostnameResolved():
                self.outbox.name_resolved(now)
        return []

    def settle(self, now: float) -> Iterable[Message]:
        self._send_slice(now)
        is_deadline_far = now + TIMER_SLACK < (self.next_deadline() or now)
        if self._only_datagrams and is_deadline_far and not self._has_backlog():
            return self._beats.read(self.transport, now) if self._beats.is_polled else []
        # Read before `act`, so that an attempt whose answer has arrived does not time out.
        out = self._read_and_send(now)
        self._only_datagrams = True
        return [*out, *super().settle(now)]

    def end(self) -> None:
        self._send_all(self.runtime.now())
        super().end()

    def problems(self) -> Iterable[Problem]:
        return [*self.transport.problems(), *([self._listen_problem] if self._listen_problem is not None else [])]

    def close(self) -> None:
        self.address.watch(())
        self._addresses.close()
        self._resolver.close()
        self._dial_backs.close()
        self._key_queries.close()
        self._tunnels.close()
        self._beats.close()
        if self._outbox is not None:
            self.transport.close()

    def _members_changed(self, message: m.MembersChanged, now: float) -> None:
        before = {curve: self._address_book.endpoints_of(curve) for curve in self.transport.dialled()}
        self._address_book.members_changed(message)
        self._lines.members_changed()
        self._catch_ups.members_changed(message.mesh, message.with_hidden)
        self.transport.admit(self._address_book.curves)
        for curve, former in before.items():
            moved = self._address_book.endpoints_of(curve)
            if former and moved and moved != former and (resolved := self.outbox.resolve(moved, now)):
                self.transport.moved(curve, resolved, now)

    def _follow_role(self, now: float) -> None:
        """A client does not wake up for heartbeats. A node behind NAT has to notice soon when the NAT has dropped a
        connection. Neither holds on a metered link, where heartbeats are rare."""
        is_client = self._address_book.is_client(self._own)
        if is_client is None:
            return
        is_metered = self._address_book.is_metered(self._own)
        if self._beats.is_polled != (is_client and not is_metered):
            self._beats.is_polled = is_client and not is_metered
            self._watch()
        fast = self._address_book.is_undiallable(self._own) and not is_metered
        if fast != self._fast_keepalive:
            self._fast_keepalive = fast
            self.transport.set_keepalive(CLIENT_LIMITS if fast else LIMITS, now)

    def _listen(self, message: m.ListenAt) -> Iterable[Message]:
        self._listen_problem = None
        if (message.address, message.port) == self._bind:
            return []
        try:
            self.transport.listen(message.address, message.port)
        except LocalError as error:
            self._listen_problem = error.problem
            return []
        self._bind = (message.address, message.port)
        return [m.GossipReady(self.transport.port, self._addresses.local)]

    def _refresh_addresses(self, now: float) -> Iterable[Message]:
        if gone := self._addresses.refresh(now):
            self.transport.addresses_lost(gone, now)
        changes = self._addresses.changes()
        self._ask_for_own_address(now)
        return [*self._slept_or_moved(self._interruptions.addresses_read(self._addresses.local), now), *changes]

    def _slept_or_moved(self, message: m.SleptOrMoved | None, now: float) -> list[Message]:
        if message is None:
            return []
        self._only_datagrams = False
        if message.has_moved:
            self._watched.host_moved()
        self._resolver.network_changed()
        self.outbox.name_resolved(now)
        self.transport.reset_backoff(now)
        self._search.begin_again(now)
        return [message]

    def _has_backlog(self) -> bool:
        return bool(self._queue) or self._catch_ups.has_pending or self.transport.pending()

    def _send_slice(self, now: float) -> None:
        if self._queue:
            for message in self._queue.take(self._limits.batch):
                if isinstance(message, m.Spread):
                    self._only_datagrams &= self.outbox.spread(message, now)
                else:
                    self._only_datagrams = False
                    self.outbox.send(message, now)

    def _send_all(self, now: float) -> None:
        """The last messages of a mesh or of the daemon say that this node leaves or restarts."""
        while self._queue:
            self._send_slice(now)

    def _read_and_send(self, now: float) -> list[Message]:
        """One batch only: the actors that wait for its messages and answers get them when this returns."""
        out: list[Message] = []
        self._catch_ups.after_send(self.transport.fair_queue_round(), now)
        batch = self.transport.receive(now)
        self._has_received |= bool(batch.messages)
        for inbound in batch.messages:
            try:
                out += self._route(inbound, now)
            except RemoteError:
                self._unknown_senders += 1
        out += self._handle_events(batch.events, now)
        # Each socket has given a whole batch, or was empty.
        answers = self._catch_ups.poll_replies(self._limits.batch, batch.more)
        self._send_slice(now)
        read_datagrams = self._beats.read_now if answers else self._beats.read
        return [*out, *read_datagrams(self.transport, now), *answers]

    def _route(self, inbound: Inbound, now: float) -> list[m.Received]:
        """The message for the actors of its mesh, unless this actor handles it itself. Raises `RemoteError`."""
        received = self._address_book.receive(inbound.curve, inbound.mesh, inbound.channel, inbound.payload)
        if inbound.arrived_at is not None:
            received = replace(received, arrived_at=inbound.arrived_at)
        if received.sender is not None:
            self._catch_ups.heard(received.mesh, received.sender, inbound.arrived_at or now)
        match received.channel:
            case m.Channel.TUNNEL:
                if received.sender is not None:
                    self._tunnels.receive(received.mesh, received.sender, received.payload, now)
                return []
            case m.Channel.HEARTBEAT:
                return [] if self._beats.intercept(received, self.transport, self._bind[0], now) else [received]
            case m.Channel.DIAL_BACK:
                return [replace(received, address=inbound.address, rtt=inbound.rtt)]
        return [received]

    def act(self, schedule: Schedule) -> list[Message]:
        """Do everything that is due."""
        now = schedule.now
        schedule.wake_at(self._beats.paused_until)
        out = [*self._handle_events(self.transport.act(schedule), now)]
        out += self._dial_backs.poll(schedule)
        out += self._key_queries.poll(self.outbox.resolve, schedule)
        self._redial(schedule)
        out += self._search.act(self.outbox, schedule)
        self.outbox.expire(schedule)
        if schedule.is_due(self._addresses.refresh_at):
            out += self._refresh_addresses(now)
        if self._has_received and now >= self._measure_at:
            self._has_received = False
            self._measure_at = now + MEASURE_EVERY
            for curve, rtt in self.transport.rtts().items():
                self._lines.measured(curve, rtt)
        if schedule.is_due(self._count_at, TIMER_SLACK):
            self._counted_at, self._count_at = now, now + QUIET_COUNT_SECONDS
            out.append(self._counters())
        if self._has_backlog():
            schedule.wake_at(now)
        return [*out, *self._tunnels.poll(schedule), *self._lines.changes()]

    def _redial(self, schedule: Schedule) -> None:
        for due in self._watched.due(schedule):
            if self.transport.reaches(due.curve):
                self._watched.reached(due.curve)
                continue
            endpoints = self.outbox.resolve(due.endpoints, schedule.now)
            dialled = self.transport.redial(due.curve, endpoints, due.first, schedule.now)
            self._watched.set_dialled_endpoints(due.curve, dialled)

    def _counters(self) -> m.GossipCounted:
        counts = Counter(self.transport.counters())
        counts.update(self._beats.counts)
        counts["connections"] = counts["connections-in"] + counts["connections-out"]
        counts["dropped-stranger"] = self._unknown_senders + self.outbox.unknown_receivers
        counts["dropped-no-answer"] = self.outbox.unanswered
        counts["dropped-queue-full"] += self._queue.dropped
        counts["dropped-tunnel"] = self._tunnels.dropped
        return m.GossipCounted(dict(counts))

    def _handle_events(self, events: tuple[Event, ...], now: float) -> Iterable[Message]:
        out: list[Message] = []
        for event in events:
            match event:
                case AddressReported(self._own_curve) | ConnectFailed(self._own_curve):
                    # This node dials its own key only to look for a twin, and usually there is none.
                    pass
                case AddressReported(curve, address):
                    if curve in self._address_book.curves:
                        out += self._slept_or_moved(self._interruptions.address_reported(curve, address, now), now)
                    self._addresses.discovery.add_report(curve, address)
                    out += self._addresses.changes()
                    self._ask_for_own_address(now)
                case InboundOpened(curve, rtt):
                    self._lines.measured(curve, rtt)
                case TcpConnected(curve, rtt):
                    self._lines.measured(curve, rtt)
                    self.outbox.hold_until(curve, now + self._limits.handshake_timeout(rtt, handshake_done=True))
                    members = {mesh for mesh, _ in self._address_book.members_with(curve)}
                    as_stranger = (mesh for mesh in self._address_book.meshes_of(curve) if mesh not in members)
                    out += [m.LinkAccepted(mesh, curve, rtt) for mesh in as_stranger]
                case ClosedIdle(curve):
                    self._addresses.discovery.forget(curve)
                case Connected(curve, endpoint):
                    out += [*self._watched.connected(curve, endpoint), *self._remember_host(curve, endpoint)]
                    self.outbox.flush(curve)
                case Disconnected(curve) | InboundClosed(curve):
                    self._beats.disconnected(curve)
                    if isinstance(event, Disconnected):
                        self._addresses.discovery.forget(curve)
                    if not self.transport.reaches(curve):
                        self._watched.disconnected(curve, now)
                case ConnectFailed():
                    out += self._connect_failed(event, now)
        return out

    def _ask_for_own_address(self, now: float) -> None:
        """Dial one more member if the dialled ones do not agree on the address of this host."""
        if self._address_book.is_client(self._own) is False and self._addresses.ask_another():
            others = set(self._address_book.peers(but=self._own)).difference(self.transport.dialled())
            if others:
                curve = self._random.choice(sorted(others))
                self.outbox.dial(curve, self._address_book.endpoints_of(curve), now)

    def _remember_host(self, curve: bytes, endpoint: Endpoint) -> Iterable[Message]:
        """Remember the host at which a node was reached. WireGuard will look for the node there first."""
        for mesh in self._address_book.meshes_of(curve):
            before = self._reached_hosts.get(mesh, frozenset())
            if endpoint.host not in before and len(before) < MAX_HOSTS:
                self._reached_hosts[mesh] = before | {endpoint.host}
                yield m.HostsReached(mesh, self._reached_hosts[mesh])

    def _connect_failed(self, event: ConnectFailed, now: float) -> Iterable[Message]:
        """Report a failed attempt to every mesh for which the key was dialled, and to the failure detector."""
        curve, endpoint, reason = event.curve, event.endpoint, event.reason
        self._resolver.resolve_again(self._address_book.endpoints_of(curve), now)
        self._search.connect_failed(event, self.transport)
        silent = reason is Reason.UNREACHABLE
        put_off = reason in (Reason.HANDSHAKE_TIMEOUT, Reason.NO_ANSWER)
        meshes = self._address_book.meshes_of(curve)
        failures = [m.LinkFailed(mesh, curve, endpoint, str(reason), silent, put_off) for mesh in meshes]
        if self.transport.reaches(curve):
            self._watched.reached(curve)
            return failures
        return [*failures, *self._watched.attempt_failed(curve, endpoint, OUTCOMES.get(reason, Outcome.UNTRIED), now)]
