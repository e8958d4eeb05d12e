"""Describes one direction of a relayed WireGuard session, as the kernel forwards it, and the marks on batches."""

from math import ceil

from msgspec import Struct

from smeg.documents.endpoints import Endpoint

DEFAULT_SOURCE = ""
"""Stands for the source address that the kernel's routes choose."""


MOVE_GRACE = 2.0
"""Seconds for which the packets of two members are still forwarded after they have agreed on a direct path. Both ends
need time to change their tunnels. Later packets are dropped, because WireGuard answers to where the last packet came
from, and so a busy tunnel would never leave the relay."""


class Flow(Struct, frozen=True):
    """The data packets of one session, in one direction."""

    source: Endpoint
    session: int
    """The receiver index: `packet[4:8]`, little-endian."""
    to: Endpoint
    packet_bytes: int = 0
    """The size of the packets in the last transfer of this source, if that went to the same endpoint. Otherwise 0."""
    local: str = DEFAULT_SOURCE
    """The address of this host from which the packets leave."""
    is_to_proxy: bool = False
    """Whether `to` is an open proxy for WireGuard over TCP, and `lo` accepts relayed packets. Any other flow to a
    loopback address stays in the daemon."""


PLAIN_TTL = 64
"""The TTL of a proxy's single packets, and of its batches once they are relayed."""
SMALLEST_BATCH_TTL = 128
MAX_BATCHED_BYTES = 1500
"""The size of the largest IP packet that a proxy sends in a batch."""
_BYTES_PER_TTL = 4
_SMALLEST_BATCH_TTL_BYTES = 1000


def batch_ttl(ip_bytes: int) -> int:
    """The TTL with which a proxy marks a batch of IP packets of this size.

    nftables sees only the total length of a batch, but must know whether its packets fit into the next link."""
    excess = max(0, ip_bytes - _SMALLEST_BATCH_TTL_BYTES)
    return SMALLEST_BATCH_TTL + ceil(excess / _BYTES_PER_TTL)


def fitting_batch_ttls(mtu: int) -> range:
    """The marks of the batches whose packets fit into this MTU."""
    excess = min(mtu, MAX_BATCHED_BYTES) - _SMALLEST_BATCH_TTL_BYTES
    return range(SMALLEST_BATCH_TTL, SMALLEST_BATCH_TTL + excess // _BYTES_PER_TTL + 1)
