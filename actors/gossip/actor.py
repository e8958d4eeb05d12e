"""Runs the gossip transport: routes incoming messages to the actors of their mesh, and sends those actors' messages.

One CurveZMQ connection to a node, identified by its public key (`curve`), serves all meshes. It is dialled on demand
and closed when idle. Outgoing messages wait in a queue. When the inbox is empty, the actor sends and reads alternately
in batches, so that neither direction starves the other. The connections also carry WireGuard over TCP (`_tunnels`).

The actor also tests whether a member can be dialled (`DialBack`), sends to every daemon that has a given key
(`SendToKeyHolders`), and answers flush barriers (`CatchUp`) once it has worked off its backlog.
"""

from collections import Counter
from collections.abc import Iterable

from actors.gossip.edges import events
from actors.gossip.edges.base_transport import BaseTransport, Inbound
from actors.gossip.edges.calls import Calls
from actors.gossip.edges.catch_ups import FlushBarriers
from actors.gossip.edges.connections import TIMER_SLACK
from actors.gossip.edges.dispatcher import Dispatcher
from actors.gossip.edges.heartbeats import UdpHeartbeats
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link_monitor import LinkMonitor
from actors.gossip.edges.own_addresses import OwnAddresses
from actors.gossip.edges.peer_search import PeerSearch
from actors.gossip.edges.send_queue import SendQueue
from actors.gossip.edges.system import SYSTEM_IO, GossipIo
from actors.gossip.edges.udp_heartbeats import HeartbeatChannel
from actors.gossip.edges.violations import Violations
from actors.gossip.mailbox import Inbox, Outbox
from actors.gossip.suspend_and_roaming import SuspendAndRoamingDetector
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.documents.keys import node_key, x25519_public
from smeg.errors import LocalError, Problem, RemoteError
from smeg.model.membership.startup import Keys
from smeg.paths.address_book import AddressBook
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

REPORT_INTERVAL = 2.0
QUIET_REPORT_INTERVAL = 10.0
"""Seconds between two reports of the counters: in general, and while only UDP heartbeats arrive."""
LIMITS = Limits()


