"""Generates the IPv6 policy routing rules that select the tables with the mesh interfaces' routes.

`smeg/edges/wireguard/routes.py` has the routes, which another actor adds. A rule therefore exists as soon as routes are
expected, and stays until the kernel's table is empty.

| Priority | Packets | Action | Why |
|---|---|---|---|
| 21245 | from a non-mesh address or public LAN of this host | go to the end | They are unrelated to the meshes. |
| 21246 | from a mesh address of this node | the interface's `own_table` | Forwarded packets may use another bridge. |
| 21247 | unmarked | `OVERLAY_TABLE` | It has the mesh routes while they must not be in the main table. |
| 21248 | all | main table, no default route | The host's routes come before those of the meshes. |
| 21249 | gossip | main table | Nodes find each other outside the meshes. |
| 21250 | unmarked | `UNMARKED_TABLE`, no default route | Advertised subnets still reach other members' subnets. |
| 21251 | from a subnet that this node advertises | go to the end | That subnet's traffic uses no exit node. |
| 21251 | of this host, with an exception | go to the end | They bypass the exit node (split tunnelling). |
| 21252 | unmarked | `UNMARKED_TABLE` | It has the default routes, and other members' subnets. |

WireGuard's own packets are marked, so a tunnel never carries itself.
"""

from collections.abc import Collection, Iterable, Iterator
from ipaddress import IPv6Interface, IPv6Network

from actors.host.layout import Layout
from smeg.config.keys import WEB_PORTS
from smeg.model.host_setup.kernel_routing import (
    GOSSIP_DSCP,
    MAIN_TABLE,
    OVERLAY_TABLE,
    TCP,
    TO_OVERLAY_TABLE,
    UNMARKED_TABLE,
    RoutingRule,
    own_packets_to,
    own_table,
)
from smeg.model.host_setup.nft_text import collapsed
from smeg.model.routes.load_balancing import GLOBAL_UNICAST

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


def ipv6_rules(layout: Layout, gossip_ports: Collection[int]) -> Iterator[RoutingRule]:
    """The rules of the table above that this host needs now."""
    yield from own_address_rules(layout)
    expects_routes = layout.has_kill_switch or any(network.version == 6 for network in layout.remote_subnets)
    has_routes = bool(layout.facts.ipv6_tables & {UNMARKED_TABLE, OVERLAY_TABLE})
    if expects_routes or has_routes:
        yield TO_OVERLAY_TABLE
        yield RoutingRule(HOST_ROUTES_RULE, MAIN_TABLE, suppress=0)
        yield from _gossip_rules(gossip_ports)
        yield RoutingRule(UNMARKED_RULE, UNMARKED_TABLE, unmarked=True)
        advertised = layout.settings.routes.behind  # The prefixes behind this node, for which it is the router.
        yield from _skipping_rules(layout.facts.outside_ipv6, advertised)
        yield from _exception_rules(layout)


def own_address_rules(layout: Layout) -> Iterator[RoutingRule]:
    """Only a host with several mesh interfaces gets routes for its own addresses."""
    facts = layout.facts
    expects_routes = len(facts.mesh_indexes) > 1 and facts.has_ipv6_policy_routing
    for index, address in facts.mesh_ipv6:
        if expects_routes or own_table(index) in facts.ipv6_tables:
            yield RoutingRule(OWN_ADDRESS_RULE, own_table(index), source=f"{address}/128")


def _exception_rules(layout: Layout) -> Iterator[RoutingRule]:
    """Exceptions have jumped over the kill switch's rules, but `UNMARKED_RULE` leads to the exit node, too."""
    networks = collapsed(layout.excepted_networks, 6)
    if not layout.has_kill_switch or not (networks or layout.excepted_users):
        return
    yield RoutingRule(NON_DEFAULT_RULE, UNMARKED_TABLE, suppress=0, unmarked=True)  # Shared subnets stay reachable.
    for network in networks:
        yield own_packets_to(network, ADVERTISED_RULE, goto=END_RULE)
    for user in layout.excepted_users:
        yield RoutingRule(ADVERTISED_RULE, goto=END_RULE, user=user)
    yield RoutingRule(END_RULE)


def _gossip_rules(ports: Iterable[int]) -> Iterator[RoutingRule]:
    """Gossip is recognised by its traffic class and by its port, because ZeroMQ cannot mark its connections."""
    yield RoutingRule(GOSSIP_RULE, MAIN_TABLE, tos=GOSSIP_DSCP << 2)
    for port in ports:
        yield RoutingRule(GOSSIP_RULE, MAIN_TABLE, protocol=TCP, source_port=port)
        if port not in WEB_PORTS:  # Otherwise this host would not reach the web servers in shared subnets.
            yield RoutingRule(GOSSIP_RULE, MAIN_TABLE, protocol=TCP, destination_port=port)


def _skipping_rules(outside: Iterable[IPv6Interface], advertised: Collection[IPv6Network]) -> Iterator[RoutingRule]:
    """The rules that skip the others for packets from the host's addresses `outside` the meshes."""
    sources = {_source_prefix(address, advertised) for address in outside}
    advertised_sources = {source for source in sources if any(map(source.subnet_of, advertised))}
    for source in _aggregate(sources - advertised_sources):
        yield RoutingRule(OUTSIDE_RULE, source=source, goto=END_RULE)
    if advertised_sources:
        # Members accept packets from these addresses, and may have sent the request through a mesh. So only default
        # routes, such as that of an exit node, are skipped.
        yield RoutingRule(NON_DEFAULT_RULE, UNMARKED_TABLE, suppress=0, unmarked=True)
        yield from (RoutingRule(ADVERTISED_RULE, source=each, goto=END_RULE) for each in _aggregate(advertised_sources))
    if sources:
        yield RoutingRule(END_RULE)


def _source_prefix(address: IPv6Interface, advertised: Collection[IPv6Network]) -> IPv6Network:
    """The source prefix of traffic unrelated to the meshes: the whole network of `address` if it is public and not
    partly advertised, and otherwise only the address.

    Members would reject the packets of other hosts in a public network. Packets from other networks, such as those of
    containers, are usually masqueraded with this host's address."""
    network = address.network
    is_split = any(network != prefix and network.supernet_of(prefix) for prefix in advertised)
    return network if network.subnet_of(GLOBAL_UNICAST) and not is_split else IPv6Network(address.ip)


def _aggregate(sources: set[IPv6Network]) -> set[str]:
    """Aggregate the networks into the longest prefixes that `MAX_SOURCES` allows, but not beyond /48."""
    for length in (128, 64, 48):
        found = {str(each if each.prefixlen <= length else each.supernet(new_prefix=length)) for each in sources}
        if len(found) <= MAX_SOURCES:
            break
    return found
