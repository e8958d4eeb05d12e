"""Follows packets through a simulated world, step by step, through the interfaces exactly as they are set.

`tunnels` decides which host gets a packet to a peer. Without it, that is the host that has the peer's key. As in
WireGuard, a host accepts a packet from a tunnel only if it would send to the packet's source through the same tunnel.
Then its kernel routes decide, and then the allowed IPs of the interface. The beliefs of the daemons play no role.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv6Address, IPv6Network

from smeg.model.tunnels.interface import InterfaceState, WgPeer

MAX_HOPS = 64
"""The hop limit of Linux."""
Find = Callable[[str, WgPeer], str | None]
"""Finds the host that gets what a host sends to one of its peers."""


class End(StrEnum):
    ARRIVED = "arrived"
    NO_ROUTE = "no route"
    NO_TUNNEL = "no tunnel"
    NOBODY_THERE = "there is no host at its endpoint"
    DEAD = "dead"
    NOT_ACCEPTED = "not taken"
    """A host got it from a tunnel from which it does not accept this source address."""
    LOOP = "loop"


@dataclass(frozen=True, slots=True)
class Walk:
    end: End
    hosts: tuple[str, ...]
    """The hosts that the packet passed, the sender first."""
    keys: tuple[bytes, ...] = ()
    """The WireGuard key of each host that passed it on."""


class PrefixTable:
    """Maps prefixes to values. The longest match counts."""

    def __init__(self, entries: Iterable[tuple[IPv6Network, bytes]]) -> None:
        self._by_length: dict[int, dict[int, bytes]] = {}
        for prefix, value in entries:
            self._by_length.setdefault(prefix.prefixlen, {})[int(prefix.network_address)] = value
        self._lengths = sorted(self._by_length, reverse=True)

    def find(self, address: int) -> tuple[int, bytes] | None:
        """The length of the match, and its value."""
        for length in self._lengths:
            value = self._by_length[length].get(address >> 128 - length << 128 - length)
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
    """Kernel routes. The values have no meaning."""
    addresses: frozenset[int]
    beyond: frozenset[tuple[IPv6Network, bytes]]
    """The prefixes that are larger than a single address, and the WireGuard keys of their peers."""

    @classmethod
    def of(cls, state: InterfaceState) -> Interface:
        peers = [(prefix, key) for key, peer in state.peers.items() for prefix in peer.allowed_ips]
        routes = (state.routes, state.unmarked_routes, state.own_routes)
        main, unmarked, own = (PrefixTable((prefix, b"") for prefix in table) for table in routes)
        beyond = frozenset((prefix, key) for prefix, key in peers if prefix.prefixlen < 128)
        addresses = frozenset(int(address.ip) for address in state.addresses)
        return cls(state, PrefixTable(peers), main, unmarked, own, addresses, beyond)


class Packets:
    """The interfaces of all hosts, by host and mesh."""

    def __init__(self, find: Find | None = None) -> None:
        self._find = find
        self.states: dict[str, dict[str, InterfaceState]] = {}
        self.owners: dict[tuple[str, bytes], str] = {}
        """By mesh and WireGuard key: the host that has the key."""
        self._indexed: dict[tuple[str, str], Interface] = {}

    def put(self, host: str, mesh: str, state: InterfaceState) -> None:
        """Set what the interface of a host in a mesh looks like now."""
        self.states.setdefault(host, {})[mesh] = state
        self.owners[mesh, state.public_key] = host

    def moved(self, host: str, mesh: str, state: InterfaceState) -> list[IPv6Network]:
        """Like `put`. Returns the prefixes that the interface now gives to another peer than before."""
        before = self._interface(host, mesh).beyond if mesh in self.states.get(host, {}) else frozenset()
        self.put(host, mesh, state)
        return sorted({prefix for prefix, _ in self._interface(host, mesh).beyond - before})

    def _interface(self, host: str, mesh: str) -> Interface:
        state = self.states[host][mesh]
        indexed = self._indexed.get((host, mesh))
        if indexed is None or indexed.state is not state:
            indexed = self._indexed[host, mesh] = Interface.of(state)
        return indexed

    def _interfaces(self, host: str) -> dict[str, Interface]:
        return {mesh: self._interface(host, mesh) for mesh in self.states.get(host, {})}

    def remove(self, host: str) -> None:
        """A host has no interface any more."""
        self.states.pop(host, None)

    def remove_interface(self, host: str, key: bytes) -> None:
        self.states[host] = {
            mesh: state for mesh, state in self.states.get(host, {}).items() if state.public_key != key
        }

    def find_loop(self, at: str, to: IPv6Address) -> tuple[str, ...]:
        """The hosts on the path of a packet that passes the host `at` and then goes in a circle. Empty if it does not.

        This looks only at what each host forwards. WireGuard also checks the source of a packet, which would end some
        of these circles.
        """
        hosts, target = [at], int(to)
        while len(hosts) <= MAX_HOPS:
            devices = self._interfaces(hosts[-1])
            if any(target in device.addresses for device in devices.values()):
                break
            mesh = _route(devices, 0, target)
            found = devices[mesh].allowed.find(target) if mesh is not None else None
            following = self.owners.get((mesh, found[1])) if mesh is not None and found is not None else None
            if following is None:
                break
            hosts.append(following)
            if following in hosts[:-1]:
                return tuple(hosts)
        return ()

    def walk(self, sender: str, source: IPv6Address, to: IPv6Address) -> Walk:
        """The path of a packet that a host sends from one of its addresses."""
        at, hosts, origin, target = sender, [sender], int(source), int(to)
        keys: list[bytes] = []

        def ended(end: End) -> Walk:
            return Walk(end, tuple(hosts), tuple(keys))

        while True:
            devices = self._interfaces(at)
            if any(target in device.addresses for device in devices.values()):
                return ended(End.ARRIVED)
            mesh = _route(devices, origin, target)
            if mesh is None:
                return ended(End.NO_ROUTE)
            own, found = devices[mesh].state, devices[mesh].allowed.find(target)
            if found is None:
                return ended(End.NO_TUNNEL)
            peer = own.peers[found[1]]
            following = self._following(at, mesh, peer)
            while following is not None and (
                relayed := self._relayed(following, mesh, own.public_key, peer.public_key)
            ):
                hosts.append(following)
                keys.append(own.public_key)
                following = self._following(following, mesh, relayed) if len(hosts) <= MAX_HOPS else None
            if following is None:
                return ended(End.NOBODY_THERE)
            hosts.append(following)
            keys.append(own.public_key)
            if following in hosts[:-1] or len(hosts) > MAX_HOPS:
                return ended(End.LOOP)
            state = self.states.get(following, {}).get(mesh)
            if state is None or state.public_key != peer.public_key:
                return ended(End.DEAD)
            expected = self._interface(following, mesh).allowed.find(origin)
            if expected is None or expected[1] != own.public_key:
                return ended(End.NOT_ACCEPTED)
            at = following

    def _relayed(self, at: str, mesh: str, sender: bytes, to: bytes) -> WgPeer | None:
        """The peer of a host to which it passes on a packet without decrypting it. None if the packet is for itself."""
        state = self.states.get(at, {}).get(mesh)
        if state is None or state.public_key == to or sender not in state.peers:
            return None
        return state.peers.get(to)

    def _following(self, at: str, mesh: str, peer: WgPeer) -> str | None:
        return self._find(at, peer) if self._find is not None else self.owners.get((mesh, peer.public_key))


def _route(devices: Mapping[str, Interface], origin: int, target: int) -> str | None:
    """The mesh whose interface the kernel uses. First come the rules for the host's own addresses, then the main table
    without its default route, then the table for unmarked packets."""
    for mesh, device in devices.items():
        if origin in device.addresses and device.own.find(target) is not None:
            return mesh
    for tables in ("main", "unmarked"):
        found = [
            (match[0], mesh) for mesh, device in devices.items() if (match := getattr(device, tables).find(target))
        ]
        if found:
            return max(found)[1]
    return None
