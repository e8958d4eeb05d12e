"""Defines automatic failover, for which a device's one file has both its first peer and its spare.

WireGuard leads an address to only one peer, and accepts it from only one. So the device and its spare use addresses of
their own, which no other member ever sees: the *twins* of their IPv6 addresses for DNS, and `SPARE_RANGE` for the rest.
When the first peer is silent, the device's resolver asks the spare, whose answers then lead into that range.
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address

from smeg.documents.keys import NodeKey
from smeg.model.membership.annex_table import Annexes

SPARE_RANGE = IPv4Network("198.19.0.0/16")
"""Stands for the mesh's IPv4 network. It is reserved for benchmarks (RFC 2544)."""
TWIN_BIT = IPv6Address("100::")
LABEL, OFFER = "failover", b"1"
"""The annex in which a peer says that its host can translate these addresses."""


def twin(address: IPv6Address) -> IPv6Address:
    """An overlay address with `fc` for `fd`. By the longest common prefix, it is the source only for other twins
    (RFC 6724, section 5, rule 8)."""
    return IPv6Address(int(address) & ~int(TWIN_BIT))


def in_spare_range(address: IPv4Address) -> IPv4Address:
    return SPARE_RANGE[int(address) & int(SPARE_RANGE.hostmask)]


def offers_failover(annexes: Annexes, peer: NodeKey) -> bool:
    annex = annexes.get(peer, {}).get(LABEL)
    return annex is not None and annex.body == OFFER
