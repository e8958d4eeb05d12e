"""Declares how the tunnels use the host's own network, the underlay. The daemon and the simulator each implement it."""

from collections.abc import Callable
from ipaddress import IPv4Address, IPv6Address
from typing import Protocol

from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.port import WireGuardPort
from smeg.paths.member_endpoints import Resolver


class Underlay(Resolver, Protocol):
    def own_endpoints(self, port: int) -> tuple[Endpoint, ...]:
        """The endpoints of this UDP port at this host's own addresses."""

    def source_address(self, endpoint: Endpoint) -> IPv4Address | IPv6Address | None:
        """The address from which WireGuard's packets to this endpoint leave. None if there is no route."""

    def refresh(self, now: float) -> None:
        """This host may be in another network. Forget its routes and links, and look all names up again."""

    def mtu_to(self, endpoint: Endpoint) -> int | None:
        """The largest IP packet that this host sends to the endpoint unfragmented. None if there is no route."""

    def recent_addresses(self, interface: str) -> frozenset[IPv6Address]:
        """Some of the addresses in packets that have passed the interface since the last call."""

    def traffic_descriptor(self) -> int | None:
        """A descriptor that becomes readable when a packet passes the interface that was last given to
        `recent_addresses`. None if this cannot be noticed."""

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        """Send an ICMPv6 echo request of `size` bytes through an interface."""

    def take_echo_replies(self) -> list[tuple[IPv6Address, int, float]]:
        """The echo replies since the last call: the sender, the sequence number, and the RTT in seconds."""

    def send_from_other_port(self, packet: bytes, endpoints: tuple[Endpoint, ...]) -> None:
        """Send this packet to these endpoints by UDP, from another port than WireGuard's."""

    def take_other_port_replies(self) -> list[tuple[Endpoint, bytes]]:
        """The replies to `send_from_other_port` since the last call, with their senders."""

    def open_port(self, port: int) -> WireGuardPort:
        """Open WireGuard's own UDP port for relayed packets and probes, which WireGuard itself does not handle."""

    def on_resolved(self, resolved: Callable[[], None]) -> None:
        """Have `resolved` called, from any thread, whenever a DNS name has been resolved."""

    def close(self) -> None: ...
