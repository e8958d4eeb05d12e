"""Plays the gossip actor on the simulated network: the same messages in and out, but no sockets."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from random import Random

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
"""Seconds after which no answer is expected any more from a host that was dialled."""
REDIAL_DELAY = (1.0, 2.0)
"""Seconds between two attempts to dial a host whose daemon is down."""
UNKNOWN_FIELDS: Mapping[str, str] = {"later": "what nobody knows"}
"""Fields in the record of a later version."""
UNKNOWN_PAYLOAD = b"~\x00\x05later"
UNKNOWN_DOCUMENT = bytes(64) + b'{"kind":"later","mesh":"any"}'
UNKNOWN_EVERY = 20
"""Messages of a later version, the last of which is followed by an unknown one."""


@dataclass(frozen=True, slots=True)
class Reset:
    """The other host has reset a connection with this key."""

    curve: bytes


@dataclass(frozen=True, slots=True)
class RttMeasured:
    """The round-trip time of the link to the host with this key was measured."""

    curve: bytes
    line: RoundTrip


@dataclass(frozen=True, slots=True)
class DialResult:
    curve: bytes
    state: State


@dataclass(frozen=True, slots=True)
class Moved:
    """This host has found out that it has other addresses."""

    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Continued:
    """The daemon runs again. It was stopped at this time of the host's monotonic clock."""

    stopped_at: float


@dataclass(frozen=True, slots=True)
class TcpTunnelsChanged:
    """Other members than before send their WireGuard packets over connections with this host, in one mesh."""

    mesh: str


