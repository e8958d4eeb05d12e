"""Simulates IPv6 forwarding through the WireGuard interfaces of all hosts, using only their applied configuration.

At each hop, the kernel routes select an interface, and its allowed IPs select a peer (cryptokey routing). The next host
accepts the packet only if the source is in the sender's allowed IPs. A `Find` callback decides which host receives
packets for a peer. By default it is the host with the peer's key.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv6Address, IPv6Network

from smeg.model.tunnels.interface import InterfaceState, WgPeer

MAX_HOPS = 64
"""The hop limit of Linux."""
Find = Callable[[str, WgPeer], str | None]
"""Returns the host that receives the packets that a host sends to one of its WireGuard peers."""


class End(StrEnum):
    ARRIVED = "arrived"
    NO_ROUTE = "no route"
    NO_TUNNEL = "no tunnel"
    NOBODY_THERE = "there is no host at its endpoint"
    DEAD = "dead"
    NOT_ACCEPTED = "not taken"
    """The source address is not in the sending peer's allowed IPs."""
    LOOP = "loop"


@dataclass(frozen=True, slots=True)
class Walk:
    end: End
    hosts: tuple[str, ...]
    """The hosts that the packet passed, the sender first."""
    keys: tuple[bytes, ...] = ()
    """The WireGuard public key of the sender of each hop."""


class PrefixTable:
    """A longest-prefix match table."""

    def __init__(self, entries: Iterable[tuple[IPv6Network, bytes]]) -> None:
        self._by_length: dict[int, dict[int, bytes]] = {}
        for prefix, value in entries:
            self._by_length.setdefault(prefix.prefixlen, {})[int(prefix.network_address)] = value
        self._lengths = sorted(self._by_length, reverse=True)

    def find(self, address: int) -> tuple[int, bytes] | None:
        """The length of the match, and its value."""
        for length in self._lengths:
            host_bits = 128 - length
            network = (address >> host_bits) << host_bits
            value = self._by_length[length].get(network)
            if value is not None:
                return length, value
        return None


@dataclass(slots=True)
class Interface:
    state: InterfaceState
    allowed: PrefixTable
    """Prefix → the WireGuard key of the peer."""
    main: PrefixTable
    unmarked: PrefixTable
    own: PrefixTable
    """The kernel routes in the main table, in the table for packets without a firewall mark, and in the table for
    packets from the host's own addresses. The values are unused."""
    addresses: frozenset[int]
    subnets: frozenset[tuple[IPv6Network, bytes]]
    """The allowed IPs other than /128, each with the key of its peer."""

    @classmethod
    def of(cls, state: InterfaceState) -> Interface:
        peers = [(prefix, key) for key, peer in state.peers.items() for prefix in peer.allowed_ips]
        main = _route_table(state.routes)
        unmarked = _route_table(state.unmarked_routes)
        own = _route_table(state.own_routes)
        subnets = frozenset((prefix, key) for prefix, key in peers if prefix.prefixlen < 128)
        addresses = frozenset(int(address.ip) for address in state.addresses)
        return cls(state, PrefixTable(peers), main, unmarked, own, addresses, subnets)


def _route_table(prefixes: Iterable[IPv6Network]) -> PrefixTable:
    return PrefixTable((prefix, b"") for prefix in prefixes)


