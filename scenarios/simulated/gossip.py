"""Emulates the Gossip actor, the daemon's transport, on the simulated network: the same actor messages, no sockets.

As in the real transport, a host is identified by its ZeroMQ CURVE public key (`curve`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

from actors.runtimes.address import ActorKind
from actors.runtimes.base import Actor
from actors.runtimes.runtime import Runtime
from scenarios.simulated.mesh_documents import GOSSIP_PORT
from scenarios.simulated.network import Network, State, Station
from scenarios.simulated.wireguard_over_tcp import TcpTunnel
from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.liveness.member_rtts import MemberRtts
from smeg.local.connectivity.suspend_and_roaming import SuspendAndRoamingDetector
from smeg.membership.address_book import AddressBook
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.wire import PayloadKind, pack

SILENT_AFTER = 2.0
"""The connect timeout in seconds."""
REDIAL_DELAY = (1.0, 2.0)
"""The range of seconds between two attempts to dial a host whose daemon is down."""
UNKNOWN_FIELDS: Mapping[str, str] = {"later": "what nobody knows"}
"""Fields that a future version adds to its node record."""
UNKNOWN_PAYLOAD = b"~\x00\x05later"
UNKNOWN_DOCUMENT = bytes(64) + b'{"kind":"later","mesh":"any"}'
UNKNOWN_EVERY = 20
"""A future version sends unknown payloads after every so many messages."""


@dataclass(frozen=True, slots=True)
class Reset:
    """The other host has reset a connection with this key."""

    curve: bytes


@dataclass(frozen=True, slots=True)
class RttMeasured:
    """The round-trip time of the link to the host with this key was measured."""

    curve: bytes
    rtt: RoundTrip


@dataclass(frozen=True, slots=True)
class DialResult:
    curve: bytes
    state: State


@dataclass(frozen=True, slots=True)
class Moved:
    """This host has detected that its addresses have changed."""

    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Continued:
    """The daemon has got SIGCONT. `stopped_at` is the time of the SIGSTOP on the host's monotonic clock."""

    stopped_at: float


@dataclass(frozen=True, slots=True)
class TcpTunnelsChanged:
    """Another host has opened or closed a WireGuard-over-TCP tunnel to this host."""

    mesh: str


class _Route(NamedTuple):
    station: Station
    is_dialable: bool


