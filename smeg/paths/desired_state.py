"""Computes the desired state of this node's interface in one mesh: a pure function of members, liveness and routes.

`smeg/paths/derived_paths.py` determines the *neighbours*, the members that become WireGuard peers, and which tunnel
leads to which member. The prefixes that are routed through a member go into the same tunnel as its address. A pruned
member gets no routes, so none leads into a dead tunnel.
`hops.to` and `hops.via` give the neighbour that gets a member's packets, and `hops.default` gets those of all others.

WireGuard gives each prefix to one peer, and each packet to the peer with the longest match. So the prefixes of two
peers may contain each other, but are never equal. While routes converge, a route for forwarded packets and a route for
this node's own packets may give the same prefix to two peers. Then the route for forwarded packets counts for both.

The daemon computes the same result incrementally, with `planned_peers.py`.
"""

from collections.abc import Callable, Collection, Container, Hashable, Iterable, Iterator, Mapping, Sequence
from hashlib import sha256
from ipaddress import IPV6LENGTH, IPv4Network, IPv6Interface, IPv6Network
from itertools import chain
from operator import attrgetter

from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, Route
from smeg.model.addressing import ipv4
from smeg.model.devices.failover import twin
from smeg.model.routes.load_balancing import OVERLAY_BITS
from smeg.model.tracked_map import TrackedMap
from smeg.model.tunnels.interface import InterfaceState, Table, WgPeer
from smeg.paths.choice import choose_path
from smeg.paths.former_keys import former_peers
from smeg.paths.hops import Hops
from smeg.paths.offline_subnets import subnets_to_blackhole
from smeg.paths.recursive_routes import sorted_ipv6_ints, table_for
from smeg.paths.view import View
from smeg.util.prefixes import prefix as prefix_of

ChooseEndpoints = Callable[[Sequence[Member]], Sequence[Endpoint | None]]
"""The UDP endpoint to try for each of these members: a literal address to which this host has a route, or None."""
Tables = Mapping[Table, set[IPv6Network]]
"""The kernel routes in each table. `Table.UNMARKED` is skipped by WireGuard's own packets, which have a fwmark."""
Prefixes = Mapping[NodeKey, list[IPv6Network]]
"""Allowed IPs by neighbour."""
_LiveRoute = tuple[Route, NodeKey, bool]
"""A route through a live member, its next hop, and whether it is only for this node's own packets."""
BLACKHOLE_KEY = sha256(b"smegmesh/1/blackhole").digest()
"""A WireGuard key whose private key nobody has. The allowed IPs of this peer can neither send nor receive."""


def desired_state(view: View, choose: ChooseEndpoints) -> InterfaceState | None:
    """The interface as it should be. None while this node is not a member."""
    if view.own not in view.members:
        return None
    hops = view.hops
    neighbours = _resolve_claims(view, hops.neighbours, claim=attrgetter("certified.wireguard"))
    addresses: dict[NodeKey, list[IPv6Network]] = {}
    for member in _resolve_claims(view, hops.to, claim=attrgetter("address")):
        addresses.setdefault(hops.to[member.key], []).append(host_prefix(member.address))

    underlay = sorted_ipv6_ints(endpoint for member in neighbours for endpoint in member.record.wireguard)
    tables, routed = routes_of(view, hops, {member.key for member in neighbours}, underlay)
    peers = member_peers(view, hops, neighbours, (addresses, routed), choose)
    return with_other_peers(view, hops, TrackedMap(peers), tables)


def member_peers(
    view: View, hops: Hops, neighbours: Sequence[Member], prefixes: Collection[Prefixes], choose: ChooseEndpoints
) -> dict[bytes, WgPeer]:
    """The peers for these neighbours. Each gets its IPv4 address, and what any of `prefixes` gives it."""
    endpoints = choose([view.members.table[hops.relayed.get(member.key, member.key)] for member in neighbours])
    # The tunnel with a relay keeps the NAT mapping open for all tunnels that it relays.
    keepalive = view.keepalive if view.needs_keepalives else 0
    peers = {}
    for member, candidate in zip(neighbours, endpoints, strict=True):
        key = member.key
        wireguard = member.certified.wireguard
        allowed = [prefix for by_neighbour in prefixes for prefix in by_neighbour.get(key, ())]
        if key in view.ipv4_addresses and _gets_ipv4_directly(view, hops, key):
            allowed.append(view.ipv4_addresses[key])
        endpoint = choose_path(key, view, hops, candidate).endpoint
        peer_keepalive = 0 if key in hops.relayed else keepalive
        peers[wireguard] = WgPeer(wireguard, tuple(sorted(allowed)), endpoint, peer_keepalive)
    return peers


