"""Ranks the routers of an IPv4 subnet, and chooses one. The providers of a service are ranked in the same way.

Among the reachable routers, the preference is:

1. One that is not `stopped`, as it may have no tunnels.
2. One that is no last resort: it has not marked the subnet as `impaired`, and is not back from an outage just now. If
   all are last resorts, the one in use stays.
3. One that shares both ways, because WireGuard accepts a subnet's packets only from its chosen router.
4. The one in use, because a switch ends open connections.
"""

from collections.abc import Container, Mapping
from ipaddress import IPv4Network, IPv6Network
from typing import NamedTuple

from actors.routing_table.probation import held_back
from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.routes.shares import Share
from smeg.util.persistent_map import Map


class Health(NamedTuple):
    """The members' failures, as far as this node knows them."""

    pruned: Container[NodeKey] = ()
    stopped: Container[NodeKey] = ()
    """The members to leave because their daemon is down (`down_daemons.py`)."""
    impaired: Mapping[NodeKey, Container[IPv6Network]] = Map()
    """The IPv4-mapped subnets that each member offers only as a last resort."""
    on_probation: Container[NodeKey] = ()
    knows_all_members: bool = True


def choose_routers(
    by_prefix: Mapping[IPv4Network, Mapping[NodeKey, Share]], health: Health, before: Mapping[IPv4Network, NodeKey]
) -> dict[IPv4Network, NodeKey]:
    """The router for each subnet and each mapped subnet that has one. `by_prefix` is from `routers_by_prefix`."""
    chosen = {}
    for network, routers in by_prefix.items():
        previous = before.get(network)
        candidates = best_routers(routers, health, previous)
        if candidates:
            chosen[network] = previous if previous in candidates else candidates[0]
    return chosen


def best_routers(routers: Mapping[NodeKey, Share], health: Health, in_use: NodeKey | None) -> list[NodeKey]:
    """The routers of one prefix that rank highest by the first three criteria."""
    reachable = [node for node in routers if node not in health.pruned]
    running = [node for node in reachable if node not in health.stopped] or reachable
    marked = {node for node in running if ipv4.mapped(routers[node].network) in health.impaired.get(node, ())}
    returning = held_back(running, health.on_probation, in_use=[in_use] if in_use else [])
    usable = _without_last_resorts(running, marked | returning, in_use)
    return [node for node in usable if routers[node].both_ways] or usable


def _without_last_resorts(
    routers: list[NodeKey], last_resorts: Container[NodeKey], in_use: NodeKey | None
) -> list[NodeKey]:
    if healthy := [node for node in routers if node not in last_resorts]:
        return healthy
    if in_use in routers:
        return [in_use]
    return routers