class GossipActor(Actor[Inbox, Outbox]):
    kind = ActorKind.GOSSIP

    def __init__(
        self,
        runtime: Runtime,
        keys: Keys,
        address: str,
        port: int,
        limits: Limits = LIMITS,
        fast_keepalive: bool = False,
        io: GossipIo = SYSTEM_IO,
    ) -> None:
        super().__init__(runtime)
        self._io = io
        self._keys = keys
        self._bind_address = address
        self._bind_port = port
        self._own = node_key(keys.identity)
        self._own_curve = x25519_public(keys.curve)
        self._limits = limits
        self._fast_keepalive = fast_keepalive
        self._random = runtime.random(self.name)
        self._address_book = AddressBook()
        self._links = LinkMonitor(self._address_book, self._random, io.proxy_may_rescue)
        self._violations = Violations(self._address_book)
        self._resolver = io.resolver()
        self._search = PeerSearch(self._own, self._address_book, self._resolver, io.has_route)
        self._calls = Calls(self._address_book, limits)
        self._dispatcher: Dispatcher | None = None
        self._dial_backs = io.dial_backs(keys.curve)
        self._key_queries = io.key_queries(self._resolver, self._random)
        self._tunnels = io.tunnels(lambda mesh, key, data: self.dispatcher.send_packets(mesh, key, data, runtime.now()))

        self._addresses = OwnAddresses(self._own, self._address_book, self._random, io, runtime.now())
        self._address_book.is_on_link = self._addresses.is_on_link
        self._interruptions = SuspendAndRoamingDetector(
            self._addresses.local, io.suspended_seconds(), self._addresses.sources
        )

        self._listen_problem: Problem | None = None
        self._unknown_senders = 0
        self._last_report_at = 0.0
        self._next_report_at = 0.0
        self._queue = SendQueue(self._address_book.is_peer)
        self._barriers = FlushBarriers(self._queue)
        datagrams = HeartbeatChannel(io.heartbeat_sockets(self._log_socket_error), runtime.entropy)
        self._heartbeats = UdpHeartbeats(self._address_book, datagrams)
        self._needs_act = True
        """Whether anything but UDP heartbeats came or went since the last `act`, or reading them is paused."""

    @property
    def dispatcher(self) -> Dispatcher:
        assert self._dispatcher is not None, "`begin` has opened the sockets"
        return self._dispatcher

    @property
    def transport(self) -> BaseTransport:
        return self.dispatcher.transport

    def begin(self, now: float) -> Iterable[Outbox]:
        limits = self._limits.with_fast_keepalive() if self._fast_keepalive else self._limits
        transport = self._io.transport(self._keys.curve, self._bind_address, self._bind_port, limits, self._random)
        transport.answer_key_queries(self._address_book.meshes)
        transport.dial_only(self._address_book.may_dial)
        self._dispatcher = Dispatcher(transport, self._address_book, self._resolver, self._heartbeats)
        self._resolver.on_resolved(lambda: self.post(m.HostnameResolved()))
        self._update_watched_descriptors()
        self._next_report_at = now + REPORT_INTERVAL
        return [m.GossipReady(transport.port, self._addresses.local)]

    def _log_socket_error(self, error: OSError) -> None:
        self.runtime.log("warning", "cannot open a UDP socket for heartbeats, so they use TCP", problem=str(error))

    def _update_watched_descriptors(self) -> None:
        descriptors = (self.transport.descriptor(), self._tunnels.descriptor, *self._addresses.descriptors)
        if not self._heartbeats.reads_after_sending:
            descriptors = (*descriptors, self._heartbeats.descriptor)
        self.address.watch(descriptors)

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        interruption = self._interruptions.note_wake_up(now, self.next_deadline(), self._io.suspended_seconds())
        out = self._on_sleep_or_move(interruption, now)
        match message:
            case m.Readable(descriptors) if descriptors == {self._heartbeats.descriptor}:
                out += self._heartbeats.read(self.transport, now)
                self._needs_act |= self._heartbeats.paused_until is not None
            case m.Spread() | m.SendMember() | m.SendNonMember():  # `Spread` goes to several members.
                self._queue.put(message)
            case _:
                self._needs_act = True
                out += self._handle_slow_path(message, now)
        return out

    def _handle_slow_path(self, message: Inbox, now: float) -> Iterable[Outbox]:
        match message:
            case m.Readable():
                self._next_report_at = min(self._next_report_at, self._last_report_at + REPORT_INTERVAL)
                self._addresses.check_kernel(now)
                self._tunnels.forward_packets(now)
            case m.SendToKeyHolders():
                self.dispatcher.send_on_all_connections(message, now)
            case m.CatchUp():
                self._barriers.add_barrier(message)
            case m.MonitoredMembers():
                self.transport.close_stalled(self._links.monitored.set_monitored(message), now)
            case m.LivenessChanged():
                self.transport.nodes_returned(self._links.take_returned(message), now)
                return self._search.liveness_changed(message, now)
            case m.IsolationChanged():
                return self._search.isolation_changed(message, now)
            case m.Dial():
                return self._dial(message, now)
            case m.Call():
                self._calls.begin(message, now)
            case m.MembersChanged():
                self._members_changed(message, now)
                self._adapt_to_role()
                return self._addresses.take_changes()
            case m.MembersFoundAt():
                # Members answered at these endpoints when this node used a join code.
                self._address_book.set_code_endpoints(message)
            case m.DialBack():
                error = self._dial_backs.begin(message, self._resolver.endpoints, now)
                if error:
                    self.runtime.log("warning", "cannot test a member's ports", error=error)
            case m.QueryKeys():  # Ask the nodes at an endpoint for their public keys.
                self._key_queries.begin(message, now)
            case m.CodeBoxes(mesh, boxes):
                self.transport.answer_code_queries(mesh, boxes)
            case m.ListenAt():
                return self._listen(message)
            case m.MeshStopped(mesh):
                self._send_all(now)
                self.dispatcher.mesh_stopped(mesh)
                self._barriers.mesh_stopped(mesh)
                self._address_book.mesh_stopped(mesh)
                self._links.mesh_stopped(mesh)
                self._search.mesh_stopped(mesh)
                self._calls.mesh_stopped(mesh, now)
                self.transport.admit(self._address_book.curves)
                self.transport.answer_code_queries(mesh, ())
                self._tunnels.stop(mesh)
            case m.InterfaceReady():
                self._tunnels.set_port(message.mesh, message.listen_port)
            case m.PathsChanged():
                self._tunnels.set_members(message.mesh, message.by_tcp, now, message.served_by_tcp)
            case m.HostnameResolved():
                self.dispatcher.name_resolved(now)
        return []

    def settle(self, now: float) -> Iterable[Outbox]:
        """Runs after each batch of inbox messages, and at each deadline. It reads, sends, and runs the timers (`act`).
        The fast path skips `act` if no deadline is near, and only UDP heartbeats came or went (`_needs_act`)."""
        self._send_batch(now)
        is_deadline_far = now + TIMER_SLACK < (self.next_deadline() or now)
        if not self._needs_act and is_deadline_far and not self._has_backlog():
            return self._heartbeats.read(self.transport, now) if self._heartbeats.reads_after_sending else []

        # Read before `act`, so that an attempt whose answer has arrived does not time out.
        out = self._read_and_send(now)
        self._needs_act = False
        return [*out, *super().settle(now)]

    def end(self) -> None:
        self._send_all(self.runtime.now())
        super().end()

    def problems(self) -> Iterable[Problem]:
        found = [*self.transport.problems(), *self._violations.problems()]
        if self._listen_problem is not None:
            found.append(self._listen_problem)
        return found

    def close(self) -> None:
        self._addresses.close()
        self._resolver.close()
        self._dial_backs.close()
        self._key_queries.close()
        self._tunnels.close()
        self._heartbeats.close()
        if self._dispatcher is not None:
            self.transport.close()

    def _dial(self, message: m.Dial, now: float) -> Iterable[Outbox]:
        self._address_book.record_dial(message)
        self.dispatcher.dial(message.curve, message.endpoints, now)
        if self.transport.reaches(message.curve):  # The dialled node (the contact) is connected already.
            return [m.ContactReached(message.mesh, message.curve)]
        unresolved = self._resolver.unresolved(message.endpoints)
        return [m.LinkFailed(message.mesh, message.curve, each, "the name does not resolve") for each in unresolved]

    def _members_changed(self, message: m.MembersChanged, now: float) -> None:
        before = {curve: self._address_book.endpoints_of(curve) for curve in self.transport.dialled()}
        self._address_book.members_changed(message)
        self._links.rtts.members_changed()
        # Keep the last arrival times of hidden members (offline ephemeral ones) too, because they may return.
        self._barriers.members_changed(message.mesh, members=message.with_hidden)
        self.transport.admit(self._address_book.curves)

        for curve, old in before.items():
            current = self._address_book.endpoints_of(curve)
            has_moved = old and current and current != old
            if not has_moved:
                continue
            resolved = self.dispatcher.resolve(current, now)
            if resolved:
                self.transport.update_endpoints(curve, resolved, now)

    def _adapt_to_role(self) -> None:
        """A client polls for heartbeats instead of waking up for each. A node behind NAT uses TCP keepalives, to notice
        a dropped mapping soon. Neither applies on a metered link, where heartbeats are rare."""
        is_client = self._address_book.is_client(self._own)
        if is_client is None:
            return

        is_metered = self._address_book.is_metered(self._own)
        should_poll = is_client and not is_metered
        if self._heartbeats.reads_after_sending != should_poll:
            self._heartbeats.reads_after_sending = should_poll
            self._update_watched_descriptors()

        fast = self._address_book.is_undiallable(self._own) and not is_metered
        if fast != self._fast_keepalive:
            self._fast_keepalive = fast
            self.transport.set_keepalive(self._limits.with_fast_keepalive() if fast else self._limits)

    def _listen(self, message: m.ListenAt) -> Iterable[Outbox]:
        self._listen_problem = None
        if (message.address, message.port) == (self._bind_address, self._bind_port):
            return []
        try:
            self.transport.listen(message.address, message.port)
        except LocalError as error:
            self._listen_problem = error.problem
            return []
        self._bind_address = message.address
        self._bind_port = message.port
        return [m.GossipReady(self.transport.port, self._addresses.local)]

    def _refresh_addresses(self, now: float) -> Iterable[Outbox]:
        gone = self._addresses.refresh(now)
        if gone:
            self.transport.addresses_lost(gone, now)
        changes = self._addresses.take_changes()
        self._addresses.confirm_public_address(self.dispatcher, now)
        move = self._interruptions.addresses_read(self._addresses.local, self._addresses.sources)
        return [*self._on_sleep_or_move(move, now), *self._addresses.take_underlay_change(), *changes]

    def _on_sleep_or_move(self, message: m.SleptOrMoved | None, now: float) -> list[Outbox]:
        if message is None:
            return []
        self._needs_act = True
        if message.has_moved:
            self._links.monitored.host_moved()
        self._resolver.network_changed()
        self.dispatcher.name_resolved(now)
        # After an outage, TCP would wait for seconds before its next retransmission.
        self.transport.close_stalled(self.transport.dialled(), now)
        self.transport.reset_backoff(now)
        self._search.restart(now)
        return [message]

    def _has_backlog(self) -> bool:
        return bool(self._queue) or self._barriers.has_pending or self.transport.pending()

    def _send_batch(self, now: float) -> None:
        if not self._queue:
            return
        for message in self._queue.take(self._limits.batch):
            if isinstance(message, m.Spread):
                all_sent_by_udp = self.dispatcher.send_to_many(message, now)
                self._needs_act |= not all_sent_by_udp
            else:
                self._needs_act = True
                self.dispatcher.send(message, now)

    def _send_all(self, now: float) -> None:
        """Flush the queue, because the last messages announce that this node leaves or restarts."""
        while self._queue:
            self._send_batch(now)

    def _read_and_send(self, now: float) -> list[Outbox]:
        """Read and send one batch only, because other actors get the results only when this method returns. A barrier's
        reply must follow all heartbeats that have arrived, so these are then read even while reading is paused."""
        out: list[Outbox] = []
        self._barriers.after_send(connections=self.transport.fair_queue_round(), now=now)

        batch = self.transport.receive(now)
        if batch.messages:
            self._links.note_traffic()
        for inbound in batch.messages:
            try:
                out += self._route(inbound, now)
            except RemoteError:
                self._unknown_senders += 1
        out += self._handle_events(batch.events, now)

        replies = self._barriers.poll_replies(batch.turns, is_more_waiting=batch.more)
        self._send_batch(now)
        read_datagrams = self._heartbeats.read_now if replies else self._heartbeats.read
        return [*out, *read_datagrams(self.transport, now), *replies]

    def _route(self, inbound: Inbound, now: float) -> list[m.Received]:
        """Returns the message for the actors of its mesh, or nothing if it is consumed here. Raises `RemoteError`."""
        received = self._address_book.authorise(inbound.curve, inbound.mesh, inbound.channel, inbound.payload)
        if inbound.arrived_at is not None:
            received = replace(received, arrived_at=inbound.arrived_at)
        if received.sender is not None:
            self._barriers.note_heard(received.mesh, received.sender, inbound.arrived_at or now)
        match received.channel:
            case m.Channel.MEMBERSHIP if received.sender is None:
                self._calls.note_response(received, now)
            case m.Channel.TUNNEL:
                if received.sender is not None:
                    self._tunnels.receive(received.mesh, received.sender, received.payload, now)
                return []
            case m.Channel.HEARTBEAT:
                is_consumed = self._heartbeats.intercept(received, self.transport, self._bind_address, now)
                return [] if is_consumed else [received]
            case m.Channel.DIAL_BACK:
                return [replace(received, address=inbound.address, rtt=inbound.rtt)]
        return [received]

    def act(self, schedule: Schedule) -> list[Outbox]:
        now = schedule.now
        schedule.wake_at(self._heartbeats.paused_until)
        out = self._handle_events(self.transport.act(schedule), now)
        out += self._dial_backs.poll(schedule)
        out += self._key_queries.poll(self.dispatcher.resolve, schedule)
        self._links.redial(self.dispatcher, schedule)
        out += self._search.act(self.dispatcher, schedule)
        self._calls.act(self.dispatcher, schedule)
        self.dispatcher.expire(schedule)
        self._violations.expire(schedule)

        if schedule.is_due(self._addresses.refresh_at):
            out += self._refresh_addresses(now)
        self._links.sample_rtts(self.transport, now)
        if schedule.is_due(self._next_report_at, TIMER_SLACK):
            self._last_report_at = now
            self._next_report_at = now + QUIET_REPORT_INTERVAL
            out.append(self._counters())

        out += self._tunnels.poll(schedule)  # It sends, which may leave a backlog.
        if self._has_backlog():
            schedule.wake_at(now)
        return [*out, *self._links.rtts.take_reports()]

    def _counters(self) -> m.GossipCounted:
        counts = Counter(self.transport.counters())
        counts.update(self._heartbeats.counts)
        counts["connections"] = counts["connections-in"] + counts["connections-out"]
        counts["dropped-stranger"] = self._unknown_senders + self.dispatcher.unknown_receivers
        counts["dropped-no-answer"] = self.dispatcher.unanswered
        counts["dropped-queue-full"] += self._queue.dropped
        counts["dropped-tunnel"] = self._tunnels.dropped
        return m.GossipCounted(dict(counts))

    def _handle_events(self, connection_events: tuple[events.Event, ...], now: float) -> list[Outbox]:
        out: list[Outbox] = []
        for event in connection_events:
            match event:
                case events.AddressReported(self._own_curve) | events.ConnectFailed(self._own_curve):
                    # This node dials its own key only to look for a duplicate identity, and usually there is none.
                    pass
                case events.AddressReported(curve, address):
                    if curve in self._address_book.curves:
                        move = self._interruptions.address_reported(curve, address, now)
                        out += self._on_sleep_or_move(move, now)
                    self._addresses.discovery.add_report(curve, address)
                    out += self._addresses.take_changes()
                    self._addresses.confirm_public_address(self.dispatcher, now)
                case events.InboundOpened(curve, rtt):
                    self._links.rtts.record(curve, rtt)
                case events.TcpConnected(curve, rtt):
                    self.dispatcher.hold_until(curve, now + self._limits.handshake_timeout(rtt, handshake_done=True))
                    out += self._links.accepted(curve, rtt)
                case events.ProtocolViolated():
                    self._violations.record(event, now)
                case events.ClosedIdle(curve):
                    self._addresses.discovery.forget(curve)
                case events.Connected(curve, endpoint):
                    out += self._links.connected(curve, endpoint)
                    self.dispatcher.flush(curve)
                case events.Disconnected(curve) | events.InboundClosed(curve):
                    self._heartbeats.disconnected(curve)
                    if isinstance(event, events.Disconnected):
                        self._addresses.discovery.forget(curve)
                    if not self.transport.reaches(curve):
                        self._links.monitored.disconnected(curve, now)
                case events.ConnectFailed(curve):
                    self._resolver.resolve_again(self._address_book.endpoints_of(curve), now)
                    self._search.connect_failed(event)
                    out += self._links.connect_failed(event, self.transport, now)
        return out
