"""The routing rules that lead to the tables of the meshes, as values. `docs/routing.md` explains each of them.

The host's own traffic does not change. If a packet has a source address of this host outside the meshes, or if the host
forwards it for a network with public addresses, a `goto` skips all of these rules. The host's other rules, such as
those for another VPN or a second provider, follow after them.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from ipaddress import IPv6Interface, IPv6Network

from smeg.model.device import EXIT_MARK, MARK
from smeg.model.exits import GOSSIP_DSCP

PROTOCOL = 0x53
"""The protocol number that marks smegmesh's routes and rules (`proto` in `ip -6 route` and `ip -6 rule`): see
rtnetlink(7)."""
MAIN_TABLE = 254
UNMARKED_TABLE = MARK
"""The table that all meshes share, so that the longest match among all of their routes counts."""
OVERLAY_TABLE = MARK + (1 << 24)
"""The table for routes into the meshes themselves, while they must not be in the main table."""
EXIT_RULE = 21244
OUTSIDE_RULE, OWN_RULE, OVERLAY_RULE, HOST_RULE, GOSSIP_RULE, SPECIFIC_RULE, OFFERED_RULE, UNMARKED_RULE, END_RULE = (
    range(21245, 21254)
)
"""The priorities of the rules, in the order in which the kernel applies them. The rule for the whole main table comes
much later (32766)."""
MOST_SOURCES = 64
"""The most source addresses in the rules. If there are more, shorter prefixes that contain them are used, because the
kernel checks every rule for each packet."""

_PUBLIC = IPv6Network("2000::/3")


@dataclass(frozen=True, slots=True, order=True)
class RoutingRule:
    """A rule of smegmesh, as `ip -6 rule` lists it."""

    priority: int
    table: int = 0
    """The table to look up; 0 for none."""
    source: str = ""
    """The source prefix of the packets."""
    suppress: bool = False
    """Whether to ignore a default route in the table."""
    unmarked: bool = False
    """Whether the rule applies only to packets without the firewall mark."""
    mark: int = 0
    """The firewall mark of the packets; 0 for any."""
    source_port: int = 0
    """The TCP source port; 0 for any."""
    destination_port: int = 0
    goto: int = 0
    """The priority of the rule to continue with; 0 for the next rule."""
    tos: int = 0
    """The traffic class of the packets; 0 for any."""


def own_table(index: int) -> int:
    """The number of the table for packets from an interface's own addresses."""
    return MARK + index % (1 << 24)


def shared_rules(
    gossip_ports: Iterable[int], outside: Iterable[IPv6Interface] = (), behind: Iterable[IPv6Network] = ()
) -> set[RoutingRule]:
    """The rules that lead to `UNMARKED_TABLE`, and those that skip it. `outside` are the host's addresses outside the
    meshes, `behind` the networks behind this host that it offers to members.

    Gossip connections do not go through the meshes. The rules recognise them by their traffic class and by their port,
    because ZeroMQ cannot mark them.
    """
    rules = {
        RoutingRule(EXIT_RULE, UNMARKED_TABLE, mark=EXIT_MARK),
        RoutingRule(HOST_RULE, MAIN_TABLE, suppress=True),
        RoutingRule(GOSSIP_RULE, MAIN_TABLE, tos=GOSSIP_DSCP << 2),
        RoutingRule(UNMARKED_RULE, UNMARKED_TABLE, unmarked=True),
    }
    for port in gossip_ports:
        rules |= {
            RoutingRule(GOSSIP_RULE, MAIN_TABLE, source_port=port),
            RoutingRule(GOSSIP_RULE, MAIN_TABLE, destination_port=port),
        }
    prefixes = tuple(behind)
    origins = {_origin(address, prefixes) for address in outside}
    offered = {origin for origin in origins if any(origin.subnet_of(prefix) for prefix in prefixes)}
    skipping = {RoutingRule(OUTSIDE_RULE, source=source, goto=END_RULE) for source in _sources(origins - offered)}
    # Members accept packets from these addresses, and may have sent the request through a mesh. So only default routes,
    # such as that of an exit, are skipped.
    skipping |= {RoutingRule(OFFERED_RULE, source=source, goto=END_RULE) for source in _sources(offered)}
    if offered:
        rules.add(RoutingRule(SPECIFIC_RULE, UNMARKED_TABLE, suppress=True, unmarked=True))
    return rules | skipping | ({RoutingRule(END_RULE)} if skipping else set())


def overlay_rules() -> set[RoutingRule]:
    """The rules that lead to `OVERLAY_TABLE`."""
    return {RoutingRule(OVERLAY_RULE, OVERLAY_TABLE, unmarked=True)}


def own_rules(index: int, addresses: Iterable[IPv6Interface]) -> set[RoutingRule]:
    return {RoutingRule(OWN_RULE, own_table(index), source=f"{address.ip}/128") for address in addresses}


def _origin(address: IPv6Interface, behind: tuple[IPv6Network, ...]) -> IPv6Network:
    """The source prefix of packets that have nothing to do with the meshes: the network of `address` if it is public
    and not only a part of it is offered to members, and otherwise the address alone.

    Hosts in a public network have public addresses too, and members would refuse their packets. In other networks, for
    example of containers, the packets mostly leave with this host's address.
    """
    network = address.network
    is_split = any(network != prefix and network.supernet_of(prefix) for prefix in behind)
    return network if network.subnet_of(_PUBLIC) and not is_split else IPv6Network(address.ip)


def _sources(origins: set[IPv6Network]) -> set[str]:
    """Prefixes that contain all of these networks. They are as long as `MOST_SOURCES` allows."""
    for length in (128, 64, 48):
        found = {str(each if each.prefixlen <= length else each.supernet(new_prefix=length)) for each in origins}
        if len(found) <= MOST_SOURCES:
            break
    return found