class SimulatedGossip(Actor):
    kind = ActorKind.GOSSIP

    def __init__(self, runtime: Runtime, network: Network, station: Station, *addresses: str) -> None:
        super().__init__(runtime)
        self._network = network
        self._station = station
        self._addresses = addresses
        self._interruptions = SuspendAndRoamingDetector(addresses, 0.0)
        self._address_book = AddressBook()
        self._times = MemberRtts(self._address_book)
        self._random: Random = runtime.random(self.name)
        self._targets: dict[str, dict[NodeKey, tuple[Station, bool] | None]] = {}
        """By mesh and member: the station at which the member is reached, and whether the station can be dialled."""
        self._senders: dict[str, dict[bytes, NodeKey]] = {}
        """By mesh: the members from which the switchboard has accepted messages, by their CURVE keys."""
        self._watched: dict[str, m.MonitoredMembers] = {}
        self._by_tcp: dict[str, dict[NodeKey, str]] = {}
        """By mesh: the members to which WireGuard is to send over a gossip connection, and the names of their hosts."""
        self._watched_stations: set[Station] = set()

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
                self._targets.clear()
                self._senders.clear()
                self._times.members_changed()
                return self._times.changes()
            case RttMeasured(curve, line):
                self._times.measured(curve, line)
                return self._times.changes()
            case m.MeshStopped():
                self._address_book.mesh_stopped(message.mesh)
                self._targets.clear()
                self._senders.clear()
                self._watched.pop(message.mesh, None)
                self._watch()
            case m.Dial():
                self._address_book.dialled(message)
                if self._network.probe(self._station, message.curve, message.endpoints) is not State.LISTENING:
                    return [m.LinkFailed(message.mesh, message.curve, e, "refused") for e in message.endpoints]
            case m.MembersFoundAt():
                self._address_book.set_code_endpoints(message)
            case m.MonitoredMembers():
                self._watched[message.mesh] = message
                self._watch()
            case m.InterfaceReady():
                self._network.tcp.listens(message.mesh, self._station.name, message.listen_port)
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
                return self._dialled(message)
        return []

    def _open_tcp_tunnels(self, message: m.PathsChanged) -> None:
        mesh, own = message.mesh, self._station.name
        before = self._by_tcp.get(mesh, {})
        lines = {key: self._target(mesh, key) for key in message.by_tcp}
        self._by_tcp[mesh] = now = {key: line[0].name for key, line in lines.items() if line is not None}
        for other in set(before.values()) - set(now.values()):
            self._network.tcp.close(TcpTunnel(mesh, own, other))
        for other in now.values():
            self._network.tcp.open(TcpTunnel(mesh, own, other))

    def _report_tcp_tunnels(self, mesh: str) -> list[Message]:
        begun = self._by_tcp.get(mesh, {})
        ports = {
            key: port
            for other, port in self._network.tcp.served(mesh, self._station.name).items()
            for of, key in self._address_book.members_with(self._network.key_of(other))
            if of == mesh
        }
        served = {key: port for key, port in ports.items() if key not in begun}
        return [m.TcpTunnels(mesh, {key: ports[key] for key in begun if key in ports}, served)]

    def _send(self, mesh: str, channel: m.Channel, to: NodeKey, payload: bytes) -> None:
        lines = self._targets.setdefault(mesh, {})
        if to not in lines or self._network.endpoints_change:
            lines[to] = self._target(mesh, to)
        line = lines[to]
        if line is not None and (line[1] or self._station.is_connected(line[0])):
            self._transmit(line[0], mesh, channel, payload)

    def _transmit(self, target: Station, mesh: str, channel: m.Channel, payload: bytes) -> None:
        self._network.send(self._station, target, mesh, channel, payload)

    def _target(self, mesh: str, to: NodeKey) -> tuple[Station, bool] | None:
        try:
            line = self._address_book.member(mesh, to)
        except RemoteError:
            return None
        target = self._network.find(line.curve, line.endpoints, self._station)
        if target is None:
            return None
        found = not self._network.endpoints_change or self._network.leads(line.endpoints, target)
        return target, bool(line.endpoints) and found

    def arrive(self, curve: bytes, mesh: str, channel: m.Channel, payload: bytes) -> None:
        """Called by the network. This is not a message, because in the real transport threads do this work."""
        if (received := self._identify(curve, mesh, channel, payload)) is not None:
            self.emit((received,))

    def _identify(self, curve: bytes, mesh: str, channel: m.Channel, payload: bytes) -> m.Received | None:
        """None if the switchboard refuses the message."""
        known = self._senders.setdefault(mesh, {})
        if (sender := known.get(curve)) is not None:
            return m.Received(mesh, channel, sender, curve, payload)
        try:
            received = self._address_book.receive(curve, mesh, channel.value, payload)
        except RemoteError:
            return None
        if received.sender is not None:
            known[curve] = received.sender
        return received

    def connection_measured(self, curve: bytes, line: RoundTrip) -> None:
        """Called by the network, like `arrive`."""
        self.address.tell(RttMeasured(curve, line))

    def connection_reset(self, curve: bytes) -> None:
        """Called by the network, like `arrive`."""
        self.address.tell(Reset(curve))

    def _watch(self) -> None:
        ends: set[Station] = set()
        for mesh, watched in self._watched.items():
            for key in watched.members:
                line = self._target(mesh, key)
                if line is not None and line[1]:
                    ends.add(line[0])
        for station in self._watched_stations - ends:
            station.watchers.pop(self._station.name, None)
        for station in ends - self._watched_stations:
            station.watchers[self._station.name] = self
        self._watched_stations = ends

    def _dial(self, curve: bytes) -> None:
        """Dial a watched member, and handle the result after the time that this takes."""
        endpoints = self._address_book.endpoints_of(curve)
        target = self._network.find(curve, endpoints, self._station)
        if target is None or target not in self._watched_stations:
            return
        state = self._network.probe(self._station, curve, endpoints)
        wait = SILENT_AFTER if state is State.OFF else self._network.latency() + self._network.latency()
        self._later(wait, DialResult(curve, state))

    def _dialled(self, message: DialResult) -> list[Message]:
        target = self._network.find(message.curve, self._address_book.endpoints_of(message.curve), self._station)
        if target not in self._watched_stations or message.state is State.LISTENING:
            return []
        if message.state is State.REFUSING:
            self._later(self._random.uniform(*REDIAL_DELAY), Reset(message.curve))
        kind = m.LinkRefused if message.state is State.REFUSING else m.LinkSilent
        members = self._address_book.members_with(message.curve)
        return [
            kind(mesh, key) for mesh, key in members if mesh in self._watched and key in self._watched[mesh].members
        ]

    def _later(self, wait: float, message: Message) -> None:
        runtime = self._network.runtime
        runtime.call(runtime.time + wait, self.address.tell, message)


class FutureVersionGossip(SimulatedGossip):
    """The Gossip actor of a later version. It also sends payloads and documents that others do not know."""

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
