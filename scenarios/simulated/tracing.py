"""Sends packets between the hosts of a simulated script, and reports their paths."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from ipaddress import IPv6Address, IPv6Network
from itertools import pairwise

from scenarios.playing.stage import PacketPath
from scenarios.simulated.network import Network
from scenarios.simulated.packets import End, Packets
from scenarios.simulated.simulated_host import SimulatedHost
from scenarios.simulated.tunnels import Tunnels
from scenarios.simulated.wireguard import WireGuard
from smeg.model.device import WgPeer

NO_ADDRESS = "has no address"


class Tracer:
    def __init__(self, players: Mapping[str, SimulatedHost], network: Network, tunnels: Tunnels | WireGuard) -> None:
        self._players = players
        self._network = network
        self._tunnels = tunnels
        self._internet = tunnels.internet if isinstance(tunnels, WireGuard) else None
        self.packets = Packets(self._next_host)
        self._relays: dict[tuple[str, str], tuple[str, ...]] = {}
        """By sender and receiver: the relays that the last packet took."""

    def ping(self, sender: str, to: str) -> PacketPath:
        addresses = self._addresses(sender, to)
        if addresses is None:
            return PacketPath((sender,), False, NO_ADDRESS)
        path = self._trace(sender, *addresses)
        if path.arrived and not self._players[to].allows_ping(*addresses):
            return replace(path, arrived=False, end="refused by the rules")
        if self._internet is None or not path.arrived:
            return path
        # An answer is sent, too, because WireGuard starts a new handshake if nothing comes back.
        back = self._trace(to, *reversed(addresses))
        return path if back.arrived else replace(path, arrived=False, end=f"no answer: {back.end}")

    def exchange(self, sender: str, to: str) -> bool:
        """Send a packet and its answer, and return whether both arrive. Unlike with `ping`, all hosts on the path learn
        the endpoint that a packet comes from."""
        addresses = self._addresses(sender, to)
        if addresses is None or not self._send(sender, *addresses):
            return False
        return self._players[to].allows_ping(*addresses) and self._send(to, *reversed(addresses))

    def ping_prefix(self, sender: str, prefix: IPv6Network) -> PacketPath:
        source = self._address(sender, [])
        if source is None:
            return PacketPath((sender,), False, NO_ADDRESS)
        path = self._trace(sender, source, next(iter(prefix.hosts())))
        # A host without an interface for this destination has accepted the packet, and sends it out of the simulated
        # world.
        return replace(path, arrived=path.end == End.NO_ROUTE.value)

    def shared_meshes(self, sender: str, to: str) -> list[str]:
        return [mesh for mesh in self._players[to].mesh_views if mesh in self._players[sender].mesh_views]

    def _addresses(self, sender: str, to: str) -> tuple[IPv6Address, IPv6Address] | None:
        """The addresses by which two hosts reach each other."""
        shared = self.shared_meshes(sender, to)
        source, target = self._address(sender, shared), self._address(to, shared)
        return (source, target) if source is not None and target is not None else None

    def _address(self, name: str, meshes: list[str]) -> IPv6Address | None:
        """The address of a host in the first of these meshes in which it has one, or otherwise in any of its meshes."""
        player = self._players[name]
        found = (player.mesh_views[mesh].address(player.key) for mesh in (*meshes, *player.mesh_views))
        return next((address for address in found if address is not None), None)

    def _send(self, sender: str, source: IPv6Address, target: IPv6Address) -> bool:
        if self._internet is not None:
            return self._trace(sender, source, target).arrived
        walk = self.packets.walk(sender, source, target)
        for (here, there), key in zip(pairwise(walk.hosts), walk.keys, strict=True):
            if not self._network.connects(here, there):
                return False
            if walk.end is not End.DEAD or there != walk.hosts[-1]:
                self._tunnels.spoke(here, key, there)
        return walk.end is End.ARRIVED

    def _trace(self, sender: str, source: IPv6Address, target: IPv6Address) -> PacketPath:
        self._relays.clear()
        walk = self.packets.walk(sender, source, target)
        hosts = walk.hosts
        if self._internet is not None:
            self._internet.note(hosts, {source, target}, lambda host: self._players[host].talk())
            # These tunnels have sent the packet already, and know which relays it took.
            steps = (host for pair in pairwise(hosts) for host in (*self._relays.get(pair, ()), pair[1]))
            hosts = (sender, *steps)
        else:
            for number, (here, there) in enumerate(pairwise(hosts), 1):
                if not self._network.connects(here, there):
                    return PacketPath(hosts[:number], False, f"lost between {here} and {there}")
        if walk.end in (End.DEAD, End.NOT_TAKEN):
            return PacketPath(hosts[:-1], False, f"{walk.end.value} at {hosts[-1]}")
        return PacketPath(hosts, walk.end is End.ARRIVED, walk.end.value)

    def _next_host(self, host: str, peer: WgPeer) -> str | None:
        """The host that gets what a host sends to a peer."""
        found = self._tunnels.find(host, peer)
        if found is not None and isinstance(self._tunnels, WireGuard):
            self._relays[host, found] = self._tunnels.relays
        return found
