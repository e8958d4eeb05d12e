"""Gives a WireGuard interface its access to the underlay network: name resolution, probes and the raw UDP port."""

import socket
from ipaddress import IPv4Address, IPv6Address

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.sockets import family_of, underlay_socket
from smeg.edges.underlay.addresses import may_be_overlay, source_address
from smeg.edges.underlay.pings import Pings
from smeg.edges.underlay.resolver import Resolver
from smeg.edges.underlay.short_cache import cached_for_a_second
from smeg.edges.underlay.traffic_sample import TrafficSample
from smeg.edges.underlay.udp_probes import UdpProbes
from smeg.edges.wireguard.port import WireGuardPort
from smeg.model.tunnels import port as relaying

_may_be_overlay = cached_for_a_second(may_be_overlay)
_MTU_OPTION = {socket.AF_INET: (socket.IPPROTO_IP, 14), socket.AF_INET6: (socket.IPPROTO_IPV6, 24)}
"""IP_MTU and IPV6_MTU, from linux/in.h and linux/in6.h."""


class Underlay(Resolver):
    """Implements the protocol in `actors/wireguard_device/underlay.py`. Sockets are opened on first use."""

    def __init__(self) -> None:
        super().__init__()
        self._traffic: TrafficSample | None = None
        self._pings: Pings | None = None
        self._udp_probes = UdpProbes()

    def may_be_overlay(self, endpoint: Endpoint, now: float) -> bool:
        return _may_be_overlay(endpoint.host)

    def source_address(self, endpoint: Endpoint) -> IPv4Address | IPv6Address | None:
        return source_address(endpoint)

    def mtu_to(self, endpoint: Endpoint) -> int | None:
        """The kernel knows the MTU of the link and of the route, and what ICMP errors have reported."""
        try:
            with underlay_socket(family_of(endpoint.host), socket.SOCK_DGRAM) as probe:
                probe.connect((endpoint.host, endpoint.port))  # This only looks up the route.
                return probe.getsockopt(*_MTU_OPTION[probe.family])
        except OSError:
            return None

    def recent_addresses(self, interface: str) -> frozenset[IPv6Address]:
        if self._traffic is None:
            self._traffic = TrafficSample(interface)
        return self._traffic.take_addresses()

    def traffic_descriptor(self) -> int | None:
        return self._traffic.descriptor if self._traffic is not None else None

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        if self._pings is None:
            self._pings = Pings(interface)
        self._pings.send(to, number, size)

    def take_echo_replies(self) -> list[tuple[IPv6Address, int, float]]:
        return self._pings.take_replies() if self._pings is not None else []

    def send_from_other_port(self, packet: bytes, endpoints: tuple[Endpoint, ...]) -> None:
        """Send from an ephemeral port, to test UDP independently of WireGuard's own port."""
        self._udp_probes.send(packet, endpoints)

    def take_other_port_replies(self) -> list[tuple[Endpoint, bytes]]:
        return self._udp_probes.take_replies()

    def close(self) -> None:
        super().close()
        self._udp_probes.close()
        for each in (self._traffic, self._pings):
            if each is not None:
                each.close()

    def open_port(self, port: int) -> relaying.WireGuardPort:
        return WireGuardPort(port)
