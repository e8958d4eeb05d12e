"""Carries WireGuard's packets over simulated gossip connections, like `smeg.edges.gossip.wireguard_over_tcp`, but
without sockets.

On each host, a port of 127.0.0.1 stands for each member whose packets take this path.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from itertools import count

from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.path_state import LOCALHOST

FIRST_PORT = 40000


@dataclass(frozen=True, slots=True)
class TcpTunnel:
    """The line from one host to another, in one mesh."""

    mesh: str
    host: str
    other: str

    def back(self) -> TcpTunnel:
        return TcpTunnel(self.mesh, self.other, self.host)


class TcpTunnelTable:
    def __init__(self) -> None:
        self._wireguard: dict[tuple[str, str], int] = {}
        """By mesh and host: the port at which its WireGuard listens."""
        self._ports: dict[TcpTunnel, int] = {}
        self._lines: dict[tuple[str, int], TcpTunnel] = {}
        """By host and port."""
        self._changed: dict[str, Callable[[str], None]] = {}
        self._next = count(FIRST_PORT)

    def listen(self, host: str, changed: Callable[[str], None]) -> None:
        """`changed` is called with the mesh when another host has begun or ended a line with this host. The ports of
        the host's earlier daemon are gone."""
        for line in [line for line in self._ports if line.host == host]:
            del self._lines[host, self._ports.pop(line)]
        self._changed[host] = changed

    def listens(self, mesh: str, host: str, port: int) -> None:
        self._wireguard[mesh, host] = port

    def open(self, line: TcpTunnel) -> int:
        """The port that stands for the other end."""
        if line not in self._ports:
            self._ports[line] = next(self._next)
            self._lines[line.host, self._ports[line]] = line
        return self._ports[line]

    def close(self, line: TcpTunnel) -> None:
        """Close both ends, because the host that began the line does not need it any more."""
        for each in (line, line.back()):
            port = self._ports.pop(each, None)
            if port is not None:
                del self._lines[each.host, port]
        self._changed[line.other](line.mesh)

    def served(self, mesh: str, host: str) -> dict[str, int]:
        """The other ends of all lines of a host, and their ports."""
        return {line.other: port for line, port in self._ports.items() if (line.mesh, line.host) == (mesh, host)}

    def find(self, host: str, port: int) -> tuple[str, int, Endpoint] | None:
        """The host that gets a packet to this port of a host, the port there, and the endpoint from which the packet
        seems to come."""
        line = self._lines.get((host, port))
        wireguard = self._wireguard.get((line.mesh, line.other)) if line is not None else None
        if line is None or wireguard is None:
            return None
        is_new = line.back() not in self._ports
        seen = Endpoint(LOCALHOST, self.open(line.back()))
        if is_new:
            self._changed[line.other](line.mesh)
        return line.other, wireguard, seen
