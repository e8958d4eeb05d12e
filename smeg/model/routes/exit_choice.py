"""Defines the runtime override of `smeg-cli exit`, and the constants by which nftables redirects or exempts traffic."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address

GOSSIP_DSCP = 3
"""The code point (DSCP, RFC 2474) in the packets of gossip connections. ZeroMQ cannot set a firewall mark, so packet
filters of this host recognise the connections by it. It is in the pool for local use, and requests no priority."""
DNS_PORT = 5383
"""The daemon's own DNS listener. nftables redirects port 53 to it for an exit's users, devices and containers."""
CONTAINER_DNS = IPv4Address("169.254.53.53")
"""The DNS server address that containers are configured with. No interface has this address, so the same setting fits
every host and bridge, and DNS servers that listen on bridge addresses are not intercepted."""
EXIT_DNS_IPS = (IPv4Address("192.0.0.8"), IPv6Address("100::53"))
"""Addresses that belong to no host (RFC 7600, RFC 6666). A query to one of them is answered by the exit."""
NO_ANSWER = "exit-no-answer"
"""The problem code for an exit that does not work."""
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
