"""Generates the host's policy routing rules (`ip rule`), for IPv4 and IPv6.

| Priority | Rules | They exist |
|---|---|---|
| just before a foreign rule | `_preempting_rules` | while that rule captures all traffic, as a full-tunnel VPN does |
| 79 to 89 | `_exit_rules` | while internet traffic has to use an exit node (kill switch) |
| 21240 to 21242, 32770 | `_shared_subnet_rules` | while other members share subnets |
| 21244 | `_device_rules` | on a host with devices (phones) and several meshes |
| 21245 to 21253 (`INTERFACE_RULES`) | `ipv6_rules.py` | with the IPv6 routes of the mesh interfaces |

On a host that has moved its rule for the `local` table behind these, `_local_rule` precedes them.

`UNMARKED_TABLE` holds the routes to shared subnets and exit nodes. `OVERLAY_TABLE` holds the IPv6 routes into the
meshes while they must not be in the main table. `layout.facts` is a snapshot of the kernel's network state.

WireGuard's own packets have `DIRECT_MARK`, and skip `UNMARKED_TABLE`. nftables (`packet_path.py`) sets `EXIT_MARK` on
packets that have to use the exit node, and `SHARED_MARK` on those that may go to shared subnets whatever their source.
`mark=0` selects packets without any mark, and `unmarked=True` all without `DIRECT_MARK`. `suppress=N` ignores routes
with a prefix length up to N (`suppress_prefixlength`). *Foreign* rules and VPNs are those of other programs.
"""

from collections.abc import Collection, Iterator
from ipaddress import IPv4Network
from itertools import product

from actors.host.ipv6_rules import GOSSIP_RULE, ipv6_rules, own_address_rules
from actors.host.layout import LONGEST_IGNORED, Layout
from smeg.model.host_setup.kernel_routing import (
    GOSSIP_DSCP,
    INTERFACE_RULES,
    LOCAL_TABLE,
    MAIN_TABLE,
    OVERLAY_TABLE,
    TCP,
    UDP,
    UNMARKED_TABLE,
    ForeignRuleSummary,
    RoutingRule,
    own_packets_to,
    own_table,
)
from smeg.model.host_setup.nft_text import collapsed
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK, RETURN_MARK, SHARED_MARK
from smeg.util.replacing import replace

EXIT_RULES = range(79, 90)
_MARKED = EXIT_RULES[1]  # `EXIT_MARK` selects the exit node. The priority before it is for `_local_rule`.
_EXEMPT = EXIT_RULES[2]  # WireGuard, DHCP, gossip, the meshes and some DNS servers bypass the exit node.
_DESPITE_LAN, _LAN = EXIT_RULES[3:5]  # Some packets to the LAN use the exit node; then the others bypass it.
_INTERNET = EXIT_RULES[5]  # Everything else uses the exit node.
_BOUND_DNS, _REFUSED = EXIT_RULES[6:8]  # Sockets that are bound to an interface may send DNS queries, and no more.
_END = EXIT_RULES[-1]  # Does nothing. A packet bypasses the exit node by jumping here.
_NEVER_SHARED, _OWN_ROUTES, _SHARED = range(21240, 21243)  # Exceptions, the host's own routes, shared subnets.
PREEMPTING_PRIORITIES = 3
"""How many priorities `_preempting_rules` needs before the foreign rule."""
DEVICE_RULE = 21244
_AFTER_MAIN = 32770
_ICMP = 1
_DHCP_PORTS = {4: (68, 67), 6: (546, 547)}
_GOSSIP_CLASS = GOSSIP_DSCP << 2  # The DSCP is the upper six bits of the traffic class.
_WAY_BACK = RoutingRule(_NEVER_SHARED, UNMARKED_TABLE, mark=RETURN_MARK, iif="lo")
"""For a reverse path filter, in whose lookups Linux 7.3 ignores `suppress`, and would find the default route."""


def routing_rules(layout: Layout, gossip_ports: Collection[int]) -> Iterator[RoutingRule]:
    """All rules that the host should have. The functions below leave the IP version of each rule to this one."""
    for family in (4, 6):
        exit_rules = list(_exit_rules(layout, family, gossip_ports))
        mesh_rules = [*_shared_subnet_rules(layout, family), *_preempting_rules(layout, family)]
        if family == 6:
            mesh_rules += (*_device_rules(layout), *ipv6_rules(layout, gossip_ports))
        # Each set has its own `_local_rule`, because the kill switch is also added and removed without the daemon.
        for rules in (exit_rules, mesh_rules):
            for rule in (*_local_rule(layout, family, rules), *rules):
                yield _gossip_through_foreign_vpn(replace(rule, family=family), layout)


