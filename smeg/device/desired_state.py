"""Computes what this node's interface in one mesh should look like: a pure function of members, liveness and routes.

`derived_paths.py` works out with which members this node has tunnels, and which tunnel leads to which member. The
prefixes behind a member go into the same tunnel as its address, as the chosen routes say. A pruned member gets
no routes, so none leads into a dead tunnel.

WireGuard gives each prefix to one peer, and each packet to the peer with the longest match. So the prefixes of two
peers may contain each other, but are never equal. While routes converge, a route for forwarded packets and a route
for this node's own packets may give the same prefix to two peers. Then the route for forwarded packets counts for both.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import IPV6LENGTH, IPv4Network, IPv6Address, IPv6Interface, IPv6Network

from smeg.device.derived_paths import derive_paths
from smeg.device.former_keys import with_former
from smeg.device.hops import Hops
from smeg.device.recursive_routes import ipv6_numbers, table_for
from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, Route
from smeg.model import ipv4
from smeg.model.device import DeviceState, Table, WgPeer
from smeg.model.load_sharing import OVERLAY_BITS
from smeg.model.members import Members
from smeg.model.static_clients import StaticClient
from smeg.prefixes import prefix as prefix_of

ChooseEndpoints = Callable[[Sequence[Member]], Sequence[Endpoint | None]]
"""Chooses an endpoint for each of these members: a literal address to which this host has a route, or None."""
Tables = Mapping[Table, set[IPv6Network]]
"""The kernel routes in each table."""


@dataclass(frozen=True)
class View:
    """Everything that the interface of one mesh depends on."""

    mesh: str
    own: NodeKey
    members: Members
    pruned: frozenset[NodeKey]
    routes: tuple[Route, ...]
    listen_port: int
    mtu: int
    keepalive: int
    """Seconds between the packets with which a client keeps its NAT mapping open."""
    own_routes: tuple[Route, ...] = ()
    """Routes for packets from this node's own address, where they differ from `routes`."""
    static_clients: tuple[StaticClient, ...] = ()
    """Static clients that have their tunnel with this node."""
    behind: tuple[IPv6Network, ...] = ()
    """The networks outside its meshes that this node offers to members. Sorted."""
    ipv4: tuple[Route, ...] = ()
    """IPv4 prefixes that are reached through members, as mapped IPv6 prefixes. They only become allowed IPs of peers:
    the Host actor makes the routes."""
    detours: Mapping[NodeKey, NodeKey] = field(default_factory=dict)
    """The paths that this node has agreed on (`PathsChanged.hops`): member → the neighbour that gets its packets. For a
    direct path that is the member itself."""
    dialled: Mapping[NodeKey, tuple[Endpoint, ...]] = field(default_factory=dict)
    """Members with which a direct path is being tried or used, and the endpoints where they may be."""
    dial_back_keys: tuple[bytes, ...] = ()
    """WireGuard keys with which other nodes shake hands once, to test whether their packets get through."""
    rekeyed: frozenset[NodeKey] = frozenset()
    """Members that can still be reached by their former keys, too."""
    down: frozenset[NodeKey] = frozenset()
    """Members whose daemon is down while the host is up."""
    silent_peers: frozenset[NodeKey] = frozenset()
    """For a client: peers whose tunnels do not answer, or answer only through a relay."""

    @cached_property
    def hops(self) -> Hops:
        """How this node, which has to be a member, reaches the others."""
        own = self.members[self.own]
        return derive_paths(own, self.members, self.pruned, self.detours, self.dialled, self.silent_peers, self.down)

    @property
    def is_client(self) -> bool:
        own = self.members.get(self.own)
        return own is not None and own.role is Role.CLIENT


def desired_state(view: View, choose: ChooseEndpoints) -> DeviceState | None:
    """The interface as it should be. None while this node is not a member."""
    own = view.members.get(view.own)
    if own is None:
        return None
    table, hops = view.members.table, view.hops
    neighbours = _neighbours(view)
    allowed: dict[NodeKey, list[IPv6Network]] = {member.key: [] for member in neighbours}
    for member in _address_holders(view):
        hop = hops.to[member.key]
        if hop in allowed:
            allowed[hop].append(host_prefix(member.address))
    tables, behind = _routes(view, allowed.keys())
    for key, prefixes in behind.items():
        allowed[key] += prefixes
    # WireGuard finds a neighbour at its own endpoint, or at that of the relay to it.
    endpoints = choose([table[hops.relayed.get(member.key, member.key)] for member in neighbours])
    # Only clients have to keep a NAT mapping open. The tunnel with the relay does it for all tunnels that it relays.
    keepalive = view.keepalive if view.is_client else 0
    peers = {
        member.certified.wireguard: WgPeer(
            member.certified.wireguard,
            tuple(sorted(allowed[member.key])),
            endpoint,
            0 if member.key in hops.relayed else keepalive,
        )
        for member, endpoint in zip(neighbours, endpoints, strict=True)
    }
    if view.rekeyed:
        peers = with_former(view.mesh, view.members, view.rekeyed - {own.key}, view.dialled, hops.relayed, peers)
    if own.key in view.rekeyed:
        # Packets from each of this node's addresses leave through the interface that has the address.
        tables[Table.OWN].add(overlay_prefix(view.mesh))
    taken = {own.certified.wireguard, *peers}
    peers |= _static_client_peers(view, taken)
    peers |= {key: WgPeer(key) for key in view.dial_back_keys if key not in taken}
    return DeviceState(
        public_key=own.certified.wireguard,
        listen_port=view.listen_port,
        mtu=view.mtu,
        up=True,
        addresses=(IPv6Interface((own.address, IPV6LENGTH)),),
        routes=tuple(sorted(tables[Table.MAIN])),
        peers=peers,
        unmarked_routes=tuple(sorted(tables[Table.UNMARKED])),
        own_routes=tuple(sorted(tables[Table.OWN])),
        behind=view.behind,
    )


