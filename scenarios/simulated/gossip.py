"""Runs the daemon's Gossip actor on fake sockets. `transport.py` has those for TCP."""

from collections.abc import Collection, Container, Iterator, Mapping
from math import ceil

from actors.gossip.actor import LIMITS, GossipActor
from actors.gossip.edges.dial_back import DialBacks, Resolve
from actors.gossip.edges.heartbeat_sockets import RECEIVE_BUFFER, Origin
from actors.gossip.edges.key_queries import KeyQueries
from actors.gossip.edges.link import OutboundLink
from actors.gossip.edges.listener import ALL_ADDRESSES
from actors.gossip.edges.system import GossipIo
from actors.runtime.virtual import VirtualHost, VirtualInbox
from scenarios.simulated import costs
from scenarios.simulated.machine import ADDRESS_DESCRIPTOR, TUNNEL_DESCRIPTOR, UDP_DESCRIPTOR, Machine
from scenarios.simulated.mesh_documents import GOSSIP_PORT
from scenarios.simulated.network import Station
from scenarios.simulated.transport import SimulatedTransport
from scenarios.simulated.wireguard_over_tcp import TcpTunnel
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.edges.system.interfaces import LocalNetworks
from smeg.edges.underlay.resolver import Resolver
from smeg.model.membership.startup import Keys
from smeg.paths.address_book import AddressBook
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind, pack

DATAGRAMS_IN_BUFFER = 2 * RECEIVE_BUFFER // 1024
"""The kernel doubles the size of a buffer, and counts about a kilobyte for each datagram."""
UNKNOWN_FIELDS: Mapping[str, str] = {"later": "what nobody knows"}
"""Fields that a future version adds to its node record."""
UNKNOWN_PAYLOAD = b"~\x00\x05later"
UNKNOWN_DOCUMENT = bytes(64) + b'{"kind":"later","mesh":"any"}'
UNKNOWN_EVERY = 4
"""A future version sends unknown payloads after every so many messages."""


class SimulatedGossip(GossipActor):
    """Only chooses the I/O, and overrides no behaviour."""

    def __init__(
        self,
        runtime: VirtualHost,
        keys: Keys,
        machine: Machine,
        transport: type[SimulatedTransport] = SimulatedTransport,
    ) -> None:
        io = GossipIo(
            transport=lambda _key, _address, _port, limits, rng: transport(machine, limits, rng, runtime.now),
            heartbeat_sockets=lambda _: _UdpSockets(machine),
            tunnels=lambda _: _TunnelProxies(machine, self._address_book),
            resolver=lambda: _LiteralResolver(machine),
            dial_backs=_NoDialBacks,
            key_queries=_NoKeyQueries,
            address_watch=lambda: _AddressWatch(machine),
            local_addresses=machine.addresses,
            local_networks=lambda: LocalNetworks(frozenset(machine.addresses()), ()),
            has_route=lambda _: True,
            suspended_seconds=lambda: 0.0,
        )
        limits = replace(LIMITS, batch=ceil(LIMITS.batch * machine.size))
        super().__init__(runtime, keys, ALL_ADDRESSES, GOSSIP_PORT, limits, io=io)
        assert isinstance(self.address, VirtualInbox), "the runtime has made it"
        machine.inbox = self.address


class FutureVersionTransport(SimulatedTransport):
    """Emulates a future version: also sends payloads and documents that other nodes do not understand."""

    _sent = 0

    def _send(self, link: OutboundLink, parts: tuple[bytes, bytes, bytes]) -> bool:
        self._sent += 1
        if self._sent % UNKNOWN_EVERY == 0:
            for payload in (pack(PayloadKind.DOCUMENTS, [UNKNOWN_DOCUMENT]), UNKNOWN_PAYLOAD):
                super()._send(link, (parts[0], m.Channel.MEMBERSHIP.value, payload))
            super()._send(link, (parts[0], m.Channel.HEARTBEAT.value, UNKNOWN_PAYLOAD))
        return super()._send(link, parts)