def _gets_ipv4_directly(view: View, hops: Hops, neighbour: NodeKey) -> bool:
    """Whether the neighbour is live and gets its packets directly. Relays that decrypt forward only IPv6."""
    return neighbour not in view.pruned and hops.via(neighbour) == neighbour


def with_other_peers(view: View, hops: Hops, peers: TrackedMap[bytes, WgPeer], tables: Tables) -> InterfaceState:
    """The interface with these peers, plus devices, the keys of reachability tests, and members' rotated keys."""
    own = view.members[view.own]
    hole_punched = view.direct_candidates
    with_former_keys = former_peers(view.mesh, view.members, view.rekeyed - {own.key}, hole_punched, hops, peers)
    peers = peers.change(with_former_keys)
    # During a key rotation, packets from each of this node's addresses leave through the interface with that address.
    rotation_routes = {overlay_prefix(view.mesh)} if own.key in view.rekeyed else set()

    # These may only handshake: the keys of reachability tests, and devices on standby or not yet confined.
    without_prefixes = (*view.dial_back_keys, *view.standby_keys, *view.unconfined_keys)
    wanted = (*(device.wireguard for device in view.served_devices), *view.confined_keys, *without_prefixes)
    taken = {key for key in wanted if key in peers or key == own.certified.wireguard}
    others = dict(_device_peers(view, taken)) | {key: WgPeer(key) for key in without_prefixes if key not in taken}
    for key in view.failover_keys.intersection(others).difference(view.unconfined_keys):
        others[key] = WgPeer(key, tuple(sorted((*others[key].allowed_ips, _twin_prefix(view, key)))))
    blocked = subnets_to_blackhole(view, chain(peers.values(), others.values()))
    if view.blocked and hops.default is not None:  # That tunnel allows the whole overlay.
        blocked += (each for each in view.blocked - _reserved_addresses(view) if not _is_member_address(each, view))
    if blocked:
        others[BLACKHOLE_KEY] = WgPeer(BLACKHOLE_KEY, tuple(sorted(blocked)))

    return InterfaceState(
        public_key=own.certified.wireguard,
        listen_port=view.listen_port,
        mtu=view.mtu,
        up=True,
        addresses=(IPv6Interface((own.address, IPV6LENGTH)),),
        routes=tuple(sorted(tables[Table.MAIN])),
        peers=peers.change(others),
        unmarked_routes=tuple(sorted(tables[Table.UNMARKED])),
        own_routes=tuple(sorted(tables[Table.OWN] | rotation_routes)),
    )


def _resolve_claims(view: View, keys: Iterable[NodeKey], claim: Callable[[Member], Hashable]) -> list[Member]:
    """Of several members that claim one WireGuard key or address, keep the lowest node key. Nobody gets this node's."""
    holders: dict[Hashable, Member] = {}
    for member in (view.members[key] for key in sorted(keys)):
        holders.setdefault(claim(member), member)
    holders.pop(claim(view.members[view.own]), None)
    return list(holders.values())


def _device_peers(view: View, taken: Collection[bytes]) -> Iterable[tuple[bytes, WgPeer]]:
    """The tunnels with devices. `taken` are the WireGuard keys of members."""
    for key in view.confined_keys:
        if key not in taken:
            yield key, WgPeer(key, (host_prefix(overlay_address(view.mesh, key)),))

    assigned = set(view.device_ipv4.values()) if view.served_devices else set()
    for device in view.served_devices:
        key = device.wireguard
        prefix = host_prefix(overlay_address(view.mesh, key))
        if key in taken or _is_member_address(prefix, view):
            continue
        if device.details is not None:
            yield key, WgPeer(key, (*_ipv4_of_device(view, prefix), prefix))
            continue
        # A device from `export --static` has no settings (`details`). Its IPv4 address is derived from its key.
        address = ipv4.mapped(IPv4Network(ipv4.exported_device_address(view.mesh, key)))
        gets_ipv4 = (view.ipv4 or view.ipv4_addresses) and address not in assigned
        assigned.add(address)
        yield key, WgPeer(key, (address, prefix) if gets_ipv4 else (prefix,))


def _ipv4_of_device(view: View, device: IPv6Network) -> tuple[IPv6Network, ...]:
    return (view.device_ipv4[device],) if device in view.device_ipv4 else ()


def _is_member_address(prefix: IPv6Network, view: View) -> bool:
    return view.members.at(prefix.network_address) is not None


