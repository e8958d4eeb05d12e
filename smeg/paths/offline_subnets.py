"""Finds the subnets without a router, whose packets must not fall back to an exit node."""

from collections.abc import Iterable
from ipaddress import IPv6Network

from smeg.model.addressing.ipv4 import ALL_IPV4
from smeg.model.routes.load_balancing import is_part_of_default
from smeg.model.tunnels.interface import WgPeer
from smeg.paths.view import View
from smeg.util.prefixes import not_within


def subnets_to_blackhole(view: View, peers: Iterable[WgPeer]) -> list[IPv6Network]:
    """The offered prefixes that WireGuard would give to an exit node, because none of the `peers` leads to a router.
    nftables rejects their packets too, but is updated later than the peers."""
    if not view.offered or not any(is_part_of_default(route.prefix) for route in view.routes):
        return []
    allowed = (prefix for peer in peers for prefix in peer.allowed_ips)
    served = {prefix for prefix in allowed if prefix != ALL_IPV4 and not is_part_of_default(prefix)}
    return [prefix for prefix in not_within(view.offered, served) if not is_part_of_default(prefix)]
