"""Sends UDP packets to find out whether a port answers, and collects the answers later."""

from __future__ import annotations

import socket
from collections.abc import Iterable
from contextlib import suppress

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.sockets import family_of, underlay_socket

_MAX_PACKET = 2048
_MAX_ANSWERS = 64
"""The most answers that are read at a time from each socket."""


class UdpProbes:
    """Sends from ports that the kernel chooses."""

    def __init__(self) -> None:
        self._sockets: dict[socket.AddressFamily, socket.socket] = {}

    def send(self, packet: bytes, endpoints: Iterable[Endpoint]) -> None:
        for endpoint in endpoints:
            with suppress(OSError):
                self._open(family_of(endpoint.host)).sendto(packet, (endpoint.host, endpoint.port))

    def take_replies(self) -> list[tuple[Endpoint, bytes]]:
        """The answers that have arrived since the last call, each with its source."""
        found: list[tuple[Endpoint, bytes]] = []
        for each in self._sockets.values():
            for _ in range(_MAX_ANSWERS):
                try:
                    packet, address = each.recvfrom(_MAX_PACKET)
                except OSError:
                    break
                found.append((Endpoint(address[0].partition("%")[0], address[1]), packet))
        return found

    def _open(self, family: socket.AddressFamily) -> socket.socket:
        if family not in self._sockets:
            self._sockets[family] = underlay_socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        return self._sockets[family]

    def close(self) -> None:
        for each in self._sockets.values():
            each.close()
        self._sockets.clear()
