"""Gives a simulated daemon access to the simulated internet: its own addresses, and the UDP packets that the daemon
sends and receives itself, such as handshake probes."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv6Address

from scenarios.simulated.fakes import LiteralUnderlay, NullPort
from scenarios.simulated.internet import Site
from scenarios.simulated.wireguard import WireGuard
from smeg.documents.endpoints import Endpoint
from smeg.interface.meter import HOST_PING
from smeg.relaying.local_addresses import DEFAULT_SOURCE
from smeg.relaying.port import WireGuardPort
from smeg.relaying.table import INITIATION

UDP_TEST_PORT = 61000
"""The source port of UDP reachability probes that are not sent from WireGuard's port."""
PORT_DESCRIPTOR, TRAFFIC_DESCRIPTOR = 1, 2
"""Fake file descriptors."""


class SimulatedPort(NullPort):
    """The packets that a daemon sends and reads at its WireGuard port. `wireguard.py` simulates relays."""

    descriptors = (PORT_DESCRIPTOR,)

    def __init__(self, name: str, port: int, wireguard: WireGuard) -> None:
        super().__init__()
        self._name = name
        self._port = port
        self._wireguard = wireguard
        self._arrived = wireguard.arrived[name, port] = []

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        arrived = self._arrived.copy()
        self._arrived.clear()
        return iter(arrived)

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        if payload[:4] == INITIATION:
            self._arrived += self._wireguard.send_probe(self._name, self._port, payload, to)
        elif (found := self._wireguard.internet.send(self._name, self._port, to)) is not None:
            host, port, source = found
            self._wireguard.arrived.get((host, port), []).append((source, payload))
            self._wireguard.wake[host]()

    def close(self) -> None:
        if self._wireguard.arrived.get((self._name, self._port)) is self._arrived:
            del self._wireguard.arrived[self._name, self._port]


class InternetUnderlay(LiteralUnderlay):
    def __init__(self, site: Site, wireguard: WireGuard) -> None:
        self._site = site
        self._wireguard = wireguard
        self._answers: list[tuple[Endpoint, bytes]] = []

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        """Sort endpoints like the real resolver: first those on the host's LAN, then those with a route."""
        site = self._site
        lan_hosts = site.nat.inside if site.nat is not None else {}
        remote = [each for each in endpoints if each.host not in site.addresses]
        return tuple(sorted(remote, key=lambda each: (each.host not in lan_hosts, site.address(each.host) is None)))

    def own_endpoints(self, port: int) -> tuple[Endpoint, ...]:
        return tuple(Endpoint(address, port) for address in self._site.addresses)

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        """Send only the pings that test a tunnel. RTT and path MTU are not measured, and no reply is reported."""
        if number == HOST_PING:
            for device in self._wireguard.devices[self._site.name].values():
                device.ping(to)

    def send_from_other_port(self, packet: bytes, endpoints: tuple[Endpoint, ...]) -> None:
        for endpoint in endpoints:
            self._answers += self._wireguard.send_probe(self._site.name, UDP_TEST_PORT, packet, endpoint)

    def open_port(self, port: int) -> WireGuardPort:
        return SimulatedPort(self._site.name, port, self._wireguard)

    def take_other_port_replies(self) -> list[tuple[Endpoint, bytes]]:
        found, self._answers = self._answers, []
        return found

    def traffic_descriptor(self) -> int | None:
        return TRAFFIC_DESCRIPTOR

    def recent_addresses(self, interface: str) -> frozenset[IPv6Address]:
        found, self._site.recent_addresses = frozenset(self._site.recent_addresses), set()
        return found
