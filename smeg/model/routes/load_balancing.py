"""Balances traffic over equally short routes by consistent hashing (symmetric, weighted ECMP).

WireGuard accepts a packet from a peer only if it would route the source address to the same peer. So both directions of
a connection must cross the same nodes, although its two ends choose independently. They do if both compute the same
cost for each route and no two routes tie, because any subpath of a cheapest route is itself the cheapest.

A route's cost is a sum. Each link adds a hash of the mesh and of the two *positions* that it joins, turned into the
logarithm of an exponential variate. Each bridge adds a term for its weight, which has the effect of dividing the
variate by the weight (the Gumbel trick).

A node knows only the prefix of another mesh, not its members. So the prefix is split into 32 *parts* (hash buckets) by
the first bits of the interface id, which is itself a hash. A node's position in a mesh is the part with its address.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from hashlib import blake2b
from ipaddress import IPv6Address, IPv6Network
from math import log
from typing import TYPE_CHECKING

from smeg.util.prefixes import prefix as make_prefix

if TYPE_CHECKING:
    # Only for types: the command line reads the configuration's defaults, and should not wait for cryptography to load.
    from smeg.documents.keys import NodeKey

PART_BITS = 5
PARTS = 1 << PART_BITS
ALL_PARTS = (1 << PARTS) - 1
"""All parts, as a mask."""
MAX_WEIGHT = 255
DEFAULT_ROUTE = make_prefix(0, 0)
OVERLAY_BITS = 64
"""The length of a mesh's prefix."""
GLOBAL_UNICAST = IPv6Network("2000::/3")
"""Split among exit nodes instead of the default route. The internet uses no other addresses (RFC 4291, 2.4)."""
_MAX_SHARD_BITS = 8
_FIXED_POINT_SCALE = 2.0**32
_LOG_OFFSET = 46.0
"""Keeps costs positive: the logarithm of a variate is never below -46."""
_WEIGHT_EXPONENT = 1.4
"""The exponent for weights. A route crosses two links of each bridge. With this exponent, bridges with different
weights still get their shares to within a few hundredths."""


def part_of(address: IPv6Address) -> int:
    return address.packed[OVERLAY_BITS // 8] >> (8 - PART_BITS)


def prefixes(overlay: IPv6Network, mask: int) -> list[IPv6Network]:
    """The parts in `mask` of a mesh's prefix, as the fewest possible prefixes, sorted."""
    base = int(overlay.network_address)
    length = OVERLAY_BITS + PART_BITS

    def cover(first: int, bits: int) -> list[IPv6Network]:
        """The prefixes for the `2**bits` parts that begin with `first`."""
        count = 1 << bits
        full_mask = (1 << count) - 1
        parts = (mask >> first) & full_mask
        if not parts:
            return []
        if parts == full_mask:
            return [make_prefix(base | (first << (128 - length)), length - bits)]
        return cover(first, bits - 1) + cover(first + count // 2, bits - 1)

    return cover(0, PART_BITS)


@lru_cache(maxsize=1 << 12)
def link_costs(mesh: str, position: int) -> tuple[int, ...]:
    """The costs of the links between a position in a mesh and each part of the mesh."""
    name = mesh.encode()
    values = (_variate(name, bytes([min(position, part), max(position, part)])) for part in range(PARTS))
    return tuple(round((log(variate) + _LOG_OFFSET) * _FIXED_POINT_SCALE) for variate in values)


@lru_cache(maxsize=MAX_WEIGHT)
def bridge_cost(weight: int) -> int:
    """The cost of a bridge with this weight. It is added to the costs of the links. All routes that a bridge can choose
    include the bridge itself, so it can leave out its own cost and finds the same route."""
    return round(_WEIGHT_EXPONENT * log(MAX_WEIGHT / weight) * _FIXED_POINT_SCALE)


@lru_cache(maxsize=1 << 12)
def tie_breaker(node: NodeKey) -> int:
    """Of two routes over the same positions, the one whose nodes have the lower sum of these numbers wins."""
    return int.from_bytes(blake2b(node, digest_size=8, person=b"smeg-tie").digest(), "big")


def choose_exit(node: NodeKey, prefix: IPv6Network, exits: Mapping[NodeKey, int]) -> NodeKey:
    """The exit node that a node uses for a prefix, by weighted rendezvous hashing. `exits` maps keys to weights."""
    destination = prefix.network_address.packed + bytes([prefix.prefixlen])
    return min(exits, key=lambda key: (_variate(node, key, destination) / exits[key], key))


def shards(prefix: IPv6Network, bits: int) -> Iterable[IPv6Network]:
    """Split a prefix into `2**bits` subnets that are balanced separately, or fewer if it is too long."""
    return prefix.subnets(min(bits, 128 - prefix.prefixlen))


def is_part_of_default(network: IPv6Network) -> bool:
    """Whether a route leads to an exit: it is the default route, or one of the at most 256 shards of 2000::/3.
    This assumes that no member advertises a public subnet of /11 or wider, which is more than any site is assigned."""
    is_short_enough = network.prefixlen <= GLOBAL_UNICAST.prefixlen + _MAX_SHARD_BITS
    return network == DEFAULT_ROUTE or (is_short_enough and network.network_address in GLOBAL_UNICAST)


def _variate(*inputs: bytes) -> float:
    """An exponential variate from a hash of these bytes: positive, with mean 1."""
    hashed = int.from_bytes(blake2b(b"".join(inputs), digest_size=8, person=b"smeg-share").digest(), "big")
    return -log((hashed + 0.5) / 2.0**64)
