"""Defines the runtime override of `smeg-cli exit`, and the addresses of the chosen exit node's resolver."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address

EXIT_DNS_IPS = (IPv4Address("192.0.0.8"), IPv6Address("100::53"))
"""Addresses that belong to no host (RFC 7600, RFC 6666). A query to one of them is answered by the exit."""
ANY_EXIT_USE = "*"
"""The wildcard for `ExitOverride.turned_off`. It is written while no daemon runs, when `exitUse` is not known."""


@dataclass(frozen=True, slots=True)
class ExitOverride:
    """Overrides the exit node settings of the configuration. Where a field is None, the configuration decides."""

    use: bool | None = None
    """Whether this node sends its internet traffic through an exit, unless that is paused."""
    node: str = ""
    """The id of the only exit to use. Empty if all exits are load-balanced."""
    or_direct: bool = False
    """Whether traffic may leave directly while there is no exit, which disables the kill switch."""
    offer: bool | None = None
    """Whether this node is an exit for others."""
    local_names: bool = False
    """Whether queries to the DNS servers of the local network bypass the exit."""
    paused_until: int = 0
    """The end of `exit off --for`, in seconds since 1970. The daemon sets it to 0 when that time has come."""
    turned_off: str = ""
    """The value of the configuration key `exitUse` that `exit off` has suspended, so that editing the key turns the
    exit on again. Empty if none is suspended, and `ANY_EXIT_USE` if every value is."""

    @property
    def use_now(self) -> bool | None:
        return False if self.paused_until else self.use
