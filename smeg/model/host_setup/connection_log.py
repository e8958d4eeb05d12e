"""Defines what a host has recorded of the connections that arrived from one mesh: only addresses and numbers."""

from typing import Literal

from msgspec import Struct

NotRecorded = Literal["off", "userspace", "no-nftables", "failed", "starting"]
Outcome = Literal["passed", "failed", "unknown"]
"""Whether all firewalls of the host let it pass. It is unknown if the source has lost rows."""


class Attempt(Struct, frozen=True, order=True):
    """The last connection with these addresses, this port and this outcome."""

    source: str
    destination: str
    """As the source has dialled it. Empty, like the protocol, for all destinations that the host does not protect."""
    protocol: Literal["tcp", "udp", ""]
    port: int
    outcome: Outcome
    age: int
    """Seconds since its last packet from the source, without the time that the host has slept."""


class ConnectionLog(Struct, frozen=True):
    attempts: tuple[Attempt, ...] = ()
    """Sorted. A failure is listed only if no success has followed it."""
    covers: int = 0
    """In seconds."""
    incomplete: tuple[str, ...] = ()
    """The sources that have lost rows to a limit."""
    not_recorded: NotRecorded | None = None
