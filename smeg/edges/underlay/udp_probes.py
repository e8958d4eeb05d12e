"""Sends UDP probes from ephemeral ports, bypassing the tunnels, and collects the replies without blocking."""

import socket
from collections.abc import Iterable
from contextlib import suppress

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.sockets import family_of, underlay_socket

_MAX_PACKET = 2048
_MAX_REPLIES_PER_READ = 64


class UdpProbes:
    def __init__(self) -> None:
        self._sockets: dict[socket.AddressFamily, socket.socket] = {}

    def send(self, packet: bytes, endpoints: Iterable[Endpoint]) -> None:
        for endpoint in endpoints:
            with suppress(OSError):  # A probe that cannot be sent is like one that gets no reply.
                self._socket_for(family_of(endpoint.host)).sendto(packet, (endpoint.host, endpoint.port))

    def take_replies(self) -> list[tuple[Endpoint, bytes]]:
        """Read the waiting replies, each with its source."""
        replies: list[tuple[Endpoint, bytes]] = []
        for each in self._sockets.values():
            for _ in range(_MAX_REPLIES_PER_READ):
                try:
                    packet, address = each.recvfrom(_MAX_PACKET)
                except OSError:  # Usually EAGAIN: no more replies are waiting.
                    break
                replies.append((Endpoint(address[0].partition("%")[0], address[1]), packet))
        return replies

    def _socket_for(self, family: socket.AddressFamily) -> socket.socket:
        if family not in self._sockets:
            self._sockets[family] = underlay_socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        return self._sockets[family]

    def close(self) -> None:
        for each in self._sockets.values():
            each.close()
        self._sockets.clear()
