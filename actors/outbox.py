"""The sending half of the Gossip actor. It finds the connection to the receiver of a message. If there is none, it
dials the receiver and holds the message back."""

from __future__ import annotations

from actors.beats import Beats
from actors.held_messages import HeldMessages, Outgoing
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.edges.gossip.transport import Transport
from smeg.edges.system.resolver import Resolver
from smeg.errors import RemoteError
from smeg.membership.switchboard import ConnectionTarget, Switchboard


class Outbox:
    """Nodes are named by their CURVE keys. Times are monotonic seconds."""

    def __init__(self, transport: Transport, switchboard: Switchboard, resolver: Resolver, beats: Beats) -> None:
        self.transport = transport
        self._switchboard = switchboard
        self._resolver = resolver
        self._beats = beats
        self.held = HeldMessages()
        self.unknown_receivers = 0
        """Messages that were dropped because the switchboard does not know their receiver."""

    def send(self, message: Outgoing, now: float) -> None:
        try:
            line = self._switchboard.line(message)
        except RemoteError:
            self.unknown_receivers += 1
            return
        if self._is_ready(line):
            self._transmit(line.curve, message)
        else:
            self._hold(line, message, now)

    def spread(self, message: m.Spread, now: float) -> None:
        connected: list[bytes] = []
        for key in message.to:
            try:
                line = self._switchboard.member(message.mesh, key)
            except RemoteError:
                self.unknown_receivers += 1
                continue
            if not self._is_ready(line):
                self._hold(line, m.SendMember(message.mesh, message.channel, key, message.payload), now)
            elif not self._beats.send(line, message, self.transport, self.resolve, now):
                connected.append(line.curve)
        if connected:
            self.transport.spread(connected, message.mesh, message.channel.value, message.payload)

    def send_packets(self, mesh: str, key: NodeKey, payload: bytes, now: float) -> bool:
        """Send WireGuard packets over the gossip connection. They are never held back. Returns whether they were
        sent."""
        try:
            line = self._switchboard.member(mesh, key)
        except RemoteError:
            return False
        if self._is_ready(line):
            return self.transport.send(line.curve, mesh, m.Channel.TUNNEL.value, payload)
        self.dial(line.curve, line.endpoints, now)
        return False

    def flush(self, curve: bytes) -> None:
        """Send the messages that have waited for this connection."""
        for message in self.held.take(curve):
            self._transmit(curve, message)

    def _is_ready(self, line: ConnectionTarget) -> bool:
        """Whether there is a connection, or no endpoint at which to make one. Held messages are sent first."""
        if not self.transport.reaches(line.curve):
            return not line.endpoints
        self.flush(line.curve)
        return True

    def _hold(self, line: ConnectionTarget, message: Outgoing, now: float) -> None:
        self.dial(line.curve, line.endpoints, now)
        self.held.add(line.curve, line.endpoints, message, now)

    def _transmit(self, curve: bytes, message: Outgoing) -> None:
        self.transport.send(curve, message.mesh, message.channel.value, message.payload)

    # Dialling.

    def dial(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        if resolved := self.resolve(endpoints, now):
            self.transport.dial(curve, resolved, now)

    def name_resolved(self, now: float) -> None:
        """The resolver has found an address, so more endpoints may be usable now."""
        for curve, endpoints in self.held.endpoints().items():
            self.dial(curve, endpoints, now)
        for curve in self.transport.dialled():
            if not self.transport.reaches(curve):
                self.dial(curve, self._switchboard.endpoints_of(curve), now)

    def resolve(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """The literal addresses of these endpoints, without the one of this daemon's own socket."""
        known, port = self._resolver.in_order(endpoints, now), self.transport.port
        return tuple(each for each in known if each.port != port or not self._resolver.is_here(each.host, now))
