"""The underlay as WireGuard interfaces need it: name resolution, and the ports of the interfaces."""

from __future__ import annotations

from smeg.edges.system.resolver import Resolver
from smeg.edges.wireguard.port import WireGuardPort


class Underlay(Resolver):
    def open_port(self, port: int) -> WireGuardPort:
        """WireGuard's own UDP port, for packets that are not for or from WireGuard here."""
        return WireGuardPort(port)
