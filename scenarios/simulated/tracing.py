"""Implements ping and traceroute between simulated hosts, over their WireGuard interfaces and the simulated network."""

from collections.abc import Callable, Mapping
from contextlib import nullcontext
from ipaddress import IPv4Address, IPv6Address, IPv6Network
from itertools import pairwise

from scenarios.runner.testbed import PacketPath
from scenarios.simulated.echoes import Echoes
from scenarios.simulated.network import Network
from scenarios.simulated.packets import End, Packets
from scenarios.simulated.simulated_host import SimulatedHost
from scenarios.simulated.tunnels import Tunnels
from scenarios.simulated.wireguard import WireGuard
from smeg.model.addressing.ipv4 import mapped_host
from smeg.model.tunnels.interface import WgPeer
from smeg.util.replacing import replace

NO_ADDRESS = "has no address"


class Tracer:
    """Follows packets from host to host. `internet` is None unless the run simulates WireGuard's own UDP packets."""

    def __init__(self, hosts: Mapping[str, SimulatedHost], network: Network, tunnels: Tunnels | WireGuard) -> None:
        self._hosts = hosts
        self._network = network
        self.tunnels = tunnels
        self.internet = tunnels.internet if isinstance(tunnels, WireGuard) else None
        self.packets = Packets(self._next_host)
        self._relays: dict[tuple[str, str], tuple[str, ...]] = {}
        """By sender and receiver: the relays that the last packet took."""
        self._echoes: Echoes | None = None
        if isinstance(tunnels, WireGuard) and tunnels.packets_take_time:
            self._echoes = Echoes(hosts, self.packets, tunnels)
            tunnels.send_echo = self._echoes.send_own

    def ping(self, sender: str, to: str) -> PacketPath:
        addresses = self._addresses(sender, to)
        if addresses is None:
            return PacketPath((sender,), False, NO_ADDRESS)
        path = self._trace(sender, *addresses)
        if path.arrived and not self._hosts[to].allows_ping(*addresses):
            return replace(path, arrived=False, end="refused by the rules")
        if self.internet is None or not path.arrived:
            return path
        # Send the reply too, because WireGuard starts a new handshake if nothing comes back.
        back = self._trace(to, *reversed(addresses))
        return path if back.arrived else replace(path, arrived=False, end=f"no answer: {back.end}")

    def exchange(self, sender: str, to: str, answered: Callable[[], None]) -> None:
        """Send a ping, and call `answered` if the reply arrives. Unlike with `ping`, every host on the path learns the
        sender's endpoint (WireGuard roaming)."""
        addresses = self._addresses(sender, to)
        if addresses is None:
            return
        if self._echoes is not None:
            self._echoes.send_traffic(sender, *addresses, answered)
            return
        is_accepted = self._send(sender, *addresses) and self._hosts[to].allows_ping(*addresses)
        if is_accepted and self._send(to, *reversed(addresses)):
            answered()

    def probe_host(self, sender: str, interface: str, to: IPv6Address) -> bool:
        """Whether a daemon's own ping is answered, in a run without handshakes. The access rules always allow it."""
        names = self._hosts[sender].interface_names
        for mesh, state in self.packets.states.get(sender, {}).items():
            if names.get(mesh) == interface and state.addresses:
                source = state.addresses[0].ip
                receiver = self._carry(sender, source, to)
                return receiver is not None and self._carry(receiver, to, source) == sender
        return False

    def ping_prefix(self, sender: str, prefix: IPv6Network) -> PacketPath:
        source = self._address(sender, [])
        if source is None:
            return PacketPath((sender,), False, NO_ADDRESS)
        path = self._trace(sender, source, next(iter(prefix.hosts())))
        # The last host has accepted the packet and has no mesh route for it, so it leaves the simulation there.
        return replace(path, arrived=path.end == End.NO_ROUTE.value)

    def connect(self, sender: str, service: IPv4Address) -> PacketPath:
        """Connect to a service address. IPv4 takes the tunnel of a ping, if the allowed IPs of both ends agree."""
        for mesh, view in self._hosts[sender].mesh_views.items():
            if view.translates(service):
                return self._answer_of_program(PacketPath((sender,), True, End.ARRIVED.value))
            if view.routes is None or view.routes.address is None:
                continue
            if provider := self.packets.ipv4_router(sender, mesh, _mapped(service)):
                return self._connect_through(provider, mesh, sender, view.routes.address.ip, service)
        return PacketPath((sender,), False, End.NO_TUNNEL.value)

    def _connect_through(
        self, provider: str, mesh: str, sender: str, source: IPv4Address, service: IPv4Address
    ) -> PacketPath:
        if self.packets.ipv4_router(provider, mesh, _mapped(source)) != sender:
            return PacketPath((sender,), False, f"{End.NOT_ACCEPTED.value} at {provider}")
        path = self.ping(sender, provider)
        if not path.arrived:
            return path
        if not self._hosts[provider].mesh_views[mesh].translates(service):
            return replace(path, arrived=False, end=f"{provider} does not translate the address")
        return self._answer_of_program(path)

    def _answer_of_program(self, path: PacketPath) -> PacketPath:
        provider = path.hosts[-1]
        if self._hosts[provider].runs_service_program:
            return path
        return replace(path, arrived=False, end=f"refused by {provider}")

    def shared_meshes(self, sender: str, to: str) -> list[str]:
        return [mesh for mesh in self._hosts[to].mesh_views if mesh in self._hosts[sender].mesh_views]

    def _addresses(self, sender: str, to: str) -> tuple[IPv6Address, IPv6Address] | None:
        """The addresses by which two hosts reach each other."""
        shared = self.shared_meshes(sender, to)
        source = self._address(sender, shared)
        target = self._address(to, shared)
        return (source, target) if source is not None and target is not None else None

    def _address(self, name: str, meshes: list[str]) -> IPv6Address | None:
        """The address of a host in the first of these meshes in which it has one, or otherwise in any of its meshes."""
        host = self._hosts[name]
        found = (host.mesh_views[mesh].address(host.key) for mesh in (*meshes, *host.mesh_views))
        return next((address for address in found if address is not None), None)

    def _send(self, sender: str, source: IPv6Address, target: IPv6Address) -> bool:
        if isinstance(self.tunnels, WireGuard):
            return self._trace(sender, source, target).arrived
        return self._carry(sender, source, target) is not None

    def _carry(self, sender: str, source: IPv6Address, target: IPv6Address) -> str | None:
        """Send one packet through tunnels without handshakes. Returns the host at which it arrives."""
        assert isinstance(self.tunnels, Tunnels)
        walk = self.packets.walk(sender, source, target)
        for (here, there), key in zip(pairwise(walk.hosts), walk.keys, strict=True):
            if not self._network.connects(here, there):
                return None
            if walk.end is not End.DEAD or there != walk.hosts[-1]:
                self.tunnels.senders[there, key] = here
        return walk.hosts[-1] if walk.end is End.ARRIVED else None

    def _trace(self, sender: str, source: IPv6Address, target: IPv6Address) -> PacketPath:
        """Send one packet, and return the hosts that it has passed and how it has ended."""
        self._relays.clear()
        without_delays = self.tunnels.instantly() if isinstance(self.tunnels, WireGuard) else nullcontext()
        with without_delays:
            walk = self.packets.walk(sender, source, target)
        hosts = walk.hosts
        is_dropped = walk.end in (End.DEAD, End.NOT_ACCEPTED)
        if self.internet is not None:
            passed = hosts[:-1] if is_dropped else hosts
            for host in passed:
                self._hosts[host].packet_passed(source, target)
            # The simulated WireGuard has already sent the packet, and has recorded its relays.
            with_relays = [sender]
            for here, there in pairwise(hosts):
                with_relays += self._relays.get((here, there), ())
                with_relays.append(there)
            hosts = tuple(with_relays)
        else:
            for number, (here, there) in enumerate(pairwise(hosts), 1):
                if not self._network.connects(here, there):
                    return PacketPath(hosts[:number], False, f"lost between {here} and {there}")

        if is_dropped:
            return PacketPath(hosts[:-1], False, f"{walk.end.value} at {hosts[-1]}")
        return PacketPath(hosts, walk.end is End.ARRIVED, walk.end.value)

    def _next_host(self, host: str, peer: WgPeer) -> str | None:
        """The host that receives the packets that a host sends to a WireGuard peer. Records the relays on the way."""
        found = self.tunnels.find(host, peer)
        if found is not None and isinstance(self.tunnels, WireGuard):
            self._relays[host, found] = self.tunnels.relays
        return found


def _mapped(address: IPv4Address) -> IPv6Address:
    return mapped_host(int(address)).network_address