class Packets:
    """The interfaces of all hosts, by host and mesh."""

    def __init__(self, find: Find | None = None) -> None:
        self._find = find
        self.states: dict[str, dict[str, InterfaceState]] = {}
        self.owners: dict[tuple[str, bytes], str] = {}
        """By mesh and WireGuard key: the host that has the key."""
        self._indexed: dict[tuple[str, str], Interface] = {}

    def put(self, host: str, mesh: str, state: InterfaceState) -> None:
        self.states.setdefault(host, {})[mesh] = state
        self.owners[mesh, state.public_key] = host

    def moved(self, host: str, mesh: str, state: InterfaceState) -> list[IPv6Network]:
        """Like `put`, but returns the subnets that are new or now routed to another peer."""
        before = self._interface(host, mesh).subnets if mesh in self.states.get(host, {}) else frozenset()
        self.put(host, mesh, state)
        return sorted({prefix for prefix, _ in self._interface(host, mesh).subnets - before})

    def _interface(self, host: str, mesh: str) -> Interface:
        state = self.states[host][mesh]
        indexed = self._indexed.get((host, mesh))
        if indexed is None or indexed.state is not state:
            indexed = self._indexed[host, mesh] = Interface.of(state)
        return indexed

    def _interfaces(self, host: str) -> dict[str, Interface]:
        return {mesh: self._interface(host, mesh) for mesh in self.states.get(host, {})}

    def remove(self, host: str) -> None:
        self.states.pop(host, None)

    def remove_interface(self, host: str, key: bytes) -> None:
        self.states[host] = {
            mesh: state for mesh, state in self.states.get(host, {}).items() if state.public_key != key
        }

    def find_loop(self, at: str, to: IPv6Address) -> tuple[str, ...]:
        """The path of a packet from the host `at` if it runs into a routing loop, otherwise empty. This ignores
        WireGuard's source check, which would break some loops."""
        hosts = [at]
        target = int(to)
        while len(hosts) <= MAX_HOPS:
            devices = self._interfaces(hosts[-1])
            if any(target in device.addresses for device in devices.values()):
                break
            mesh = _route(devices, 0, target)
            if mesh is None:
                break
            found = devices[mesh].allowed.find(target)
            if found is None:
                break
            _, peer_key = found
            next_host = self.owners.get((mesh, peer_key))
            if next_host is None:
                break
            hosts.append(next_host)
            if next_host in hosts[:-1]:
                return tuple(hosts)
        return ()

    def walk(self, sender: str, source: IPv6Address, to: IPv6Address) -> Walk:
        """The path of a packet that a host sends from one of its addresses."""
        at = sender
        hosts = [sender]
        origin = int(source)
        target = int(to)
        keys: list[bytes] = []

        def finish(end: End) -> Walk:
            return Walk(end, tuple(hosts), tuple(keys))

        while True:
            devices = self._interfaces(at)
            if any(target in device.addresses for device in devices.values()):
                return finish(End.ARRIVED)
            mesh = _route(devices, origin, target)
            if mesh is None:
                return finish(End.NO_ROUTE)
            own = devices[mesh].state
            found = devices[mesh].allowed.find(target)
            if found is None:
                return finish(End.NO_TUNNEL)
            _, peer_key = found
            peer = own.peers[peer_key]

            # Relays forward the encrypted packet, so the sender's key stays the same.
            next_host = self._next_host(at, mesh, peer)
            while next_host is not None:
                relayed = self._relay_peer(next_host, mesh, own.public_key, peer.public_key)
                if relayed is None:
                    break
                hosts.append(next_host)
                keys.append(own.public_key)
                next_host = self._next_host(next_host, mesh, relayed) if len(hosts) <= MAX_HOPS else None
            if next_host is None:
                return finish(End.NOBODY_THERE)

            hosts.append(next_host)
            keys.append(own.public_key)
            if next_host in hosts[:-1] or len(hosts) > MAX_HOPS:
                return finish(End.LOOP)
            state = self.states.get(next_host, {}).get(mesh)
            if state is None or state.public_key != peer.public_key:
                return finish(End.DEAD)
            if not self.accepts(next_host, mesh, own.public_key, source):
                return finish(End.NOT_ACCEPTED)
            at = next_host

    def is_local(self, host: str, address: IPv6Address) -> bool:
        return any(int(address) in device.addresses for device in self._interfaces(host).values())

    def next_tunnel(self, host: str, source: IPv6Address, to: IPv6Address) -> tuple[str, bytes] | None:
        """The mesh and the key of the peer to which a host sends a packet. None if it has no route or no tunnel."""
        devices = self._interfaces(host)
        mesh = _route(devices, int(source), int(to))
        if mesh is None:
            return None
        found = devices[mesh].allowed.find(int(to))
        if found is None:
            return None
        _, peer_key = found
        return mesh, peer_key

    def ipv4_router(self, host: str, mesh: str, to: IPv6Address) -> str | None:
        """The host whose peer has an IPv4-mapped address among its allowed IPs. IPv4 has no routes in a plan."""
        if mesh not in self.states.get(host, {}):
            return None
        found = self._interface(host, mesh).allowed.find(int(to))
        return self.owners.get((mesh, found[1])) if found is not None else None

    def accepts(self, host: str, mesh: str, key: bytes, source: IPv6Address) -> bool:
        """Whether the source is in the allowed IPs of the peer with this key."""
        if mesh not in self.states.get(host, {}):
            return False
        expected = self._interface(host, mesh).allowed.find(int(source))
        return expected is not None and expected[1] == key

    def _relay_peer(self, at: str, mesh: str, sender: bytes, to: bytes) -> WgPeer | None:
        """The peer to which the host `at` relays a packet without decrypting it, if any."""
        state = self.states.get(at, {}).get(mesh)
        if state is None or state.public_key == to or sender not in state.peers:
            return None
        return state.peers.get(to)

    def _next_host(self, at: str, mesh: str, peer: WgPeer) -> str | None:
        return self._find(at, peer) if self._find is not None else self.owners.get((mesh, peer.public_key))


def _route(devices: Mapping[str, Interface], origin: int, target: int) -> str | None:
    """The mesh whose interface the kernel selects. The policy routing rules for the host's own addresses come first,
    then the main table without its default route, then the table for unmarked packets."""
    for mesh, device in devices.items():
        if origin in device.addresses and device.own.find(target) is not None:
            return mesh

    for table in ("main", "unmarked"):
        matches: list[tuple[int, str]] = []
        for mesh, device in devices.items():
            found = getattr(device, table).find(target)
            if found is not None:
                prefix_length, _ = found
                matches.append((prefix_length, mesh))
        if matches:
            _, best_mesh = max(matches)
            return best_mesh
    return None
