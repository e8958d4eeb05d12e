"""Sends gossip messages over the receiver's connection. Without one, it dials and buffers the messages meanwhile.

A `curve` is a node's CurveZMQ public key. Times are monotonic seconds.
"""

from collections import deque

from actors.gossip.edges.base_transport import BaseTransport
from actors.gossip.edges.heartbeats import UdpHeartbeats
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.edges.underlay.resolver import Resolver
from smeg.errors import RemoteError
from smeg.paths.address_book import AddressBook, ConnectionTarget
from smeg.util.schedule import Schedule

HOLD_SECONDS = 5.0
MAX_MESSAGES_PER_RECEIVER = 64
MAX_BYTES_PER_RECEIVER = 512 * 1024
MAX_HELD_RECEIVERS = 1024

Outgoing = m.SendMember | m.SendNonMember


class HeldMessages:
    """The buffer for one receiver, which expires at `until`. On overflow, the oldest messages are dropped."""

    def __init__(self, endpoints: tuple[Endpoint, ...], until: float) -> None:
        self.endpoints = endpoints
        self.until = until
        self.messages: deque[Outgoing] = deque()
        self._bytes = 0

    def add(self, message: Outgoing) -> None:
        self.messages.append(message)
        self._bytes += len(message.payload)
        while len(self.messages) > MAX_MESSAGES_PER_RECEIVER or self._bytes > MAX_BYTES_PER_RECEIVER:
            self._bytes -= len(self.messages.popleft().payload)

    def drop(self, mesh: str, channel: m.Channel) -> None:
        self.messages = deque(each for each in self.messages if (each.mesh, each.channel) != (mesh, channel))
        self._bytes = sum(len(each.payload) for each in self.messages)


class Dispatcher:
    def __init__(
        self, transport: BaseTransport, address_book: AddressBook, resolver: Resolver, udp: UdpHeartbeats
    ) -> None:
        self.transport = transport
        self._address_book = address_book
        self._resolver = resolver
        self._heartbeats = udp
        self._held: dict[bytes, HeldMessages] = {}
        self.unanswered = 0
        """Messages that were dropped because no connection was made in time."""
        self.unknown_receivers = 0
        """Messages that were dropped because the address book does not know their receiver."""

    def send(self, message: Outgoing, now: float) -> None:
        try:
            target = self._address_book.target_of(message)
        except RemoteError:
            self.unknown_receivers += 1
            return
        if self._must_hold_after_flush(target):
            self._hold(target, message, now)
        else:
            self._transmit(target.curve, message)

    def send_to_many(self, message: m.Spread, now: float) -> bool:
        """Send to several members. Returns whether all of them got the message by UDP."""
        connected: list[bytes] = []
        datagrams = 0
        for key in message.to:
            try:
                target = self._address_book.target_of_member(message.mesh, key)
            except RemoteError:
                self.unknown_receivers += 1
                continue
            if self._must_hold_after_flush(target):
                self._hold(target, m.SendMember(message.mesh, message.channel, key, message.payload), now)
            elif self._heartbeats.send(target, message, self.transport, self.resolve, now):
                datagrams += 1
            else:
                connected.append(target.curve)
        if connected:
            self.transport.send_to_many(connected, message.mesh, message.channel.value, message.payload)
        return datagrams == len(message.to)

    def send_on_all_connections(self, message: m.SendToKeyHolders, now: float) -> None:
        """Send a challenge that detects clones of this node (`Channel.TWINS`), dialling if there is no connection. The
        receiver reflects it to the clones, and is recorded so that its responses are accepted."""
        self._address_book.add_reflector(message)
        target = ConnectionTarget(message.curve, message.endpoints)
        channel = m.Channel.TWINS
        if self._must_hold_after_flush(target):
            self._hold(target, m.SendNonMember(message.mesh, channel, target.curve, message.payload), now)
        else:
            self.transport.send_on_all_connections(target.curve, message.mesh, channel.value, message.payload)

    def send_packets(self, mesh: str, key: NodeKey, payload: bytes, now: float) -> bool:
        """Send WireGuard packets over TCP, without buffering. Returns whether they were sent."""
        try:
            target = self._address_book.target_of_member(mesh, key)
        except RemoteError:
            return False
        if self._must_hold_after_flush(target):
            self.dial(target.curve, target.endpoints, now)
            return False
        return self.transport.send(target.curve, mesh, m.Channel.TUNNEL.value, payload)

    def flush(self, curve: bytes) -> None:
        if held := self._held.pop(curve, None):
            for message in held.messages:
                self._transmit(curve, message)

    def hold_until(self, curve: bytes, until: float) -> None:
        """Extend the buffering for a handshake that is in progress on a slow link."""
        if held := self._held.get(curve):
            held.until = max(held.until, until)

    def mesh_stopped(self, mesh: str) -> None:
        """Drop the requests of a failed join, or the next join would mistake their refusal for its own."""
        for held in self._held.values():
            held.drop(mesh, m.Channel.JOIN)

    def expire(self, schedule: Schedule) -> None:
        for curve in [curve for curve, held in self._held.items() if schedule.is_due(held.until)]:
            self.unanswered += len(self._held.pop(curve).messages)

    def _must_hold_after_flush(self, target: ConnectionTarget) -> bool:
        """Flush the held messages if connected, to keep the order. Returns whether a new one must wait for a dial.
        Without an endpoint to dial, waiting is useless: the transport drops the message, and counts that."""
        if not self.transport.reaches(target.curve):
            return bool(target.endpoints)
        self.flush(target.curve)
        return False

    def _hold(self, target: ConnectionTarget, message: Outgoing, now: float) -> None:
        self.dial(target.curve, target.endpoints, now)
        if len(self._held) < MAX_HELD_RECEIVERS or target.curve in self._held:
            held = self._held.setdefault(target.curve, HeldMessages(target.endpoints, now + HOLD_SECONDS))
            held.add(message)
        else:
            self.unanswered += 1

    def _transmit(self, curve: bytes, message: Outgoing) -> None:
        self.transport.send(curve, message.mesh, message.channel.value, message.payload)

    def dial(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        if resolved := self.resolve(endpoints, now):
            self.transport.dial(curve, resolved, now)

    def name_resolved(self, now: float) -> None:
        """The resolver has found an address, so more endpoints may be usable now."""
        for curve, held in self._held.items():
            self.dial(curve, held.endpoints, now)
        for curve in self.transport.dialled():
            if not self.transport.reaches(curve):
                self.dial(curve, self._address_book.endpoints_of(curve), now)

    def resolve(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """Resolve the endpoints to IP addresses, without this daemon's own socket."""
        resolved = self._resolver.routable_first(endpoints, now)
        port = self.transport.port
        return tuple(each for each in resolved if each.port != port or not self._resolver.is_own(each.host, now))