def _local_rule(layout: Layout, family: int, rules: Collection[RoutingRule]) -> Iterator[RoutingRule]:
    """Keep `rules` from capturing packets to the host's own addresses. The kernel's rule for them has priority 0, but
    Cilium moves it to 100, and hosts with VRFs to 32765. This one comes as late as possible, behind the VRFs' rules."""
    first = min((rule.priority for rule in rules), default=None)
    foreign = layout.facts.foreign_rules.get(family, ForeignRuleSummary())
    if first is not None and first <= foreign.local_priority:
        yield RoutingRule(first - 1, LOCAL_TABLE)


def _gossip_through_foreign_vpn(rule: RoutingRule, layout: Layout) -> RoutingRule:
    """Gossip uses the main table to avoid the meshes, which would also bypass a foreign VPN whose rule comes later. In
    that case, make the gossip rule jump to just before the VPN's rule instead."""
    vpn_priority = layout.facts.preempted_priority.get(rule.family, 0)
    is_for_gossip = rule.table == MAIN_TABLE and (rule.tos == _GOSSIP_CLASS or rule.priority == GOSSIP_RULE)
    bypasses_vpn = is_for_gossip and vpn_priority > INTERFACE_RULES.stop
    return replace(rule, table=0, goto=vpn_priority - 1) if bypasses_vpn else rule


def _exit_rules(layout: Layout, family: int, gossip_ports: Collection[int]) -> Iterator[RoutingRule]:
    """The routing half of the kill switch, which prevents leaks even if nftables is flushed. Without marks, these rules
    cannot tell a reply from a leak, so replies to the internet then stop, too. So does the IPv4 of excepted users
    behind a strict `rp_filter`, which knows no users."""
    if family not in layout.exit_families:
        return
    yield RoutingRule(_MARKED, UNMARKED_TABLE, mark=EXIT_MARK)
    if family == 6:
        yield replace(_WAY_BACK, priority=_MARKED)

    exempt = RoutingRule(_EXEMPT, goto=_END)
    client, server = _DHCP_PORTS[family]
    yield replace(exempt, mark=DIRECT_MARK)
    yield replace(exempt, protocol=UDP, source_port=client, destination_port=server)
    yield replace(exempt, tos=_GOSSIP_CLASS, user=layout.facts.user)
    if family == 6:  # Older kernels ignore the traffic class of an IPv6 socket when they choose its route.
        for port in gossip_ports:
            yield replace(exempt, protocol=TCP, source_port=port, user=layout.facts.user)
            yield replace(exempt, protocol=TCP, destination_port=port, user=layout.facts.user)
    yield from (replace(exempt, destination=str(each)) for each in collapsed(layout.own_meshes, family))
    for network in collapsed(layout.direct_dns, family):  # The DNS servers there bypass the exit node.
        yield replace(exempt, destination=str(network), destination_port=53)
    yield from (replace(exempt, user=user) for user in layout.excepted_users)

    if layout.sends_dns_to_exit:
        yield RoutingRule(_DESPITE_LAN, UNMARKED_TABLE, destination_port=53)
    yield from _direct_network_rules(layout, family)

    yield RoutingRule(_INTERNET, UNMARKED_TABLE)
    if family == 6 and not layout.settings.exit.or_direct:  # No direct fallback if the exit node fails.
        # A socket that is bound to an interface skips the routes through all others. systemd-resolved binds its
        # sockets, and nftables sends their queries to the exit node.
        yield RoutingRule(_BOUND_DNS, goto=_END, destination_port=53)
        yield RoutingRule(_REFUSED, refuses=True)
    yield RoutingRule(_END)


def _direct_network_rules(layout: Layout, family: int) -> Iterator[RoutingRule]:
    """The part of `_exit_rules` for the local networks and the excepted ones."""
    if family == 4:
        # A strict `rp_filter` checks ARP, too, so ARP in directly connected public networks bypasses the exit node.
        for link in map(str, _unexcepted_public_links(layout)):
            for protocol in (TCP, UDP, _ICMP):  # No rule can name ARP, so the other protocols are named.
                yield RoutingRule(_DESPITE_LAN, UNMARKED_TABLE, destination=link, protocol=protocol)
            yield RoutingRule(_LAN, goto=_END, destination=link)
    lans = collapsed(layout.exit_exempt, family)  # Private networks, own subnets and those of containers.
    for lan in lans:
        yield RoutingRule(_LAN, goto=_END, destination=str(lan))
    for network in collapsed(layout.excepted_networks, family):
        if network not in lans:  # The rule for a LAN covers own packets, too.
            # Only nftables can tell containers from the users of this exit node, so forwarded packets need its mark.
            yield own_packets_to(network, _LAN, goto=_END)


def _unexcepted_public_links(layout: Layout) -> Iterator[IPv4Network]:
    """The parts of the directly connected public IPv4 networks that no exception covers."""
    excepted = collapsed(layout.excepted_networks, 4)
    parts = [each for each in collapsed(layout.public_links, 4) if isinstance(each, IPv4Network)]
    while parts:
        part = parts.pop()
        overlapping = [each for each in excepted if each.overlaps(part)]
        if not overlapping:
            yield part
        elif overlapping[0].prefixlen > part.prefixlen:  # Only a piece of it is excepted, so look at its halves.
            parts += part.subnets()


