"""Reads the host's interfaces, addresses, routes, foreign policy routing rules and DNS servers into `HostFacts`."""

import os
import socket
from collections import defaultdict
from collections.abc import Collection
from contextlib import closing
from ipaddress import IPv4Interface, IPv6Interface, ip_network

from actors.host.expected_routes import ALWAYS_CHECKED
from actors.host.rule_conflicts import conflicting_vpn_problem
from smeg.edges.dns.nameservers import effective_nameservers, nameservers
from smeg.edges.netlink.host_routes import routed_ipv4
from smeg.edges.netlink.route_listing import routes_to
from smeg.edges.system.interfaces import (
    MESH_PREFIX,
    filtered_bridges,
    has_carrier,
    has_virtio_headers,
    is_container_bridge,
    is_routed_tap,
    is_tunnel,
    outside_ipv6,
    stacked_macs,
)
from smeg.edges.system.sysctls import first_ephemeral_port
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.model.addressing.ipv4 import PRIVATE
from smeg.model.host_setup.host_plan import HostFacts, HostLink
from smeg.model.host_setup.kernel_routing import (
    INTERFACE_RULES,
    LOCAL_TABLE,
    MAIN_TABLE,
    SINK_INTERFACE,
    ForeignRule,
    ForeignRuleSummary,
    FullTunnelRule,
    ListedRoute,
    Network,
)
from smeg.model.host_setup.nft_text import is_quotable
from smeg.problems.host import EXIT_DIVERTED

_Address = IPv4Interface | IPv6Interface
_POINT_TO_POINT_ADDRESSES = 4  # As in a /30.


def read_facts(ip: RouteSocket, networks: Collection[Network] = ()) -> HostFacts:
    """Read the host's network state, with the routes to `networks` but without the sysctls. Raises `LocalError`."""
    addresses: defaultdict[int, list[_Address]] = defaultdict(list)
    for index, address in ip.all_addresses():
        # Each container has an interface with only a link-local address, and they come and go all the time.
        if address.version == 4 or not address.is_link_local:
            addresses[index].append(address)

    resolvers = effective_nameservers()
    routes = routes_to({*networks, *PRIVATE, *ALWAYS_CHECKED, *map(ip_network, resolvers)})
    default_like = [route for route in routes if route.is_default_like and route.kind == "unicast" and not route.is_own]
    defaults = [route for route in default_like if route.prefix.prefixlen == 0]
    gateways = [route.gateway for route in defaults if route.gateway is not None]

    indexes = {name: index for index, name in socket.if_nameindex()}
    links: list[HostLink] = []
    for name, index in indexes.items():
        link = _underlay_link(ip, name, addresses[index], defaults)
        if link is not None:
            links.append(link)

    bridges = [link.name for link in links if link.is_for_containers and is_container_bridge(link.name)]
    filtered = [name for name in filtered_bridges() if name != SINK_INTERFACE]
    mesh_indexes = {name: index for name, index in indexes.items() if name.startswith(MESH_PREFIX)}
    on_mesh_links = [(index, each) for index in mesh_indexes.values() for each in addresses[index]]

    return HostFacts(
        links=tuple(links),
        mesh_addresses=tuple(each.ip for _, each in on_mesh_links),
        mesh_indexes=mesh_indexes,
        ipv4_routes=tuple(routed_ipv4(routes)),
        routes=tuple(routes),
        resolvers=tuple(resolvers),
        servers=(*gateways, *nameservers()),
        first_ephemeral_port=first_ephemeral_port(),
        user=os.geteuid(),
        foreign_rules={family: _summarize(ip.foreign_rules(family), default_like, family) for family in (4, 6)},
        mesh_ipv6=tuple((index, each.ip) for index, each in on_mesh_links if isinstance(each, IPv6Interface)),
        outside_ipv6=outside_ipv6(),  # The host's routable IPv6 addresses outside the meshes.
        ipv6_tables=frozenset(route.table for route in ip.routes(6) if route.index in mesh_indexes.values()),
        container_bridges={indexes[name]: name for name in bridges},
        filters_bridges=bool(filtered),
        stacked_macs=tuple(sorted({mac for name in filtered for mac in stacked_macs(name)})),
    )