class SimulatedGossip(Actor):
    kind = ActorKind.GOSSIP

    def __init__(self, runtime: Runtime, network: Network, station: Station, *addresses: str) -> None:
        super().__init__(runtime)
        self._network = network
        self._station = station
        self._addresses = addresses
        self._interruptions = SuspendAndRoamingDetector(addresses, 0.0)
        self._address_book = AddressBook()
        self._rtts = MemberRtts(self._address_book)
        self._random: Random = runtime.random(self.name)
        self._routes: dict[str, dict[NodeKey, _Route | None]] = {}
        """A cache by mesh and member: the member's network attachment, and whether it can be dialled."""
        self._senders: dict[str, dict[bytes, NodeKey]] = {}
        """A cache by mesh and CURVE key: the members whose messages the address book has accepted."""
        self._monitored: dict[str, m.MonitoredMembers] = {}
        self._by_tcp: dict[str, dict[NodeKey, str]] = {}
        """By mesh: the members to which this host initiates WireGuard over TCP, with their host names."""
        self._monitored_stations: set[Station] = set()

    def begin(self, now: float) -> Iterable[Message]:
        self._network.listen(self._station, self)
        self._network.tcp.listen(self._station.name, lambda mesh: self.address.tell(TcpTunnelsChanged(mesh)))
        return [m.GossipReady(GOSSIP_PORT, self._addresses)]

    def close(self) -> None:
        if self._station.receiver is self:
            self._network.refuse(self._station)

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Spread():
                for to in message.to:
                    self._send(message.mesh, message.channel, to, message.payload)
            case m.SendMember():
                self._send(message.mesh, message.channel, message.to, message.payload)
            case m.CatchUp(mesh, asked_at):
                return [m.CaughtUp(mesh, asked_at, {})]
            case m.SendNonMember():
                target = self._network.find(message.to, (), self._station)
                if target is not None:
                    self._transmit(target, message.mesh, message.channel, message.payload)
            case m.SendToKeyHolders():
                self._address_book.add_reflector(message)
                for holder in self._network.holders(message.curve, message.endpoints, self._station):
                    self._transmit(holder, message.mesh, m.Channel.TWINS, message.payload)
            case m.MembersChanged():
                self._address_book.members_changed(message)
                self._routes.clear()
                self._senders.clear()
                self._rtts.members_changed()
                return self._rtts.take_reports()
            case RttMeasured(curve, rtt):
                self._rtts.record(curve, rtt)
                return self._rtts.take_reports()
            case m.MeshStopped():
                self._address_book.mesh_stopped(message.mesh)
                self._routes.clear()
                self._senders.clear()
                self._monitored.pop(message.mesh, None)
                self._update_monitoring()
            case m.Dial():
                self._address_book.record_dial(message)
                if self._network.probe(self._station, message.curve, message.endpoints) is not State.LISTENING:
                    return [m.LinkFailed(message.mesh, message.curve, e, "refused") for e in message.endpoints]
            case m.MembersFoundAt():
                self._address_book.set_code_endpoints(message)
            case m.MonitoredMembers():
                self._monitored[message.mesh] = message
                self._update_monitoring()
            case m.InterfaceReady():
                self._network.tcp.set_wireguard_port(message.mesh, self._station.name, message.listen_port)
            case m.PathsChanged() if message.by_tcp or self._by_tcp.get(message.mesh):
                self._open_tcp_tunnels(message)
                return self._report_tcp_tunnels(message.mesh)
            case TcpTunnelsChanged(mesh):
                return self._report_tcp_tunnels(mesh)
            case Reset():
                self._station.connections.pop(message.curve, None)
                self._dial(message.curve)
            case Moved(addresses):
                moved = self._interruptions.addresses_read(addresses)
                return [*filter(None, [moved]), m.AddressesFound(addresses, ())]
            case Continued(stopped_at):
                return [*filter(None, [self._interruptions.note_wake_up(now, stopped_at, 0.0)])]
            case DialResult():
                return self._on_dial_result(message)
        return []

    def _open_tcp_tunnels(self, message: m.PathsChanged) -> None:
        mesh, own = message.mesh, self._station.name
        before = self._by_tcp.get(mesh, {})
        routes = {key: self._route(mesh, key) for key in sorted(message.by_tcp)}
        self._by_tcp[mesh] = after = {key: route.station.name for key, route in routes.items() if route is not None}
        for other in sorted(set(before.values()) - set(after.values())):
            self._network.tcp.close(TcpTunnel(mesh, own, other))
        for other in after.values():
            self._network.tcp.open(TcpTunnel(mesh, own, other))

    def _report_tcp_tunnels(self, mesh: str) -> list[Message]:
        initiated = self._by_tcp.get(mesh, {})
        ports = {
            key: port
            for other, port in self._network.tcp.proxy_ports(mesh, self._station.name).items()
            for of, key in self._address_book.members_with(self._network.key_of(other))
            if of == mesh
        }
        accepted = {key: port for key, port in ports.items() if key not in initiated}
        return [m.TcpTunnels(mesh, {key: ports[key] for key in initiated if key in ports}, accepted)]

    def _send(self, mesh: str, channel: m.Channel, to: NodeKey, payload: bytes) -> None:
        routes = self._routes.setdefault(mesh, {})
        if to not in routes or self._network.endpoints_change:
            routes[to] = self._route(mesh, to)
        route = routes[to]
        if route is not None and (route.is_dialable or self._station.is_connected(route.station)):
            self._transmit(route.station, mesh, channel, payload)

    def _transmit(self, target: Station, mesh: str, channel: m.Channel, payload: bytes) -> None:
        self._network.send(self._station, target, mesh, channel, payload)

    def _route(self, mesh: str, to: NodeKey) -> _Route | None:
        try:
            member = self._address_book.target_of_member(mesh, to)
        except RemoteError:
            return None
        target = self._network.find(member.curve, member.endpoints, self._station)
        if target is None:
            return None
        is_current = not self._network.endpoints_change or self._network.leads(member.endpoints, target)
        return _Route(target, bool(member.endpoints) and is_current)

    def arrive(self, curve: bytes, mesh: str, channel: m.Channel, payload: bytes) -> None:
        """Called directly by the network, like the other `Receiver` methods. The real transport reads its sockets."""
        if (received := self._identify(curve, mesh, channel, payload)) is not None:
            self.emit((received,))

    def _identify(self, curve: bytes, mesh: str, channel: m.Channel, payload: bytes) -> m.Received | None:
        """Look up the sender. None if the address book rejects the message."""
        known = self._senders.setdefault(mesh, {})
        if (sender := known.get(curve)) is not None:
            return m.Received(mesh, channel, sender, curve, payload)
        try:
            received = self._address_book.authorise(curve, mesh, channel.value, payload)
        except RemoteError:
            return None
        if received.sender is not None:
            known[curve] = received.sender
        return received

    def connection_measured(self, curve: bytes, rtt: RoundTrip) -> None:
        self.address.tell(RttMeasured(curve, rtt))

    def connection_reset(self, curve: bytes) -> None:
        self.address.tell(Reset(curve))

    def _update_monitoring(self) -> None:
        """Subscribe to connection resets from exactly the monitored members that can be dialled."""
        stations: set[Station] = set()
        for mesh, monitored in self._monitored.items():
            for key in monitored.members:
                route = self._route(mesh, key)
                if route is not None and route.is_dialable:
                    stations.add(route.station)
        for station in self._monitored_stations - stations:
            station.watchers.pop(self._station.name, None)
        for station in stations - self._monitored_stations:
            station.watchers[self._station.name] = self
        self._monitored_stations = stations

    def _dial(self, curve: bytes) -> None:
        """Dial a monitored member, and deliver the result after a round trip or the timeout."""
        endpoints = self._address_book.endpoints_of(curve)
        target = self._network.find(curve, endpoints, self._station)
        if target is None or target not in self._monitored_stations:
            return
        state = self._network.probe(self._station, curve, endpoints)
        wait = SILENT_AFTER if state is State.OFF else self._network.latency() + self._network.latency()
        self._tell_later(wait, DialResult(curve, state))

    def _on_dial_result(self, message: DialResult) -> list[Message]:
        target = self._network.find(message.curve, self._address_book.endpoints_of(message.curve), self._station)
        if target not in self._monitored_stations or message.state is State.LISTENING:
            return []
        if message.state is State.REFUSING:
            self._tell_later(self._random.uniform(*REDIAL_DELAY), Reset(message.curve))
        kind = m.LinkRefused if message.state is State.REFUSING else m.LinkSilent
        members = self._address_book.members_with(message.curve)
        return [
            kind(mesh, key) for mesh, key in members if mesh in self._monitored and key in self._monitored[mesh].members
        ]

    def _tell_later(self, wait: float, message: Message) -> None:
        runtime = self._network.runtime
        runtime.call(runtime.time + wait, self.address.tell, message)


class FutureVersionGossip(SimulatedGossip):
    """Emulates a future version: also sends payloads and documents that other nodes do not understand."""

    _sent = 0

    def _send(self, mesh: str, channel: m.Channel, to: NodeKey, payload: bytes) -> None:
        super()._send(mesh, channel, to, payload)
        self._sent += 1
        if self._sent % UNKNOWN_EVERY == 0:
            unknown = (
                pack(PayloadKind.DOCUMENTS, [UNKNOWN_DOCUMENT]) if self._sent % (2 * UNKNOWN_EVERY) else UNKNOWN_PAYLOAD
            )
            super()._send(mesh, m.Channel.MEMBERSHIP, to, unknown)
            super()._send(mesh, m.Channel.HEARTBEAT, to, UNKNOWN_PAYLOAD)
