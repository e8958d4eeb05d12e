"""Simulates WireGuard over TCP (`actors.gossip.edges.wireguard_over_tcp`) without sockets.

On each host, every tunnel has a proxy port on 127.0.0.1, which WireGuard uses as the peer's endpoint.
"""

from collections.abc import Callable
from dataclasses import dataclass
from itertools import count

from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.path_state import LOCALHOST

FIRST_PORT = 40000


@dataclass(frozen=True, slots=True)
class TcpTunnel:
    """The end at `host` of a tunnel to `other`, in one mesh."""

    mesh: str
    host: str
    other: str

    def reverse(self) -> TcpTunnel:
        return TcpTunnel(self.mesh, self.other, self.host)


class TcpTunnelTable:
    def __init__(self) -> None:
        self._wireguard_ports: dict[tuple[str, str], int] = {}
        """By mesh and host: the port at which its WireGuard listens."""
        self._ports: dict[TcpTunnel, int] = {}
        self._tunnels: dict[tuple[str, int], TcpTunnel] = {}
        """By host and port."""
        self._on_change: dict[str, Callable[[str], None]] = {}
        self._free_ports = count(FIRST_PORT)

    def listen(self, host: str, on_change: Callable[[str], None]) -> None:
        """Register a host's new daemon, and drop the proxy ports of its previous one. `on_change` is called with the
        mesh when another host opens or closes a tunnel to this host."""
        for tunnel in [tunnel for tunnel in self._ports if tunnel.host == host]:
            del self._tunnels[host, self._ports.pop(tunnel)]
        self._on_change[host] = on_change

    def set_wireguard_port(self, mesh: str, host: str, port: int) -> None:
        self._wireguard_ports[mesh, host] = port

    def open(self, tunnel: TcpTunnel) -> int:
        """Return the tunnel's proxy port, and allocate it if necessary."""
        if tunnel not in self._ports:
            self._ports[tunnel] = next(self._free_ports)
            self._tunnels[tunnel.host, self._ports[tunnel]] = tunnel
        return self._ports[tunnel]

    def close(self, tunnel: TcpTunnel) -> None:
        """Close both ends, at the initiator's request."""
        for end in (tunnel, tunnel.reverse()):
            port = self._ports.pop(end, None)
            if port is not None:
                del self._tunnels[end.host, port]
        self._on_change[tunnel.other](tunnel.mesh)

    def proxy_ports(self, mesh: str, host: str) -> dict[str, int]:
        """The proxy ports of all tunnels of a host, by remote host."""
        return {
            tunnel.other: port for tunnel, port in self._ports.items() if (tunnel.mesh, tunnel.host) == (mesh, host)
        }

    def deliver(self, host: str, port: int) -> tuple[str, int, Endpoint] | None:
        """Deliver a packet to a proxy port. Returns the receiving host, its WireGuard port, and the source endpoint
        there. The first packet opens the responder's end."""
        tunnel = self._tunnels.get((host, port))
        wireguard = self._wireguard_ports.get((tunnel.mesh, tunnel.other)) if tunnel is not None else None
        if tunnel is None or wireguard is None:
            return None
        is_new = tunnel.reverse() not in self._ports
        source = Endpoint(LOCALHOST, self.open(tunnel.reverse()))
        if is_new:
            self._on_change[tunnel.other](tunnel.mesh)
        return tunnel.other, wireguard, source
