"""Defines the interface of port mapping clients, and the UDP exchange shared by PCP (RFC 6887) and NAT-PMP (RFC 6886).

In both protocols a request and its response are one packet each. The response has the router's *epoch*, the age of its
mapping state, from which a client can detect that the router has restarted and lost its mappings.
"""

import socket
import time
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv6Address
from typing import Protocol

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.netlink.host_routes import default_routes

InternalPort = tuple[str, int]
"""`TCP` or `UDP`, and the number of a port of this host."""
ROUTER_UDP_PORT = 5351
ANNOUNCEMENTS = "224.0.0.1", 5350
"""The multicast group and port to which a router announces a restart or a new external address."""
TIMEOUTS = (0.25, 0.5, 1.0, 2.0)
"""Seconds to wait for an answer after each transmission of the request."""
_MAX_PACKET = 1100


class Lease(Struct, frozen=True):
    """A port mapping that the router has granted."""

    endpoint: Endpoint
    """The external address and port."""
    seconds: int
    """The lifetime; 0 if it does not expire."""


class MappingClient(Protocol):
    """A client for one router and one protocol."""

    def open(self, port: InternalPort, external: int, seconds: int) -> Lease | None:
        """Create or renew a mapping from the router's port `external` to `port`. The router may choose another port.

        Returns None if the router does not respond or support the protocol. Raises `RemoteError` if it refuses.
        """

    def close(self, port: InternalPort, external: int) -> bool:
        """Delete the mapping. Returns whether the router responded, even with a refusal."""

    def take_lost_flag(self) -> bool:
        """Whether a response since the last call showed that the router has lost its mappings."""


class Epoch:
    """Detects a router restart by comparing its epoch with the local clock (RFC 6887, section 8.5)."""

    def __init__(self) -> None:
        self._last: tuple[float, int] | None = None
        self._restarted = False

    def observe(self, epoch: int, now: float) -> None:
        """Record the epoch of a response, in seconds. `now` is from `clock`."""
        if self._last is not None:
            last_at, last_epoch = self._last
            own_elapsed = now - last_at
            router_elapsed = epoch - last_epoch
            # The clocks may differ by two seconds and a sixteenth.
            router_is_ahead = own_elapsed + 2 < router_elapsed * 15 / 16
            router_is_behind = router_elapsed + 2 < own_elapsed * 15 / 16
            if router_elapsed < -1 or router_is_ahead or router_is_behind:
                self._restarted = True
        self._last = now, epoch

    def take_restart_flag(self) -> bool:
        restarted, self._restarted = self._restarted, False
        return restarted


def exchange(router: str, build_request: Callable[[bytes], bytes]) -> bytes:
    """Send a request with retransmissions, and return the response, or empty bytes. `build_request` is given this
    host's address as a packed IPv4-mapped address."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp, suppress(OSError):
        udp.connect((router, ROUTER_UDP_PORT))
        request = build_request(IPv6Address(f"::ffff:{udp.getsockname()[0]}").packed)
        for seconds in TIMEOUTS:
            udp.send(request)
            udp.settimeout(seconds)
            with suppress(TimeoutError):
                return udp.recv(_MAX_PACKET)
    return b""


def listen_for_announcements() -> socket.socket | None:
    """A socket that receives routers' multicast announcements, or None if it cannot be bound. Announcements are
    unauthenticated, so they should only trigger a check."""
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        # Other processes may listen for these announcements too.
        udp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        udp.bind(ANNOUNCEMENTS)
    except OSError:
        udp.close()
        return None
    return udp


def clock() -> float:
    """Monotonic seconds that also pass while this host is suspended, as they do for the router."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def default_router() -> str | None:
    """The IPv4 default gateway."""
    return next((str(route.gateway) for route in default_routes(4) if route.gateway), None)


def own_address(router: str) -> str:
    """This host's address in the router's network. Raises `OSError` if no route leads there."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.connect((router, ROUTER_UDP_PORT))
        return str(udp.getsockname()[0])
