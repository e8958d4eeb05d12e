"""The routing rules of a host, for IPv4 and IPv6, in the order in which the kernel applies them.

| Priority | Rules | They exist |
|---|---|---|
| just before another program's rule | `_overtaking_rules` | while that rule takes all traffic |
| 79 to 89 | `_exit_rules` | while internet traffic has to take an exit |
| 21240 to 21242, 32770 | `_share_rules` | while other members share networks |
| 21244 | `_device_rules` | on a host with devices and several meshes |
| 21245 to 21253 | `ipv6_rules.py` | with the IPv6 routes of the mesh interfaces |

While the exit node is gone, the default route leads to the interface `smeg_dead_end`. An "unreachable" route would also
cut off incoming ssh sessions, because the kernel looks for a route before nftables can mark a packet as an answer.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import product

from smeg.host.ipv6_rules import GOSSIP_RULE, ipv6_rules, own_address_rules
from smeg.host.layout import Layout
from smeg.host.nft_text import collapsed
from smeg.model.host_setup.kernel_routing import (
    INTERFACE_RULES,
    LOCAL_TABLE,
    MAIN_TABLE,
    OVERLAY_TABLE,
    TCP,
    UDP,
    UNMARKED_TABLE,
    ForeignRuleSummary,
    RoutingRule,
    own_table,
)
from smeg.model.routes.exit_choice import GOSSIP_DSCP
from smeg.model.routes.shares import MIN_PREFIX_LENGTH
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK, SHARED_MARK
from smeg.replacing import replace

EXIT_RULES = range(79, 90)
"""The priorities of the rules that exist while an exit is used."""
_LOCAL, _MARKED, _EXEMPT, _QUERIES, _NEAR, _INTERNET, _BOUND_QUERIES, _REFUSED = EXIT_RULES[:8]
_END = EXIT_RULES[-1]
_HIDDEN, _OWN_ROUTES, _SHARED = range(21240, 21243)
PREEMPTING_PRIORITIES = 3
"""How many priorities the rules before a diversion take."""
_DEVICES = 21244
_LAST = 32770
"""This priority comes after that of the main table."""
_ICMP = 1
_DHCP_PORTS = {4: (68, 67), 6: (546, 547)}
_GOSSIP_CLASS = GOSSIP_DSCP << 2


def routing_rules(layout: Layout, gossip_ports: Collection[int]) -> Iterator[RoutingRule]:
    return (_inside_other_vpn(rule, layout) for rule in _all_rules(layout, gossip_ports))


def _inside_other_vpn(rule: RoutingRule, layout: Layout) -> RoutingRule:
    """Gossip avoids the meshes by the main table, which would also take it past a VPN whose rule comes later. There
    gossip jumps to the rules just before that VPN's."""
    diverted_at = layout.facts.overtaken.get(rule.family, 0)
    is_for_gossip = rule.table == MAIN_TABLE and (rule.tos == _GOSSIP_CLASS or rule.priority == GOSSIP_RULE)
    return (
        replace(rule, table=0, goto=diverted_at - 1) if is_for_gossip and diverted_at > INTERFACE_RULES.stop else rule
    )


def _all_rules(layout: Layout, gossip_ports: Collection[int]) -> Iterator[RoutingRule]:
    for family in (4, 6):
        rules = [
            *_exit_rules(layout, family, gossip_ports),
            *_share_rules(layout, family),
            *_overtaking_rules(layout, family),
        ]
        yield from (replace(rule, family=family) for rule in rules)
    yield from _device_rules(layout)
    yield from ipv6_rules(layout, gossip_ports)


def _exit_rules(layout: Layout, family: int, gossip_ports: Collection[int]) -> Iterator[RoutingRule]:
    """These rules keep traffic inside the exit even if all tables of nftables are gone. They cannot tell an answer from
    a leak, so answers to the internet then stop."""
    if family not in layout.exit_families:
        return
    if layout.facts.other_rules.get(family, ForeignRuleSummary()).local_priority > _LOCAL:
        # Cilium moves the kernel's rule for the host's own addresses from 0 to 100.
        yield RoutingRule(_LOCAL, LOCAL_TABLE)
    yield RoutingRule(_MARKED, UNMARKED_TABLE, mark=EXIT_MARK)

    exempt = RoutingRule(_EXEMPT, goto=_END)
    client, server = _DHCP_PORTS[family]
    yield replace(exempt, mark=DIRECT_MARK)
    yield replace(exempt, protocol=UDP, source_port=client, destination_port=server)
    yield replace(exempt, tos=_GOSSIP_CLASS, user=layout.facts.user)
    for port in gossip_ports if family == 6 else ():
        # Older kernels ignore the traffic class of an IPv6 socket when they choose its route.
        yield replace(exempt, protocol=TCP, source_port=port, user=layout.facts.user)
        yield replace(exempt, protocol=TCP, destination_port=port, user=layout.facts.user)
    yield from (replace(exempt, destination=str(each)) for each in collapsed(layout.own_meshes, family))
    for network in collapsed(layout.direct_dns, family):
        yield replace(exempt, destination=str(network), destination_port=53)

    if layout.sends_dns_to_exit:
        yield RoutingRule(_QUERIES, UNMARKED_TABLE, destination_port=53)
    for network in collapsed(layout.public_links, family) if family == 4 else ():
        # A strict `rp_filter` checks ARP requests, too. No rule can name ARP, so the other protocols are named.
        yield from (
            RoutingRule(_QUERIES, UNMARKED_TABLE, destination=str(network), protocol=each) for each in (TCP, UDP, _ICMP)
        )
        yield RoutingRule(_NEAR, goto=_END, destination=str(network))
    yield from (RoutingRule(_NEAR, goto=_END, destination=str(each)) for each in collapsed(layout.near, family))

    yield RoutingRule(_INTERNET, UNMARKED_TABLE)
    if family == 6 and not layout.settings.exit.or_direct:
        # A socket that is bound to an interface skips the routes through all others. systemd-resolved binds its
        # sockets, and the packet path sends their queries to the exit.
        yield RoutingRule(_BOUND_QUERIES, goto=_END, destination_port=53)
        yield RoutingRule(_REFUSED, refuses=True)
    yield RoutingRule(_END)


