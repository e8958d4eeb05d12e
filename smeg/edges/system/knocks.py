"""Sends UDP packets to find out whether a port answers, and collects the answers later."""

from __future__ import annotations

import socket
from collections.abc import Iterable
from contextlib import suppress

from smeg.documents.endpoints import Endpoint
from smeg.model.device import MARK

_LARGEST = 2048
_MOST = 64
"""The most answers that are read at a time from each socket."""


class Knocks:
    """Sends from ports that the kernel chooses."""

    def __init__(self) -> None:
        self._sockets: dict[socket.AddressFamily, socket.socket] = {}

    def send(self, packet: bytes, endpoints: Iterable[Endpoint]) -> None:
        for endpoint in endpoints:
            with suppress(OSError):
                family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
                self._open(family).sendto(packet, (endpoint.host, endpoint.port))

    def answers(self) -> list[tuple[Endpoint, bytes]]:
        """The answers that have arrived since the last call, each with its source."""
        found: list[tuple[Endpoint, bytes]] = []
        for each in self._sockets.values():
            for _ in range(_MOST):
                try:
                    packet, address = each.recvfrom(_LARGEST)
                except OSError:
                    break
                found.append((Endpoint(address[0].partition("%")[0], address[1]), packet))
        return found

    def _open(self, family: socket.AddressFamily) -> socket.socket:
        if family not in self._sockets:
            made = socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            # The same firewall mark as on WireGuard's own packets keeps them out of tunnels.
            with suppress(PermissionError):
                made.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, MARK)
            self._sockets[family] = made
        return self._sockets[family]

    def close(self) -> None:
        for each in self._sockets.values():
            each.close()
        self._sockets.clear()