def _neighbours(view: View) -> list[Member]:
    """The members that become peers of the interface. If several claim one WireGuard key, the one with the lowest node
    key gets it. Nobody gets this node's own."""
    holders: dict[bytes, Member] = {}
    for member in (view.members[key] for key in sorted(view.hops.neighbours)):
        holders.setdefault(member.certified.wireguard, member)
    holders.pop(view.members[view.own].certified.wireguard, None)
    return list(holders.values())


def _address_holders(view: View) -> Iterable[Member]:
    """The members that get packets. The same rule as in `_neighbours` applies if several claim one address."""
    holders: dict[IPv6Address, Member] = {}
    for member in (view.members[key] for key in sorted(view.hops.to)):
        holders.setdefault(member.address, member)
    holders.pop(view.members[view.own].address, None)
    return holders.values()


def _static_client_peers(view: View, taken: Collection[bytes]) -> Iterable[tuple[bytes, WgPeer]]:
    """The tunnels with static clients. `taken` are the WireGuard keys of members."""
    assigned: set[IPv6Network] = set()
    for key in (client.wireguard for client in view.static_clients):
        prefix = host_prefix(overlay_address(view.mesh, key))
        if key in taken or not _is_free(prefix, view):
            continue
        address = ipv4.mapped(IPv4Network(ipv4.static_client_address(view.mesh, key)))
        prefixes = (address, prefix) if view.ipv4 and address not in assigned else (prefix,)
        assigned.add(address)
        yield key, WgPeer(key, prefixes, None, 0)


def _is_free(prefix: IPv6Network, view: View) -> bool:
    """Whether no member has this address."""
    return view.members.at(prefix.network_address) is None


def _routes(view: View, neighbours: Collection[NodeKey]) -> tuple[Tables, dict[NodeKey, list[IPv6Network]]]:
    """The kernel routes by table, and the prefixes that each neighbour gets in addition to the addresses of members."""
    overlay, hops = overlay_prefix(view.mesh), view.hops
    tables: Tables = {Table.MAIN: {overlay}, Table.UNMARKED: set(), Table.OWN: set()}
    behind: dict[NodeKey, list[IPv6Network]] = {}
    if hops.default is not None and hops.default in neighbours:
        behind[hops.default] = [overlay]
    for route in view.ipv4:
        if route.via in neighbours and route.via not in view.pruned and hops.via(route.via) == route.via:
            behind.setdefault(route.via, []).append(route.prefix)
    if not view.routes and not view.own_routes:
        return tables, behind
    underlay = ipv6_numbers(endpoint for key in neighbours for endpoint in view.members[key].record.wireguard)
    assigned: set[IPv6Network] = set()
    for routes, are_own in ((view.routes, False), (view.own_routes, True)):
        for route in routes:
            prefix, via = route.prefix, route.via
            is_alive = via in view.members and via not in view.pruned and via != view.own
            hop = hops.via(via) if is_alive else None
            if hop is None or hop not in neighbours:
                continue
            if prefix.subnet_of(overlay):
                # A static client behind a peer. The whole overlay is already routed to the interface.
                if prefix.prefixlen == IPV6LENGTH and prefix not in assigned and _is_free(prefix, view):
                    assigned.add(prefix)
                    behind.setdefault(hop, []).append(prefix)
                continue
            if prefix not in assigned:
                assigned.add(prefix)
                behind.setdefault(hop, []).append(prefix)
            tables[Table.OWN if are_own else table_for(route, underlay)].add(prefix)
    return {table: joined(prefixes) for table, prefixes in tables.items()}, behind


def joined(prefixes: set[IPv6Network]) -> set[IPv6Network]:
    """Replaces two halves of a prefix by the whole prefix, again and again, up to the prefix of a whole mesh.

    If another mesh lies entirely beyond one interface, the kernel thus has one route to it. That route stays the same
    when the bridges there share the load differently.
    """
    parts: dict[int, set[int]] = {}
    for prefix in prefixes:
        if prefix.prefixlen > OVERLAY_BITS:
            parts.setdefault(prefix.prefixlen, set()).add(int(prefix.network_address))
    if not parts:
        return prefixes
    result = set(prefixes)
    for length in range(max(parts), OVERLAY_BITS, -1):
        half = 1 << (IPV6LENGTH - length)
        halves = {low for low in parts.get(length, ()) if not low & half and low | half in parts[length]}
        for low in halves:
            result -= {prefix_of(low, length), prefix_of(low | half, length)}
            result.add(prefix_of(low, length - 1))
        parts.setdefault(length - 1, set()).update(halves)
    return result
