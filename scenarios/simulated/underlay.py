"""Gives a simulated daemon access to the simulated internet: its own addresses, and the UDP packets that the daemon
sends and receives itself, such as handshake probes and relayed packets."""

from collections.abc import Collection, Iterator
from functools import partial
from ipaddress import IPv6Address

from actors.runtime.address import ActorKind
from actors.runtime.virtual import VirtualHost
from actors.wireguard_device.meter import HOST_PING
from scenarios.simulated.fakes import LiteralUnderlay, NullPort
from scenarios.simulated.internet import Site
from scenarios.simulated.mesh_documents import WIREGUARD_PORT
from scenarios.simulated.wireguard import WireGuard
from smeg.documents.endpoints import Endpoint
from smeg.messages import Readable
from smeg.model.tunnels.flow import DEFAULT_SOURCE, Flow
from smeg.model.tunnels.port import WireGuardPort
from smeg.wire.wireguard import DATA, INITIATION

UDP_TEST_PORT = 61000
"""The source port of UDP reachability probes that are not sent from WireGuard's port. Further meshes use the next."""
_UDP_TEST_PORTS = 1000
PORT_DESCRIPTOR, TRAFFIC_DESCRIPTOR = 1, 2
"""Fake file descriptors."""


class SimulatedPort(NullPort):
    """The packets that the WireGuard device actor sends and reads at its port."""

    descriptors = (PORT_DESCRIPTOR,)

    def __init__(self, name: str, port: int, wireguard: WireGuard) -> None:
        super().__init__()
        self._name = name
        self._port = port
        self._wireguard = wireguard
        self._arrived: list[tuple[Endpoint, bytes]] = []
        wireguard.arrived[name, port] = self._arrived

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        arrived = self._arrived.copy()
        self._arrived.clear()
        return iter(arrived)

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        if payload[:4] == INITIATION:
            self._wireguard.send_probe(self._name, self._port, payload, to)
        else:
            self._wireguard.transmit(self._name, self._port, payload, to)

    def offloaded_flows(self) -> Collection[Flow]:
        return _offloaded_flows(self._wireguard, self._name, self._port)

    def close(self) -> None:
        if self._wireguard.arrived.get((self._name, self._port)) is self._arrived:
            del self._wireguard.arrived[self._name, self._port]


class RelayPort(NullPort):
    """The Relay actor's sockets, and the kernel's offloaded flows, which outlive the daemon. Implements `Forwarder`."""

    def __init__(self, host: VirtualHost, wireguard: WireGuard, port: int) -> None:
        super().__init__()
        self._host = host
        self._wireguard = wireguard
        self._port = port
        self._actors = [actor for actor in host.actors if actor.kind is ActorKind.RELAY]
        self._sessions: Collection[int] = ()
        self._unread: list[tuple[Endpoint, bytes]] = []
        self._sent: list[tuple[bytes, Endpoint]] | None = None
        """Collects the actor's packets during `forward`."""
        self.offload(_offloaded_flows(wireguard, host.name, port))
        wireguard.forwarders[host.name, port] = self

    def forward(self, source: Endpoint, packet: bytes) -> list[tuple[bytes, Endpoint]]:
        """The packets that the relay sends in response to one that arrives, each with its destination."""
        # The kernel forwards the data packets of offloaded flows, and filters out those of unknown sessions.
        if packet[:4] == DATA:
            session = int.from_bytes(packet[4:8], "little")  # WireGuard's receiver index.
            flow = self._flows.get((source, session))
            if flow is not None:
                is_dropped = self._host.name in self._wireguard.dropping_offloaded
                return [] if is_dropped else [(packet, flow.to)]
            if session not in self._sessions:
                return []

        self._unread.append((source, packet))
        sent: list[tuple[bytes, Endpoint]] = []
        self._sent = sent
        for actor in self._actors:
            if self._host.stopped:
                actor.address.tell(Readable())
            elif actor.address.alive:
                actor.receive(Readable())  # A packet takes no time, so it cannot wait for the actor's turn.
        self._sent = None
        return sent

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        unread, self._unread = self._unread, []
        return iter(unread)

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        if self._sent is not None:
            self._sent.append((payload, to))
        else:  # The actor has held the packet. The answer must not reach it while it is still running.
            self._host.runtime.call(self._host.runtime.time, self._transmit, (payload, to))

    def _transmit(self, packet: tuple[bytes, Endpoint]) -> None:
        self._wireguard.transmit(self._host.name, self._port, *packet)

    def set_session_filter(self, sessions: Collection[int]) -> None:
        self._sessions = sessions

    def offload(self, flows: Collection[Flow]) -> None:
        self._flows = {(flow.source, flow.session): flow for flow in flows}

    def offloaded_flows(self) -> Collection[Flow]:
        return self._flows.values()

    def flush_flows(self) -> None:
        self.offload(())