def _device_rules(layout: Layout) -> Iterator[RoutingRule]:
    """Route a device's packets by the table of this host's own address in that mesh (`own_table`). That table leads
    over the bridges from which other meshes expect these packets, even if this host is a member there. A `standby`
    device is connected to another peer now, which has already chosen this host as the bridge."""
    for mesh in layout.meshes:
        index = layout.facts.mesh_indexes.get(mesh.interface)
        if index and len(layout.meshes) > 1:
            addresses = (str(each) for each in mesh.devices if each.version == 6 and each not in mesh.standby_devices)
            yield from (RoutingRule(DEVICE_RULE, own_table(index), source=each) for each in addresses)


def _shared_subnet_rules(layout: Layout, family: int) -> Iterator[RoutingRule]:
    """Route to other members' shared subnets. The host's own routes win, except very wide ones such as the default.

    Packets from the host's addresses outside the meshes skip the shared subnets, so replies leave by the request's
    interface and pass a strict `rp_filter`. Packets marked by WireGuard or another VPN skip them too, because a
    tunnel's endpoint may lie in such a subnet."""
    if not collapsed(layout.remote_subnets, family):
        return
    for server in collapsed(layout.shadowed_servers, family):  # Own gateways and DNS servers inside such a subnet.
        yield RoutingRule(_NEVER_SHARED, MAIN_TABLE, destination=str(server))

    to_subnet = RoutingRule(_SHARED, UNMARKED_TABLE, suppress=0)
    rules = [replace(to_subnet, mark=SHARED_MARK)]
    if family == 4:
        yield RoutingRule(_NEVER_SHARED, MAIN_TABLE, tos=_GOSSIP_CLASS)
        # A socket that has chosen no source address yet looks up its route with 0.0.0.0.
        sources = ["0.0.0.0", *(mesh.address.ip for mesh in layout.meshes if mesh.address is not None)]
        rules += [replace(to_subnet, source=f"{each}/32", mark=0) for each in sources]
        # On a host without a default route, `rp_filter` needs this to find the way back.
        yield RoutingRule(_AFTER_MAIN, UNMARKED_TABLE, suppress=0, unmarked=True)
    else:
        yield _WAY_BACK

    for rule in rules:
        yield replace(rule, priority=_OWN_ROUTES, table=MAIN_TABLE, suppress=LONGEST_IGNORED[family])
        yield rule


def _preempting_rules(layout: Layout, family: int) -> Iterator[RoutingRule]:
    """Rules ahead of a foreign VPN's. They match only meshes and shared subnets, so nothing else bypasses that VPN."""
    vpn_priority = layout.facts.preempted_priority.get(family)
    if vpn_priority is None:
        return
    meshes = [str(each) for each in collapsed(layout.networks()["meshes"], family)]
    if vpn_priority > INTERFACE_RULES.stop:
        # All of smegmesh's rules precede the VPN's already. Only the meshes' routes in the main table come too late.
        yield from (RoutingRule(vpn_priority - 1, MAIN_TABLE, suppress=0, destination=each) for each in meshes)
    else:
        start = min(vpn_priority - PREEMPTING_PRIORITIES, _NEVER_SHARED)
        yield from _copied_rules(layout, family, meshes, start)


def _copied_rules(layout: Layout, family: int, meshes: Collection[str], start: int) -> Iterator[RoutingRule]:
    """Rules for the `meshes`, and a copy of `_shared_subnet_rules` for each subnet, at priorities from `start`."""
    moved = {_NEVER_SHARED: start, _OWN_ROUTES: start + 1, _SHARED: start + 2}
    subnets = collapsed(layout.remote_subnets, family)
    templates = [rule for rule in _shared_subnet_rules(layout, family) if rule.priority in moved]
    yield from (RoutingRule(moved[_OWN_ROUTES], MAIN_TABLE, suppress=0, destination=each) for each in meshes)
    if family == 6:
        # These rules choose among bridges, so they must still precede the main table.
        yield from (replace(rule, priority=start) for rule in (*_device_rules(layout), *own_address_rules(layout)))
    if family == 6 and subnets:
        yield from (RoutingRule(moved[_OWN_ROUTES], OVERLAY_TABLE, destination=each) for each in meshes)
        # These two stand in for the rules of `ipv6_rules.py` for unmarked packets and gossip, which come too late.
        templates += [replace(rule, mark=0) for rule in templates if rule.mark == SHARED_MARK]
        templates.append(RoutingRule(_NEVER_SHARED, MAIN_TABLE, tos=_GOSSIP_CLASS))
    for rule, subnet in product(templates, subnets):
        yield replace(rule, priority=moved[rule.priority], destination=rule.destination or str(subnet))
