"""Describes one direction of a relayed WireGuard session, as the kernel forwards it."""

from __future__ import annotations

from msgspec import Struct

from smeg.documents.endpoints import Endpoint

DEFAULT_SOURCE = ""
"""Stands for the source address that the kernel's routes choose."""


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