class _UdpSockets:
    """Implements `DatagramSockets`. A return path ends when its host gets a new address or NAT mapping."""

    descriptor = UDP_DESCRIPTOR

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self._unread: list[tuple[bytes, Origin, float]] = []
        self._is_polled = True
        self._has_woken = False
        machine.station.on_datagram = self._arrive

    def _arrive(self, datagram: bytes, source: Station) -> None:
        if len(self._unread) < DATAGRAMS_IN_BUFFER * self._machine.size:
            origin = Origin((source, source.rebinds), [])
            arrived_at = self._machine.network.runtime.time
            self._unread.append((datagram, origin, arrived_at))
        if self._is_polled and not self._has_woken:
            self._has_woken = self._machine.wake(UDP_DESCRIPTOR)

    def set_polling_enabled(self, enabled: bool) -> None:
        self._is_polled = enabled

    def read(self) -> Iterator[tuple[bytes, Origin | None, float]]:
        unread = self._unread
        self._unread = []
        self._has_woken = False
        for datagram, origin, arrived_at in unread:
            self._machine.charge(costs.DATAGRAM)
            yield datagram, origin, self._machine.network.runtime.time - arrived_at

    def send(self, datagram: bytes, endpoint: Endpoint) -> None:
        self._send(datagram, self._machine.network.station_at(endpoint))

    send_from_return_socket = send

    def send_back(self, datagram: bytes, origin: Origin) -> None:
        target, rebinds = origin.source
        if isinstance(target, Station) and target.rebinds == rebinds:
            self._send(datagram, target)
        else:
            self._send(datagram, None)  # The return path has ended, so the datagram is lost.

    def _send(self, datagram: bytes, target: Station | None) -> None:
        self._machine.charge(costs.DATAGRAM)
        if target is not None:
            self._machine.network.send_datagram(self._machine.station, target, datagram)

    def listen(self, address_and_port: tuple[str, int]) -> bool:
        return True

    def close(self) -> None:
        pass


class _TunnelProxies:
    """Implements `TunnelProxies` with `wireguard_over_tcp.py`, whose packets do not pass the Gossip actor."""

    descriptor = TUNNEL_DESCRIPTOR
    dropped = 0

    def __init__(self, machine: Machine, address_book: AddressBook) -> None:
        self._machine = machine
        self._network = machine.network
        self._host = machine.station.name
        self._address_book = address_book
        self._initiated: dict[str, dict[NodeKey, str]] = {}
        """By mesh: the members to which this host has opened a tunnel, with their host names."""
        self._changed_meshes: dict[str, None] = {}
        self._network.tcp.listen(self._host, self._changed)

    def _changed(self, mesh: str) -> None:
        self._changed_meshes[mesh] = None
        self._machine.wake(TUNNEL_DESCRIPTOR)

    def set_port(self, mesh: str, port: int) -> None:
        self._network.tcp.set_wireguard_port(mesh, self._host, port)

    def set_members(
        self, mesh: str, members: Collection[NodeKey], now: float, requesters: Container[NodeKey] | None
    ) -> None:
        before = self._initiated.get(mesh, {})
        if not before and not members:
            return

        after: dict[NodeKey, str] = {}
        for station in self._network.stations:
            key = self._address_book.holder(mesh, station.curve)
            if key is not None and key in members:
                after[key] = station.name
        self._initiated[mesh] = after
        for other in sorted(set(before.values()) - set(after.values())):
            self._network.tcp.close(TcpTunnel(mesh, self._host, other))
        for other in after.values():
            self._network.tcp.open(TcpTunnel(mesh, self._host, other))
        self._changed_meshes[mesh] = None

    def poll(self, schedule: Schedule) -> list[m.TcpTunnels]:
        meshes, self._changed_meshes = self._changed_meshes, {}
        return list(map(self._report, meshes))

    def _report(self, mesh: str) -> m.TcpTunnels:
        initiated: dict[NodeKey, int] = {}
        accepted: dict[NodeKey, int] = {}
        for other, port in self._network.tcp.proxy_ports(mesh, self._host).items():
            key = self._address_book.holder(mesh, self._network.key_of(other))
            if key is None:
                continue
            if key in self._initiated.get(mesh, ()):
                initiated[key] = port
            else:
                accepted[key] = port
        return m.TcpTunnels(mesh, initiated, accepted)

    def stop(self, mesh: str) -> None:
        pass

    def forward_packets(self, now: float) -> None:
        pass

    def receive(self, mesh: str, key: NodeKey, payload: bytes, now: float) -> None:
        pass

    def close(self) -> None:
        pass


class _AddressWatch:
    descriptors = (ADDRESS_DESCRIPTOR,)

    def __init__(self, machine: Machine) -> None:
        self._read = machine.addresses
        self._addresses = self._read()

    def take_changed(self) -> bool:
        before, self._addresses = self._addresses, self._read()
        return before != self._addresses

    def close(self) -> None:
        pass


class _LiteralResolver(Resolver):
    """Looks up neither names nor routes."""

    def __init__(self, machine: Machine) -> None:
        super().__init__()
        self._machine = machine

    def endpoints(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        return endpoints

    routable_first = endpoints

    def is_own(self, host: str, now: float) -> bool:
        return host in self._machine.addresses()


class _NoDialBacks(DialBacks):
    def begin(self, request: m.DialBack, resolve: Resolve, now: float) -> str:
        return "reachability tests are not simulated"


class _NoKeyQueries(KeyQueries):
    def begin(self, request: m.QueryKeys, now: float) -> None:
        pass