def _underlay_link(
    ip: RouteSocket, name: str, addresses: list[_Address], defaults: list[ListedRoute]
) -> HostLink | None:
    """None for an interface that is unused, is loopback or smegmesh's own, or has a name that `nft` cannot quote."""
    default_families = frozenset(route.prefix.version for route in defaults if route.interface == name)
    is_in_use = bool(addresses or default_families) or is_routed_tap(name)
    is_internal = name in ("lo", SINK_INTERFACE) or name.startswith(MESH_PREFIX)  # The sink is our dummy interface.
    if not is_in_use or is_internal or not is_quotable(name):
        return None
    # An interface with a default route is an uplink, whatever it looks like.
    is_for_containers = not default_families and _leads_to_containers(ip, name, addresses)
    return HostLink(name, tuple(addresses), default_families, is_tunnel(name), is_for_containers, has_carrier(name))


def _leads_to_containers(ip: RouteSocket, name: str, addresses: list[_Address]) -> bool:
    """A veth or tap with a whole subnet may lead to a LAN: that of a host that is a container itself, or a VPN's."""
    if is_container_bridge(name):
        return True
    is_point_to_point = all(each.network.num_addresses <= _POINT_TO_POINT_ADDRESSES for each in addresses)
    if is_routed_tap(name):
        return is_point_to_point or has_virtio_headers(name)
    is_of_nspawn = name.startswith("ve-")  # systemd gives each such link a /28.
    if not (is_point_to_point or is_of_nspawn):
        return False
    link = ip.find_link(name)
    return link is not None and link.kind == "veth"


def _summarize(listed: list[ForeignRule] | None, default_like: list[ListedRoute], family: int) -> ForeignRuleSummary:
    """Summarize the foreign rules of one IP version, and find a *diversion*: a rule that captures all traffic, as a
    full-tunnel VPN's does. `default_like` are the foreign default routes, including split ones such as 0.0.0.0/1."""
    if listed is None:
        return ForeignRuleSummary()

    catch_all = [rule for rule in listed if rule.is_catch_all]
    local_priority = next((rule.priority for rule in catch_all if rule.table == LOCAL_TABLE), 0)

    # The interface of each table's default route. The list is reversed so that a table's first route wins.
    uplinks = {route.table: route.interface for route in reversed(default_like) if route.prefix.version == family}
    # No packet gets past the first rule that leads to a table with an uplink, or to the main table.
    final_rule = next((rule for rule in catch_all if rule.table == MAIN_TABLE or rule.table in uplinks), None)

    diversion = None
    if final_rule is not None and final_rule.table in uplinks:
        # A rule for the main table is a diversion, too, if it precedes smegmesh's rules for shared subnets.
        is_before_own_rules = final_rule.priority < INTERFACE_RULES.stop
        if final_rule.table != MAIN_TABLE or is_before_own_rules:
            uplink = uplinks[final_rule.table]
            diversion = FullTunnelRule(final_rule.priority, final_rule.table, uplink, is_tunnel(uplink))

    # A final rule for another table counts, too: behind it, the rule for the main table would never be used.
    has_main_rule = final_rule is not None
    return ForeignRuleSummary(local_priority, has_main_rule, diversion, tuple(listed))


def check_no_other_vpn() -> None:
    """Raises `LocalError` if another VPN takes all traffic, so that this host cannot use an exit node."""
    with closing(RouteSocket()) as ip:
        problem = conflicting_vpn_problem(read_facts(ip), (4, 6))
    if problem is not None:
        raise EXIT_DIVERTED.error(problem.message, "refused")
