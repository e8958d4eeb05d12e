"""The switch of `smeg-cli exit`: whether this node uses an exit to the internet, and whether it is one."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv6Address

from smeg.errors import LocalError

GOSSIP_DSCP = 3
"""The code point (DSCP, RFC 2474) in the packets of gossip connections. ZeroMQ cannot set a firewall mark, so packet
filters of this host recognise the connections by it. It is one of those for local use, and asks for no priority."""
DNS_PORT = 5383
"""The port at which the daemon of an exit gets the DNS queries of its users."""
ANY_DNS_SERVER = (IPv4Address("192.0.0.8"), IPv6Address("100::53"))
"""Addresses that belong to no host (RFC 7600, RFC 6666). A query to one of them is answered by the exit."""
LONGEST_PAUSE = 24 * 3600
"""Seconds for which `exit off --for` can let traffic leave directly."""
NO_ANSWER = "exit-no-answer"
"""The code of the problem that an exit does not work."""


@dataclass(frozen=True, slots=True)
class ExitSwitch:
    """Where a field is None, the configuration decides."""

    use: bool | None = None
    """Whether this node sends its internet traffic through an exit, unless that is paused."""
    node: str = ""
    """The id of the only exit to use. Empty if all exits share the traffic."""
    or_direct: bool = False
    """Whether traffic may leave directly while there is no exit."""
    offer: bool | None = None
    """Whether this node is an exit for others."""
    local_names: bool = False
    """Whether queries to the DNS servers of the local network leave directly."""
    paused_until: int = 0
    """The end of `exit off --for`, in seconds since 1970. The daemon sets it to 0 when that time has come."""

    @property
    def use_now(self) -> bool | None:
        """The same as `use`, but False during a pause."""
        return False if self.paused_until else self.use

    def after_request(self, asked: Mapping[str, object], wall: int = 0) -> ExitSwitch:
        """The switch after a request with some of these fields. `wall` is in seconds since 1970. Raises `LocalError`
        (`bad-argument`)."""
        match asked:
            case {"use": bool(use), "node": str(node), "or_direct": bool(or_direct)}:
                return ExitSwitch(use, node, or_direct, self.offer, asked.get("local_names") is True)
            case {"use": False, "for": seconds}:
                if not isinstance(seconds, int) or not 0 < seconds <= LONGEST_PAUSE:
                    message = "an exit can be left for one second at least, and for a day at most"
                    raise LocalError("bad-argument", message, "to leave it for longer, run `smeg-cli exit off`")
                return replace(self, paused_until=wall + seconds)
            case {"use": False}:
                return ExitSwitch(use=False, offer=self.offer)
            case {"offer": bool(offer)}:
                return replace(self, offer=offer)
        raise LocalError("bad-argument", "the request does not say what to change about exits", "use `smeg-cli exit`")