def _device_rules(layout: Layout) -> Iterator[RoutingRule]:
    """The packets of a device take the bridges that those from this host's own address in the mesh take. Other meshes
    accept them only there, even one of which this host is a member (`smeg/routing/core.py`). Packets that
    come by the device's other peer have chosen this host as their bridge already."""
    for mesh in layout.meshes if len(layout.meshes) > 1 else ():
        if index := layout.facts.mesh_indexes.get(mesh.interface):
            addresses = (str(each) for each in mesh.devices if each.version == 6 and each not in mesh.standby)
            yield from (RoutingRule(_DEVICES, own_table(index), source=each) for each in addresses)


def _share_rules(layout: Layout, family: int) -> Iterator[RoutingRule]:
    """The host's own routes come before those to shared networks, except very wide ones such as the default route.

    Packets from its addresses outside the meshes do not take the routes to shared networks. So its answers leave the
    way that the request came, and a strict `rp_filter` finds the way back. Nor do packets with the marks of WireGuard
    and other VPNs, because a tunnel may itself lead through such a network."""
    if not collapsed(layout.shared, family):
        return
    for server in collapsed(layout.shadowed_servers, family):
        yield RoutingRule(_HIDDEN, MAIN_TABLE, destination=str(server))
    senders = [RoutingRule(0, mark=SHARED_MARK)]
    if family == 4:
        yield RoutingRule(_HIDDEN, MAIN_TABLE, tos=_GOSSIP_CLASS)
        # A socket that has chosen no source address yet looks up its route with 0.0.0.0.
        sources = ["0.0.0.0", *(mesh.address.ip for mesh in layout.meshes if mesh.address is not None)]
        senders += [RoutingRule(0, source=f"{source}/32", mark=0) for source in sources]
        # On a host without a default route, `rp_filter` needs this to find the way back.
        yield RoutingRule(_LAST, UNMARKED_TABLE, suppress=0, unmarked=True)
    for sender in senders:
        yield replace(
            sender, priority=_OWN_ROUTES, table=MAIN_TABLE, suppress=MIN_PREFIX_LENGTH - 1 if family == 4 else 0
        )
        yield replace(sender, priority=_SHARED, table=UNMARKED_TABLE, suppress=0)


def _overtaking_rules(layout: Layout, family: int) -> Iterator[RoutingRule]:
    """These rules lead only into the meshes and to shared networks, so no other packet bypasses the other VPN."""
    diverted_at = layout.facts.overtaken.get(family)
    if diverted_at is None:
        return
    first = min(diverted_at - PREEMPTING_PRIORITIES, _HIDDEN)
    meshes, shared = collapsed(layout.networks()["meshes"], family), collapsed(layout.shared, family)
    # The rules of the interfaces choose among bridges, and keep their turn where they still come before the diversion.
    to_main = first + 1 if diverted_at <= INTERFACE_RULES.stop else diverted_at - 1
    yield from (RoutingRule(to_main, MAIN_TABLE, suppress=0, destination=str(each)) for each in meshes)
    if diverted_at > INTERFACE_RULES.stop:
        return
    rules = [rule for rule in _share_rules(layout, family) if rule.priority != _LAST]
    if family == 6:
        yield from (replace(rule, priority=first) for rule in (*_device_rules(layout), *own_address_rules(layout)))
        yield from (RoutingRule(to_main, OVERLAY_TABLE, destination=str(each)) for each in meshes if shared)
        rules += [replace(rule, mark=0) for rule in rules if rule.mark == SHARED_MARK]
        rules.append(RoutingRule(_HIDDEN, MAIN_TABLE, tos=_GOSSIP_CLASS))
    for rule, network in product(rules, shared):
        yield replace(rule, priority=first + rule.priority - _HIDDEN, destination=rule.destination or str(network))
