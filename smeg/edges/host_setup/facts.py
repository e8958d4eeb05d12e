"""Reads the networks that a host has beside its meshes."""

from __future__ import annotations

import os
import socket
from collections import defaultdict
from contextlib import closing
from ipaddress import IPv4Interface, IPv6Interface

from smeg.edges.system.host_routes import routed_ipv4
from smeg.edges.system.interfaces import MESH_PREFIX, is_container_bridge, is_tunnel
from smeg.edges.system.nameservers import nameservers
from smeg.edges.system.sysctls import first_ephemeral_port
from smeg.edges.wireguard.rtnetlink import DefaultHop, RouteSocket
from smeg.host.diversions import vpn_in_the_way
from smeg.host.nft_text import can_be_named
from smeg.model.host_plan import HostFacts, HostLink
from smeg.model.kernel_routing import DEAD_END, LOCAL_TABLE, MAIN_TABLE, Diversion, OtherRules, RoutingRule
from smeg.problems.host import EXIT_DIVERTED


def read_facts(ip: RouteSocket) -> HostFacts:
    """The facts without the kernel's settings. Raises `LocalError`."""
    addresses: defaultdict[int, list[IPv4Interface | IPv6Interface]] = defaultdict(list)
    for index, address in ip.all_addresses():
        # Each container has an interface with only a link-local address, and they come and go all the time.
        if address.version == 4 or not address.is_link_local:
            addresses[index].append(address)
    defaults = {family: ip.default_routes(family) for family in (4, 6)}
    links, own, indexes = [], [], {}
    for index, name in socket.if_nameindex():
        families = frozenset(family for family, hops in defaults.items() if any(hop.index == index for hop in hops))
        if name.startswith(MESH_PREFIX):
            own += [each.ip for each in addresses[index]]
            indexes[name] = index
        elif name not in ("lo", DEAD_END) and can_be_named(name) and (addresses[index] or families):
            # A bridge with a default route is an uplink, whatever its ports look like.
            is_for_containers = not families and is_container_bridge(name)
            links.append(HostLink(name, tuple(addresses[index]), families, is_tunnel(name), is_for_containers))
    gateways = (hop.gateway for hops in defaults.values() for hop in hops if hop.gateway is not None)
    return HostFacts(
        links=tuple(links),
        mesh_addresses=tuple(own),
        mesh_indexes=indexes,
        ipv4_routes=tuple(routed_ipv4()),
        servers=(*gateways, *nameservers()),
        first_ephemeral_port=first_ephemeral_port(),
        user=os.geteuid(),
        other_rules={family: _other_rules(ip.general_rules(family), hops) for family, hops in defaults.items()},
    )


def _other_rules(general: list[RoutingRule] | None, hops: list[DefaultHop]) -> OtherRules:
    if general is None:
        return OtherRules()
    local = next((rule.priority for rule in general if rule.table == LOCAL_TABLE), 0)
    names = dict(socket.if_nameindex())
    interfaces = {hop.table: names[hop.index] for hop in reversed(hops) if hop.index in names}
    first = next((rule for rule in general if rule.table == MAIN_TABLE or rule.table in interfaces), None)
    if first is None or first.table == MAIN_TABLE:
        return OtherRules(local, has_main_rule=first is not None)
    name = interfaces[first.table]
    return OtherRules(local, diversion=Diversion(first.priority, first.table, name, is_tunnel(name)))


def check_no_other_vpn() -> None:
    """Raises `LocalError` if another VPN takes all traffic, so that this host cannot use an exit."""
    with closing(RouteSocket()) as ip:
        problem = vpn_in_the_way(read_facts(ip), (4, 6))
    if problem is not None:
        raise EXIT_DIVERTED.error(problem.message, "refused")
