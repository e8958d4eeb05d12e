"""The common part of the clients for PCP (RFC 6887) and NAT-PMP (RFC 6886), which ask a router to open ports.

In both protocols a request and its answer are one packet each. The answer also says for how long the router has kept
its mappings. From that a client can tell whether the router has restarted and lost them.
"""

from __future__ import annotations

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
REQUEST_PORT = 5351
"""The UDP port on which routers receive requests."""
ANNOUNCEMENTS = "224.0.0.1", 5350
"""The multicast group and port to which a router announces a restart or a new external address."""
TIMEOUTS = (0.25, 0.5, 1.0, 2.0)
"""Seconds to wait for an answer after each transmission of the request."""
_MAX_PACKET = 1100


class Lease(Struct, frozen=True):
    """A port of the router that is forwarded to this host."""

    endpoint: Endpoint
    """The external address and port."""
    seconds: int
    """Seconds for which the router keeps the mapping; 0 if it does not expire."""


class MappingClient(Protocol):
    """A client for one router and one protocol."""

    def open(self, port: InternalPort, external: int, seconds: int) -> Lease | None:
        """Have the router forward its external port `external` to `port` of this host. The router may choose another
        external port. The same request again renews the mapping.

        Returns None if the router does not support the protocol or does not answer. Raises `RemoteError` if it
        refuses."""

    def close(self, port: InternalPort, external: int) -> bool:
        """End the mapping. Returns whether the router has answered, even with a refusal."""

    def take_lost_flag(self) -> bool:
        """Whether the answers since the last call show that the router has lost its mappings."""


class Epoch:
    """Compares the epoch time in a router's answers with a clock of this host, to detect a restart (RFC 6887, section
    8.5)."""

    def __init__(self) -> None:
        self._last: tuple[float, int] | None = None
        self._restarted = False

    def observe(self, age: int, now: float) -> None:
        """An answer with the epoch time `age` in seconds has arrived. `now` is from `clock`."""
        if self._last is not None:
            last_at, last_age = self._last
            own_elapsed = now - last_at
            router_elapsed = age - last_age
            # The clocks may differ by two seconds and a sixteenth.
            router_is_ahead = own_elapsed + 2 < router_elapsed * 15 / 16
            router_is_behind = router_elapsed + 2 < own_elapsed * 15 / 16
            if router_elapsed < -1 or router_is_ahead or router_is_behind:
                self._restarted = True
        self._last = now, age

    def take_restart_flag(self) -> bool:
        """Whether the router has restarted since the last call."""
        restarted, self._restarted = self._restarted, False
        return restarted


def exchange(router: str, packet: Callable[[bytes], bytes]) -> bytes:
    """Send a request to a router, and return its answer, which is empty if there is none. `packet` makes the request
    from the address of this host, which is given as an IPv4-mapped IPv6 address."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp, suppress(OSError):
        udp.connect((router, REQUEST_PORT))
        request = packet(IPv6Address(f"::ffff:{udp.getsockname()[0]}").packed)
        for seconds in TIMEOUTS:
            udp.send(request)
            udp.settimeout(seconds)
            with suppress(TimeoutError):
                return udp.recv(_MAX_PACKET)
    return b""


def listen_for_announcements() -> socket.socket | None:
    """A socket that becomes readable when a router announces something. None if this host cannot listen for that.

    Anybody can send such packets, so they are only a reason to ask the router."""
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        # Other programs of this host may use the same port.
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
    """The IPv4 address of the router through which this host sends to the outside."""
    return next((str(route.gateway) for route in default_routes(4) if route.gateway), None)


def own_address(router: str) -> str:
    """This host's address in the router's network. Raises `OSError` if no route leads there."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.connect((router, REQUEST_PORT))
        return str(udp.getsockname()[0])