def _offloaded_flows(wireguard: WireGuard, host: str, port: int) -> Collection[Flow]:
    relay = wireguard.forwarders.get((host, port))
    return relay.offloaded_flows() if isinstance(relay, RelayPort) else ()


class InternetUnderlay(LiteralUnderlay):
    """A daemon's view of the network below its tunnels, with the probes and pings that it sends."""

    def __init__(self, site: Site, wireguard: WireGuard) -> None:
        self._site = site
        self._wireguard = wireguard
        self._test_port = UDP_TEST_PORT
        self._answers: list[tuple[Endpoint, bytes]] = []
        self._echo_replies: list[tuple[IPv6Address, int, float]] = []

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """Sort endpoints like the real resolver: first those on the host's LAN, then those with a route."""
        site = self._site
        lan_hosts = site.nat.inside if site.nat is not None else {}
        remote = [each for each in endpoints if each.host not in site.addresses]

        def rank(endpoint: Endpoint) -> tuple[bool, bool]:
            is_off_lan = endpoint.host not in lan_hosts
            lacks_route = site.address(endpoint.host) is None
            return is_off_lan, lacks_route

        return tuple(sorted(remote, key=rank))

    def own_endpoints(self, port: int) -> tuple[Endpoint, ...]:
        return tuple(Endpoint(address, port) for address in self._site.addresses)

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        """If packets take no time, there is nothing to measure. Then only the pings that test a host are sent."""
        wireguard = self._wireguard
        if wireguard.send_echo is not None:
            answered = partial(self._record_echo_reply, to, number, wireguard.runtime.time)
            wireguard.send_echo(self._site.name, interface, to, size, answered)
        elif number == HOST_PING:
            for device in wireguard.devices[self._site.name].values():
                if device.ping(to):
                    self._record_echo_reply(to, number, sent_at=wireguard.runtime.time)

    def _record_echo_reply(self, sender: IPv6Address, number: int, sent_at: float) -> None:
        self._echo_replies.append((sender, number, self._wireguard.runtime.time - sent_at))

    def take_echo_replies(self) -> list[tuple[IPv6Address, int, float]]:
        replies, self._echo_replies = self._echo_replies, []
        return replies

    def send_from_other_port(self, packet: bytes, endpoints: tuple[Endpoint, ...]) -> None:
        for endpoint in endpoints:
            self._wireguard.send_probe(self._site.name, self._test_port, packet, endpoint)

    def open_port(self, port: int) -> WireGuardPort:
        self._test_port = UDP_TEST_PORT + (port - WIREGUARD_PORT) % _UDP_TEST_PORTS
        self._wireguard.arrived[self._site.name, self._test_port] = self._answers
        return SimulatedPort(self._site.name, port, self._wireguard)

    def take_other_port_replies(self) -> list[tuple[Endpoint, bytes]]:
        found = self._answers.copy()
        self._answers.clear()
        return found

    def traffic_descriptor(self) -> int | None:
        return TRAFFIC_DESCRIPTOR

    def recent_addresses(self, interface: str) -> frozenset[IPv6Address]:
        """The addresses in tunnelled packets since the last call for this interface."""
        site = self._site
        own = site.unread_addresses.setdefault(interface, set())
        # The host has one set for all its meshes, so each interface gets a copy before the set is emptied.
        for unread in site.unread_addresses.values():
            unread |= site.recent_addresses
        site.recent_addresses = set()
        site.unread_addresses[interface] = set()
        return frozenset(own)
