"""Carries echo requests and their replies hop by hop through simulated tunnels whose packets take time.

The script's `traffic` and the daemons' own echoes travel like this. The checks use `Packets.walk`, which is instant.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from ipaddress import IPv6Address

from scenarios.simulated.packets import MAX_HOPS, Packets
from scenarios.simulated.simulated_host import SimulatedHost
from scenarios.simulated.wireguard import KEEPALIVE_BYTES, PING_BYTES, WireGuard


@dataclass(frozen=True, slots=True)
class _Packet:
    source: IPv6Address
    target: IPv6Address
    size: int
    """In bytes, with WireGuard's header."""
    is_traffic: bool
    """Whether the daemons notice it. Their packet filter leaves out their own echoes."""
    on_arrival: Callable[[str, _Packet], None]


class Echoes:
    def __init__(self, hosts: Mapping[str, SimulatedHost], packets: Packets, wireguard: WireGuard) -> None:
        self._hosts = hosts
        self._packets = packets
        self._wireguard = wireguard

    def send_traffic(self, sender: str, source: IPv6Address, to: IPv6Address, answered: Callable[[], None]) -> None:
        self._forward(sender, _Packet(source, to, PING_BYTES, True, partial(self._answer, answered)))

    def send_own(self, sender: str, interface: str, to: IPv6Address, size: int, answered: Callable[[], None]) -> None:
        """Send a daemon's request. `size` is that of the IPv6 packet."""
        keys = [device.key for device in self._wireguard.devices[sender].values() if device.name == interface]
        for state in list(self._packets.states.get(sender, {}).values()):
            if state.public_key in keys and state.addresses:
                source = state.addresses[0].ip
                request = _Packet(source, to, size + KEEPALIVE_BYTES, False, partial(self._answer, answered))
                self._forward(sender, request)

    def _answer(self, answered: Callable[[], None], at: str, request: _Packet) -> None:
        if request.is_traffic:
            is_allowed = self._hosts[at].allows_ping(request.source, request.target)
        else:  # The access rules always allow the daemons' own echoes.
            is_allowed = at not in self._wireguard.ignoring_pings
        if is_allowed:
            reply = _Packet(request.target, request.source, request.size, request.is_traffic, lambda *_: answered())
            self._forward(at, reply)

    def _forward(self, at: str, packet: _Packet, hops: int = 0) -> None:
        if packet.is_traffic:
            self._hosts[at].packet_passed(packet.source, packet.target)
        if self._packets.is_local(at, packet.target):
            packet.on_arrival(at, packet)
            return
        tunnel = self._packets.next_tunnel(at, packet.source, packet.target)
        if tunnel is None or hops >= MAX_HOPS:
            return
        mesh, peer = tunnel
        own = self._packets.states[at][mesh].public_key
        for device in self._wireguard.devices[at].values():
            if device.up and device.key == own and peer in device.tunnels:
                device.send(peer, packet.size, partial(self._receive, mesh, own, packet, hops + 1))

    def _receive(self, mesh: str, sender: bytes, packet: _Packet, hops: int, at: str) -> None:
        if self._packets.accepts(at, mesh, sender, packet.source):
            self._forward(at, packet, hops)
