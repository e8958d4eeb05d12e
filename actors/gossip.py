"""The actor that owns the sockets between nodes. It passes incoming messages to the actors of their mesh, and sends the
messages of these actors to other nodes.

One connection to a node serves all meshes. It is closed when nobody has used it for a while. A node is dialled when
there is a message for it. A watched node is also dialled when its connection ends.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from random import Random

from actors.address import Role
from actors.base import Actor
from actors.beats import Beats
from actors.counted_gossip import CountedGossip
from actors.held_messages import HeldMessages
from actors.own_addresses import OwnAddresses
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import UNMOVED, Message
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, node_key
from smeg.edges.gossip.datagrams import Datagrams
from smeg.edges.gossip.dial_back import Attempts
from smeg.edges.gossip.events import (
    Accepted,
    Connected,
    Crowded,
    CrowdGone,
    Deaf,
    Event,
    Greeted,
    Hearing,
    Idle,
    Lost,
    Parted,
    Reason,
    Refused,
    Seen,
    Unanswered,
)
from smeg.edges.gossip.routers import Limits
from smeg.edges.gossip.transport import CROWDED, Transport
from smeg.edges.system.resolver import Resolver
from smeg.errors import LocalError, Problem, RemoteError
from smeg.liveness.watched_links import Outcome, WatchedLinks
from smeg.local.settings import Keys
from smeg.membership.line_times import LineTimes
from smeg.membership.switchboard import Line, Switchboard
from smeg.moved import departed

MEASURE_EVERY = 10.0
"""seconds between two looks at the round-trip times of all connections. They can be longer for a while, when a
connection is busy."""
MOST_HOSTS = 1024
"""addresses of other nodes that are remembered for each mesh."""
BATCHES = 8
"""batches that are read in one go before other messages get their turn."""
LIMITS = Limits()
CLIENT_LIMITS = replace(LIMITS, keepalive=1.0, unacknowledged=2.0)
"""The limits of a client. If its NAT has silently forgotten the connections, the kernel notices within 2 s. The client
then dials again before any member accuses it."""
OUTCOMES = {
    Reason.UNREACHABLE: Outcome.SILENT,
    Reason.CLOSED: Outcome.ACCEPTED,
    Reason.NO_HANDSHAKE: Outcome.ACCEPTED,
    Reason.PUT_OFF: Outcome.ACCEPTED,
    Reason.DENIED: Outcome.ACCEPTED,
    Reason.NO_ANSWER: Outcome.ACCEPTED,
}
"""The meaning of a failed attempt for the endpoint. For other reasons, the endpoint was not even tried."""

__getattr__ = departed(__name__)


class GossipActor(Actor):
    role = Role.GOSSIP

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
        self._limits = limits
        self._attends = limits.keepalive == CLIENT_LIMITS.keepalive
        """Whether dead connections are noticed soon, by the limits of a client."""
        self._random: Random = runtime.random(self.name)
        self._switchboard = Switchboard()
        self._watched = WatchedLinks(self._switchboard, self._random)
        self._lines = LineTimes(self._switchboard)
        self._resolver = Resolver()
        self._transport: Transport | None = None
        self._dial_backs = Attempts(keys.curve)
        self._datagrams = Datagrams(self._send_datagrams)
        self._made: dict[str, m.LinksMade] = {}
        """The hosts at which other nodes were reached, by mesh."""
        self._addresses = OwnAddresses(self._switchboard, runtime.now())
        self._deaf: set[str] = set()
        """The codes of the problems that keep connections from being accepted."""
        self._unbound = ""
        """The code of the problem that keeps it from listening at the configured address. Empty if there is none."""
        self._refused = 0
        self._measure_at = 0.0
        self._counted = CountedGossip()
        self._held = HeldMessages()
        self._beats = Beats(self._switchboard, self._places)

    @property
    def transport(self) -> Transport:
        assert self._transport is not None, "begin opened it"
        return self._transport

    def begin(self, now: float) -> Iterable[Message]:
        address, port = self._bind
        self._transport = Transport(self._keys.curve, address, port, self._limits, self._random)
        self._resolver.listen(lambda: self.address.tell(m.Resolved()))
        beside = self._datagrams.descriptor, self._beats.descriptor, *self._addresses.descriptors
        self.address.watch((self._transport.descriptor(), *beside))
        self._counted.begin(now)
        return [m.GossipReady(self._transport.port, self._addresses.local)]

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Readable() if message.descriptors == {self._beats.descriptor}:
                return self._unless_moved(self._beats.read(self.transport, now))
            case m.Readable():
                self._addresses.notice(now)
                self._datagrams.collect(now)
                return self._read(now)
            case m.Spread():
                return [] if self._spread(message, now) else UNMOVED
            case m.SendMember() | m.SendGuest():
                self._send(message, now)
            case m.Watched():
                self._watched.set_watched(message)
            case m.Dial():
                self._switchboard.dialled(message)
                self._dial(message.curve, message.endpoints, now)
                nowhere = self._resolver.unresolved(message.endpoints)
                reason = "the name does not resolve"
                return [m.LinkFailed(message.mesh, message.curve, endpoint, reason) for endpoint in nowhere]
            case m.MembersChanged():
                self._members_changed(message, now)
                self._attend(now)
                return self._addresses.changes()
            case m.MembersFoundAt():
                self._switchboard.found_at(message)
            case m.DialBack():
                self._dial_backs.begin(message, self._resolver.endpoints, now)
            case m.ListenAt():
                return self._listen(message)
            case m.MeshStopped(mesh):
                self._switchboard.mesh_stopped(mesh)
                self._watched.mesh_stopped(mesh)
                self._lines.mesh_stopped(mesh)
                self.transport.admit(self._switchboard.curves)
                self._datagrams.stop(mesh)
                self._made.pop(mesh, None)
            case m.DeviceReady():
                self._datagrams.listens(message.mesh, message.listen_port)
            case m.PathsChanged():
                self._datagrams.begin(message.mesh, message.by_tcp, now)
            case m.Resolved():
                for curve, endpoints in self._held.endpoints().items():
                    self._dial(curve, endpoints, now)
                for curve in self.transport.dialled():
                    if not self.transport.reaches(curve):
                        self._dial(curve, self._switchboard.endpoints_of(curve), now)
            case m.Tick():
                return self._tick(now)
        return []

    def settle(self, now: float) -> Iterable[Message]:
        return [*self._datagrams.changes(now), *self._lines.changes(), *self._count(now)]

    def next_deadline(self) -> float | None:
        if self._transport is not None and self._transport.pending():
            return 0.0
        soonest = min(self._counted.wake_at, self._addresses.look_at)
        own = self.transport.next_deadline() if self._transport is not None else None
        back = self._dial_backs.next_deadline(self.runtime.now())
        parts = self._held, self._watched, self._datagrams
        return min(at for at in (soonest, own, back, *(part.next_deadline() for part in parts)) if at is not None)

    def close(self) -> None:
        self.address.watch(())
        self._addresses.close()
        self._resolver.close()
        self._dial_backs.close()
        self._datagrams.close()
        self._beats.close()
        if self._transport is not None:
            self._transport.close()

    def _members_changed(self, message: m.MembersChanged, now: float) -> None:
        before = {curve: self._switchboard.endpoints_of(curve) for curve in self.transport.dialled()}
        self._switchboard.members_changed(message)
        self._lines.members_changed()
        self.transport.admit(self._switchboard.curves)
        for curve, places in before.items():
            moved = self._switchboard.endpoints_of(curve)
            if places and moved and moved != places and (known := self._places(moved, now)):
                self.transport.follow(curve, known, now)

    def _attend(self, now: float) -> None:
        """If this node is a client now, notice soon when a NAT has forgotten its connections. Clients on metered lines
        do not."""
        is_client = self._switchboard.is_client(self._own)
        attends = is_client and not self._switchboard.is_metered(self._own)
        if attends is not None and attends != self._attends:
            self._attends = attends
            self.transport.attend(CLIENT_LIMITS if attends else LIMITS, now)

    def _listen(self, message: m.ListenAt) -> Iterable[Message]:
        over = [m.AlarmOver("", self._unbound)] if self._unbound else []
        self._unbound = ""
        if (message.address, message.port) == self._bind:
            return over
        try:
            self.transport.listen(message.address, message.port)
        except LocalError as error:
            self._unbound = error.problem.code
            return [*over, m.Alarm("", error.problem)]
        self._bind = (message.address, message.port)
        return [*over, m.GossipReady(self.transport.port, self._addresses.local)]

    def _look(self, now: float) -> Iterable[Message]:
        """Look at this host's own addresses."""
        if gone := self._addresses.look(now):
            self.transport.lose(gone, now)
        changes = self._addresses.changes()
        self._ask_another(now)
        return changes

    def _read(self, now: float) -> Iterable[Message]:
        out: list[Message] = []
        for _ in range(BATCHES):
            batch = self.transport.receive(now)
            for inbound in batch.messages:
                try:
                    found = self._switchboard.receive(inbound.curve, inbound.mesh, inbound.channel, inbound.payload)
                    if found.channel is m.Channel.TUNNEL:
                        if found.sender is not None:
                            self._datagrams.receive(found.mesh, found.sender, found.payload, now)
                        continue
                except RemoteError:
                    self._refused += 1
                    continue
                of_beats = found.channel is m.Channel.HEARTBEAT
                if not (of_beats and self._beats.take(found, self.transport, self._bind[0], now)):
                    known = replace(found, address=inbound.address, line=inbound.line) if inbound.address else found
                    out.append(known)
            out += self._tell(batch.events, now)
            if not batch.more:
                break
        return out + self._beats.read(self.transport, now)

    def _send(self, message: m.SendMember | m.SendGuest, now: float) -> None:
        try:
            line = self._switchboard.line(message)
        except RemoteError:
            self._refused += 1
            return
        if self._reaches(line):
            self._put(line.curve, message)
        else:
            self._hold(line, message, now)

    def _unless_moved(self, out: list[Message]) -> Iterable[Message]:
        """Emit these messages. If no connection was touched, nothing else has to be checked, so return `UNMOVED`."""
        if not out or self.transport.pending():
            return out
        self.emit(out)
        return UNMOVED

    def _spread(self, message: m.Spread, now: float) -> bool:
        """Send a message to several members. Returns whether anything was done beside sending datagrams."""
        reached: list[bytes] = []
        held = False
        for key in message.to:
            try:
                line = self._switchboard.member(message.mesh, key)
            except RemoteError:
                self._refused += 1
                continue
            if not self._reaches(line):
                self._hold(line, m.SendMember(message.mesh, message.channel, key, message.payload), now)
                held = True
            elif not self._beats.send(line, message, self.transport, now):
                reached.append(line.curve)
        if reached:
            self.transport.spread(reached, message.mesh, message.channel.value, message.payload)
        return held or bool(reached) or self.transport.pending()

    def _reaches(self, line: Line) -> bool:
        """Whether to send a message now, because there is a connection, or no endpoint at which to make one. Messages
        that have waited for the connection are sent first."""
        if not self.transport.reaches(line.curve):
            return not line.endpoints
        self._let_go(line.curve)
        return True

    def _hold(self, line: Line, message: m.SendMember | m.SendGuest, now: float) -> None:
        self._dial(line.curve, line.endpoints, now)
        self._held.add(line.curve, line.endpoints, message, now)

    def _let_go(self, curve: bytes) -> None:
        for message in self._held.take(curve):
            self._put(curve, message)

    def _put(self, curve: bytes, message: m.SendMember | m.SendGuest) -> None:
        self.transport.send(curve, message.mesh, message.channel.value, message.payload)

    def _send_datagrams(self, mesh: str, key: NodeKey, payload: bytes) -> bool:
        """Send WireGuard packets over the gossip connection. They do not wait for a connection. Returns whether they
        were sent."""
        try:
            line = self._switchboard.member(mesh, key)
        except RemoteError:
            return False
        if self._reaches(line):
            return self.transport.send(line.curve, mesh, m.Channel.TUNNEL.value, payload)
        self._dial(line.curve, line.endpoints, self.runtime.now())
        return False

    def _dial(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        known = self._places(endpoints, now)
        if known:
            self.transport.dial(curve, known, now)

    def _places(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """The literal addresses of these endpoints, without the one of this daemon's own socket."""
        known = self._resolver.in_order(endpoints, now)
        port = self.transport.port
        return tuple(each for each in known if each.port != port or not self._resolver.is_here(each.host, now))

    def _redial(self, now: float) -> None:
        for due in self._watched.due(now):
            if self.transport.reaches(due.curve):
                self._watched.reached(due.curve)
                continue
            known = self._places(due.endpoints, now)
            self._watched.set_dialled_endpoints(due.curve, self.transport.redial(due.curve, known, due.first, now))

    def _tick(self, now: float) -> Iterable[Message]:
        out = [*self._read(now), *self._tell(self.transport.tick(now), now), *self._dial_backs.look(now)]
        self._held.expire(now)
        if now >= self._addresses.look_at:
            out += self._look(now)
        return out

    def _count(self, now: float) -> Iterable[Message]:
        if not self._counted.is_due(now):
            return []
        if now >= self._measure_at:
            self._measure_at = now + MEASURE_EVERY
            for curve, line in self.transport.lines().items():
                self._lines.measured(curve, line)
        dropped = {"stranger": self._refused, "no-answer": self._held.dropped, "tunnel": self._datagrams.dropped}
        return self._counted.tell(self.transport.counters(), dropped, self._beats.counts, now)

    def _tell(self, events: tuple[Event, ...], now: float) -> Iterable[Message]:
        out: list[Message] = []
        for event in events:
            match event:
                case Seen(curve, address):
                    self._addresses.discovery.hear(curve, address)
                    out += self._addresses.changes()
                    self._ask_another(now)
                case Greeted(curve, line):
                    self._lines.measured(curve, line)
                case Accepted(curve, line):
                    self._lines.measured(curve, line)
                    self._held.wait(curve, now + self._limits.patience(line, shaken=True))
                    members = {mesh for mesh, _ in self._switchboard.members_with(curve)}
                    strange = (mesh for mesh in self._switchboard.meshes_of(curve) if mesh not in members)
                    out += [m.LinkAccepted(mesh, curve, line) for mesh in strange]
                case Idle(curve):
                    self._addresses.discovery.forget(curve)
                case Connected(curve, endpoint):
                    out += [*self._watched.connected(curve, endpoint), *self._reached(curve, endpoint)]
                    self._let_go(curve)
                case Lost(curve) | Parted(curve):
                    self._beats.parted(curve)
                    if isinstance(event, Lost):
                        self._addresses.discovery.forget(curve)
                    if not self.transport.reaches(curve):
                        self._watched.disconnected(curve, now)
                case Unanswered(curve, endpoint, reason):
                    self._resolver.ask_again(self._switchboard.endpoints_of(curve), now)
                    silent, put_off = reason is Reason.UNREACHABLE, reason is Reason.PUT_OFF
                    out += self._failed(m.LinkFailed("", curve, endpoint, str(reason), silent, put_off))
                    out += self._tried(curve, endpoint, OUTCOMES.get(reason, Outcome.UNTRIED), now)
                case Refused(curve, endpoint):
                    self._resolver.ask_again(self._switchboard.endpoints_of(curve), now)
                    out += self._failed(m.LinkFailed("", curve, endpoint, "connection refused: nobody listens there"))
                    out += self._tried(curve, endpoint, Outcome.REFUSED, now)
                case Deaf(problem):
                    self._deaf.add(problem.code)
                    out.append(m.Alarm("", Problem(problem.code, problem.message, problem.hint)))
                case Crowded(problem):
                    out.append(m.Alarm("", problem))
                case CrowdGone():
                    out.append(m.AlarmOver("", CROWDED))
                case Hearing():
                    out += [m.AlarmOver("", code) for code in sorted(self._deaf)]
                    self._deaf.clear()
        self._redial(now)
        return out

    def _ask_another(self, now: float) -> None:
        """Dial one more member if the dialled ones do not agree on the address of this host."""
        if self._switchboard.is_client(self._own) is False and self._addresses.ask_another():
            others = set(self._switchboard.peers(but=self._own)).difference(self.transport.dialled())
            if others:
                curve = self._random.choice(sorted(others))
                self._dial(curve, self._switchboard.endpoints_of(curve), now)

    def _reached(self, curve: bytes, endpoint: Endpoint) -> Iterable[Message]:
        """Remember the host at which a node was reached. WireGuard will look for the node there first."""
        for mesh in self._switchboard.meshes_of(curve):
            before = self._made.get(mesh, m.LinksMade(mesh, 0, frozenset()))
            if endpoint.host not in before.hosts and len(before.hosts) < MOST_HOSTS:
                self._made[mesh] = m.LinksMade(mesh, before.version + 1, before.hosts | {endpoint.host})
                yield self._made[mesh]

    def _failed(self, failure: m.LinkFailed) -> Iterable[Message]:
        """Report a failed attempt to every mesh for which the key was dialled."""
        return [replace(failure, mesh=mesh) for mesh in self._switchboard.meshes_of(failure.curve)]

    def _tried(self, curve: bytes, endpoint: Endpoint, outcome: Outcome, now: float) -> Iterable[Message]:
        if not self.transport.reaches(curve):
            return self._watched.attempt_failed(curve, endpoint, outcome, now)
        self._watched.reached(curve)
        return ()
