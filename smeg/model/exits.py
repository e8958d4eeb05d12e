"""The switch of `smeg-cli exit`: whether this node uses an exit to the internet, and whether it is one."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from smeg.errors import LocalError

GOSSIP_DSCP = 3
"""The code point (DSCP, RFC 2474) in the packets of gossip connections. ZeroMQ cannot set a firewall mark, so packet
filters of this host recognise the connections by it. It is one of those for local use, and asks for no priority."""


@dataclass(frozen=True, slots=True)
class ExitSwitch:
    """Where a field is None, the configuration decides."""

    use: bool | None = None
    """Whether this node sends its internet traffic through an exit."""
    node: str = ""
    """The id of the only exit to use. Empty if all exits share the traffic."""
    or_direct: bool = False
    """Whether traffic may leave directly while there is no exit."""
    offer: bool | None = None
    """Whether this node is an exit for others."""

    def after_request(self, asked: Mapping[str, object]) -> ExitSwitch:
        """The switch after a request with some of these fields. Raises `LocalError` (`bad-argument`)."""
        match asked:
            case {"use": bool(use), "node": str(node), "or_direct": bool(or_direct)}:
                return replace(self, use=use, node=node, or_direct=or_direct)
            case {"use": False}:
                return replace(self, use=False, node="", or_direct=False)
            case {"offer": bool(offer)}:
                return replace(self, offer=offer)
        raise LocalError("bad-argument", "the request does not say what to change about exits", "use `smeg-cli exit`")
