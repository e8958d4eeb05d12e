"""Generates the IPv6 policy routing rules that select the tables with the mesh interfaces' routes.

`smeg/edges/wireguard/routes.py` has the routes, which another actor adds. A rule therefore exists as soon as routes are
expected, and stays until the kernel's table is empty.

| Priority | Packets | Action | Why |
|---|---|---|---|
| 21245 | from outside the meshes | go to the end | Traffic unrelated to the meshes is unaffected. |
| 21246 | from this node's mesh address | `own_table` | They may need another bridge than forwarded packets. |
| 21247 | unmarked | `OVERLAY_TABLE` | It has the meshes' prefixes if the host is in a subnet that it advertises. |
| 21248 | all | main table, no default route | The host's routes come before those of the meshes. |
| 21249 | gossip | main table | Nodes find each other outside the meshes. |
| 21250 | unmarked | `UNMARKED_TABLE`, no default route | The next rule then skips only default routes. |
| 21251 | from a subnet that this node advertises | go to the end | That subnet's traffic uses no exit node. |
| 21252 | unmarked | `UNMARKED_TABLE` | It has the default routes, and other members' subnets. |

WireGuard's own packets are marked, so a tunnel never carries itself. A strict `rp_filter` can drop replies that arrive
through an exit node: Linux 7.3 was seen to ignore "no default route" in the lookups of that filter.

If a packet has a source address of this host outside the meshes, or if the host forwards it for a network with public
addresses, a `goto` skips all of these rules.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from ipaddress import IPv6Interface, IPv6Network

from smeg.config.keys import WEB_PORTS
from smeg.host.layout import Layout
from smeg.model.host_setup.kernel_routing import (
    MAIN_TABLE,
    OVERLAY_TABLE,
    TCP,
    TO_OVERLAY_TABLE,
    UNMARKED_TABLE,
    RoutingRule,
    own_table,
)
from smeg.model.routes.exit_choice import GOSSIP_DSCP

# The priorities of the rules, in the order in which the kernel applies them. The host's own rules follow.
OUTSIDE_RULE = 21245
OWN_ADDRESS_RULE = 21246
HOST_ROUTES_RULE = 21248
GOSSIP_RULE = 21249
NON_DEFAULT_RULE = 21250
ADVERTISED_RULE = 21251
UNMARKED_RULE = 21252
END_RULE = 21253

MAX_SOURCES = 64
"""More source prefixes than this are aggregated, because the kernel checks every rule for each packet."""

_PUBLIC = IPv6Network("2000::/3")


def ipv6_rules(layout: Layout, gossip_ports: Collection[int]) -> Iterator[RoutingRule]:
    yield from own_address_rules(layout)
    expects_routes = layout.has_kill_switch or any(network.version == 6 for network in layout.remote_subnets)
    if expects_routes or layout.facts.ipv6_tables & {UNMARKED_TABLE, OVERLAY_TABLE}:
        yield TO_OVERLAY_TABLE
        yield from _unmarked_table_rules(gossip_ports, layout.facts.outside_ipv6, layout.settings.routes.behind)


def own_address_rules(layout: Layout) -> Iterator[RoutingRule]:
    """Only a host with several mesh interfaces gets routes for its own addresses."""
    facts = layout.facts
    expects_routes = len(facts.mesh_indexes) > 1 and facts.has_ipv6_policy_routing
    for index, address in facts.mesh_ipv6:
        if expects_routes or own_table(index) in facts.ipv6_tables:
            yield RoutingRule(OWN_ADDRESS_RULE, own_table(index), source=f"{address}/128")


def _unmarked_table_rules(
    gossip_ports: Iterable[int], outside: Iterable[IPv6Interface], advertised: Iterable[IPv6Network]
) -> set[RoutingRule]:
    """The rules that lead to `UNMARKED_TABLE`, and those that skip it. `outside` are the host's addresses outside the
    meshes, `advertised` the subnets that this host advertises to members.

    Gossip connections do not go through the meshes. The rules recognise them by their traffic class and by their port,
    because ZeroMQ cannot mark them."""
    rules = {
        RoutingRule(HOST_ROUTES_RULE, MAIN_TABLE, suppress=0),
        RoutingRule(GOSSIP_RULE, MAIN_TABLE, tos=GOSSIP_DSCP << 2),
        RoutingRule(UNMARKED_RULE, UNMARKED_TABLE, unmarked=True),
    }
    for port in gossip_ports:
        rules.add(RoutingRule(GOSSIP_RULE, MAIN_TABLE, protocol=TCP, source_port=port))
        # Otherwise this host would not reach the web servers in shared subnets.
        if port not in WEB_PORTS:
            rules.add(RoutingRule(GOSSIP_RULE, MAIN_TABLE, protocol=TCP, destination_port=port))
    prefixes = tuple(advertised)
    sources = {_source_prefix(address, prefixes) for address in outside}
    routed = {source for source in sources if any(source.subnet_of(prefix) for prefix in prefixes)}
    skipping = {RoutingRule(OUTSIDE_RULE, source=source, goto=END_RULE) for source in _aggregate(sources - routed)}
    # Members accept packets from these addresses, and may have sent the request through a mesh. So only default routes,
    # such as that of an exit, are skipped.
    skipping |= {RoutingRule(ADVERTISED_RULE, source=source, goto=END_RULE) for source in _aggregate(routed)}
    if routed:
        rules.add(RoutingRule(NON_DEFAULT_RULE, UNMARKED_TABLE, suppress=0, unmarked=True))
    return rules | skipping | ({RoutingRule(END_RULE)} if skipping else set())


def _source_prefix(address: IPv6Interface, advertised: tuple[IPv6Network, ...]) -> IPv6Network:
    """The source prefix of traffic unrelated to the meshes: the whole network of `address` if it is public and not
    partly advertised, and otherwise only the address.

    Members would reject the packets of other hosts in a public network. Packets from other networks, such as those of
    containers, are usually masqueraded with this host's address."""
    network = address.network
    is_split = any(network != prefix and network.supernet_of(prefix) for prefix in advertised)
    return network if network.subnet_of(_PUBLIC) and not is_split else IPv6Network(address.ip)


def _aggregate(sources: set[IPv6Network]) -> set[str]:
    """Aggregate the networks into the longest prefixes that `MAX_SOURCES` allows."""
    for length in (128, 64, 48):
        found = {str(each if each.prefixlen <= length else each.supernet(new_prefix=length)) for each in sources}
        if len(found) <= MAX_SOURCES:
            break
    return found
