"""Turns the chosen routes to a prefix, with all their hops, into routes for interfaces, which only name the next
member.

The routes through bridges say themselves which parts of the prefix they are for. If several members have the prefix
behind them, each node chooses among these by rendezvous hashing.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv6Network

from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.load_sharing import DEFAULT, prefixes, rendezvous, shards
from smeg.routing.path_vector import CandidateRoute

GLOBAL_UNICAST = IPv6Network("2000::/3")
"""The prefix that is split instead of the default route. The rest of the address space carries no traffic (RFC 4291,
section 2.4)."""


def chosen_routes(
    own: NodeKey, prefix: IPv6Network, taken: tuple[CandidateRoute, ...], shard_bits: int
) -> list[tuple[str, Route]]:
    """The routes of the node `own` to a prefix, each with its mesh."""
    if not taken:
        return []
    if taken[0].route.hops[0].mesh:
        return [(each.mesh, Route(part, each.via, True)) for each in taken for part in prefixes(prefix, each.mask)]
    if len(taken) == 1:
        return [(taken[0].mesh, Route(prefix, taken[0].via))]
    meshes = {each.via: each.mesh for each in taken}
    weights = {each.via: each.route.hops[0].weight for each in taken}
    return [
        (meshes[via], Route(part, via))
        for part in _split(prefix, shard_bits)
        for via in [rendezvous(own, part, weights)]
    ]


def _split(prefix: IPv6Network, bits: int) -> Iterable[IPv6Network]:
    if not bits:
        return [prefix]
    return [prefix, *shards(GLOBAL_UNICAST, bits)] if prefix == DEFAULT else shards(prefix, bits)