def _reserved_addresses(view: View) -> set[IPv6Network]:
    """The addresses of this node's devices and of members' rotated keys, which no route may claim. Another peer may
    list these keys as its devices, and a prefix for two WireGuard peers would block every change of the interface."""
    old_keys = (view.members[key].certified.former for key in view.rekeyed if key in view.members)
    keys = (*(device.wireguard for device in view.served_devices), *(each.wireguard for each in old_keys if each))
    twins = {_twin_prefix(view, key) for key in view.failover_keys}
    return twins | {host_prefix(overlay_address(view.mesh, key)) for key in (*keys, *view.confined_keys)}


def _twin_prefix(view: View, device: bytes) -> IPv6Network:
    return host_prefix(twin(overlay_address(view.mesh, device)))


def routes_of(
    view: View, hops: Hops, neighbours: Container[NodeKey], underlay: Sequence[int]
) -> tuple[Tables, Prefixes]:
    """The kernel routes by table, and the prefixes that each neighbour gets in addition to the addresses of members.
    `underlay` has the `sorted_ipv6_ints` of the endpoints of all neighbours."""
    overlay = overlay_prefix(view.mesh)
    live = list(_live_routes(view, hops, neighbours))
    tables: Tables = {Table.MAIN: {overlay}, Table.UNMARKED: set(), Table.OWN: set()}
    for route, _, is_own in live:
        if not route.prefix.subnet_of(overlay):
            table = Table.OWN if is_own else table_for(route, underlay)
            tables[table].add(route.prefix)

    routed: dict[NodeKey, list[IPv6Network]] = {}
    for hop, prefix in _allowed_ips(view, hops, live):
        if hop in neighbours:
            routed.setdefault(hop, []).append(prefix)
    return {table: aggregate(prefixes) for table, prefixes in tables.items()}, routed


def _allowed_ips(view: View, hops: Hops, live: Sequence[_LiveRoute]) -> Iterator[tuple[NodeKey, IPv6Network]]:
    """Each next hop with a prefix that is routed to it. The first of the `live` routes to a prefix gets it."""
    overlay = overlay_prefix(view.mesh)
    if hops.default is not None:
        yield hops.default, overlay

    device_addresses = set(view.device_ipv4.values())
    for route in view.ipv4:  # The routes to IPv4 networks get allowed IPs here, but no kernel routes.
        if _gets_ipv4_directly(view, hops, route.via) and route.prefix not in device_addresses:
            yield route.via, route.prefix

    claimed = _reserved_addresses(view) if live else set()
    for route, hop, _ in live:
        prefix = route.prefix
        is_in_overlay = route.prefix.subnet_of(overlay)
        is_device = is_in_overlay and prefix.prefixlen == IPV6LENGTH and not _is_member_address(prefix, view)
        if is_in_overlay and not is_device:  # Within the overlay, only devices have routes.
            continue
        if prefix in claimed:
            continue
        claimed.add(prefix)
        yield hop, prefix
        if is_device and _gets_ipv4_directly(view, hops, route.via):
            for address in _ipv4_of_device(view, prefix):
                yield hop, address


def _live_routes(view: View, hops: Hops, neighbours: Container[NodeKey]) -> Iterator[_LiveRoute]:
    for routes, is_own in ((view.routes, False), (view.own_routes, True)):
        for route in routes:
            is_alive = route.via in view.members and route.via not in view.pruned and route.via != view.own
            hop = hops.via(route.via) if is_alive else None
            if hop is not None and hop in neighbours:
                yield route, hop, is_own


def aggregate(prefixes: set[IPv6Network]) -> set[IPv6Network]:
    """Merge pairs of sibling prefixes into their parent, repeatedly, up to the prefix of a whole mesh.

    If another mesh is reached entirely through one interface, the kernel thus has one route to it. That route stays the
    same when the bridges to that mesh balance the load differently.
    """
    by_length: dict[int, set[int]] = {}
    for prefix in prefixes:
        if prefix.prefixlen > OVERLAY_BITS:
            by_length.setdefault(prefix.prefixlen, set()).add(int(prefix.network_address))
    if not by_length:
        return prefixes

    result = set(prefixes)
    for length in range(max(by_length), OVERLAY_BITS, -1):
        half = 1 << (IPV6LENGTH - length)  # The bit in which two siblings differ.
        starts = by_length.get(length, set())
        lower_halves = (start for start in starts if not start & half)
        parents = {low for low in lower_halves if low | half in starts}
        for low in parents:
            result -= {prefix_of(low, length), prefix_of(low | half, length)}
            result.add(prefix_of(low, length - 1))
        by_length.setdefault(length - 1, set()).update(parents)
    return result
