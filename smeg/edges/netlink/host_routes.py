"""Reads this host's own routes: its default routes, and how well they cover the subnets that it advertises.

Routes through a mesh are ignored, because they lead to another member that advertises the same subnet. The functions
that read routes raise `LocalError`.
"""

from collections.abc import Iterable, Mapping
from enum import IntEnum
from ipaddress import IPv4Network, IPv6Network, ip_network

from smeg.edges.netlink.host_watch import Ipv4RouteWatch
from smeg.edges.netlink.route_listing import routes_to
from smeg.edges.system.interfaces import MESH_PREFIX, has_carrier
from smeg.model.addressing.ipv4 import ALL_IPV4, PRIVATE, mapped, unmapped
from smeg.model.host_setup.kernel_routing import MAIN_TABLE, SINK_INTERFACE, ListedRoute
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.routes.shares import MIN_PREFIX_LENGTH

_LINK_LOCAL_AND_MULTICAST = (IPv6Network("fe80::/10"), IPv6Network("ff00::/8"))
_IPV6_DEFAULT = IPv6Network("::/0")
_DEFAULT_PREFIXES = (_IPV6_DEFAULT, ALL_IPV4)


class Coverage(IntEnum):
    """How much of a network this host has routes to."""

    NONE = 0
    INCONCLUSIVE = 1
    """Some route matches, but it is no evidence that the network is attached: see the cases in `_coverage`."""
    PARTLY = 2
    WHOLE = 3


def read_route_coverage(networks: Iterable[IPv6Network]) -> dict[IPv6Network, tuple[Coverage, Coverage]]:
    """The coverage of each network, as a pair: now, and if all interfaces had carrier. A missing entry means `NONE`.
    IPv4 networks are given as IPv4-mapped prefixes."""
    wanted = frozenset(networks)
    routes = routes_to([unmapped(network) for network in wanted])
    interfaces = {route.interface for route in routes}
    carriers = {name: has_carrier(name) for name in interfaces}
    return route_coverage(routes, wanted, carriers)


def default_routes(family: int) -> list[ListedRoute]:
    """The default routes for IPv4 (4) or IPv6 (6) that do not lead through a mesh, the lowest metric first."""
    # These addresses belong to no host (RFC 7600, RFC 6666), so few routes but the default ones match them.
    unassigned = [ip_network(each) for each in EXIT_DNS_IPS if each.version == family]
    routes = filter(_is_underlay_route, routes_to(unassigned))
    defaults = (route for route in routes if route.prefix.prefixlen == 0 and route.interface != "lo")
    return sorted(defaults, key=lambda route: route.metric)


def routed_ipv4(routes: Iterable[ListedRoute] | None = None) -> list[IPv4Network]:
    """The private IPv4 networks to which this host has routes, without the meshes, the default route, and the halves of
    it that VPNs add. `routes` are the routes to `PRIVATE`, if the caller has read them already."""
    listed = routes_to(PRIVATE) if routes is None else routes
    prefixes = (route.prefix for route in listed if _is_underlay_route(route))
    return [each for each in prefixes if isinstance(each, IPv4Network) and each.prefixlen >= MIN_PREFIX_LENGTH]


class RoutedIpv4:
    """Caches `routed_ipv4` until netlink reports a change. The owner must call `close`."""

    def __init__(self) -> None:
        self._watch = Ipv4RouteWatch()
        self._networks: list[IPv4Network] | None = None

    def networks(self) -> list[IPv4Network]:
        if self._watch.take_changed() or not self._watch.descriptors:  # Without a subscription, nothing is cached.
            self._networks = None
        if self._networks is None:
            self._networks = routed_ipv4()
        return self._networks

    def close(self) -> None:
        self._watch.close()


def _is_underlay_route(route: ListedRoute) -> bool:
    """Whether the route leads neither into a mesh nor to `SINK_INTERFACE`, the kill switch's dummy interface. For IPv4
    only the main table counts. Container networks reserve their addresses there by blackhole routes."""
    if route.interface.startswith(MESH_PREFIX) or route.interface == SINK_INTERFACE:
        return False
    if route.prefix.version == 4:
        return route.table == MAIN_TABLE and route.kind in ("unicast", "blackhole")
    return route.kind in ("unicast", "local")


def route_coverage(
    routes: Iterable[ListedRoute], networks: frozenset[IPv6Network], links: Mapping[str, bool]
) -> dict[IPv6Network, tuple[Coverage, Coverage]]:
    """Compute the result of `read_route_coverage` from `routes`. `links` says which interfaces have carrier."""
    found: dict[IPv6Network, tuple[Coverage, Coverage]] = {}
    for route in filter(_is_underlay_route, routes):
        prefix = mapped(route.prefix) if isinstance(route.prefix, IPv4Network) else route.prefix
        if any(prefix.subnet_of(ignored) for ignored in _LINK_LOCAL_AND_MULTICAST):
            continue
        for network in networks:
            coverage = _coverage(network, prefix, is_own_address=route.kind == "local")
            current, with_all_carriers = found.get(network, (Coverage.NONE, Coverage.NONE))
            if links.get(route.interface, True):
                current = max(current, coverage)
            found[network] = current, max(with_all_carriers, coverage)
    return found


def _coverage(network: IPv6Network, route_prefix: IPv6Network, is_own_address: bool) -> Coverage:
    """How well one route covers `network`. IPv4 is mapped into IPv6 here, so `::/0` only seems to contain it."""
    is_other_family = route_prefix == _IPV6_DEFAULT and network.subnet_of(ALL_IPV4)
    if is_other_family or not network.overlaps(route_prefix):
        return Coverage.NONE
    is_default_route = route_prefix in _DEFAULT_PREFIXES
    is_internet = network in _DEFAULT_PREFIXES
    is_default_for_subnet = is_default_route and not is_internet
    is_subnet_for_internet = is_internet and not is_default_route
    if is_own_address or is_default_for_subnet or is_subnet_for_internet:
        return Coverage.INCONCLUSIVE
    return Coverage.WHOLE if network.subnet_of(route_prefix) else Coverage.PARTLY
