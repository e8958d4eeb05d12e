"""Reaches addresses in the meshes: through the kernel, or through the daemon if that uses userspace networking."""

import socket
from contextlib import suppress

from smeg.commands.declaration import Ask
from smeg.commands.node import PROXY_SOCKET
from smeg.config.userspace import needs_kernel
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.client import connect_in_mesh, ping_in_mesh
from smeg.edges.underlay.pings import ping_once


class Overlay:
    def __init__(self, ask: Ask | None) -> None:
        self.proxy_socket = "" if ask is None else ask(PROXY_SOCKET({}))["path"]

    def connect(self, to: Endpoint, seconds: float, is_probe: bool = False) -> socket.socket:
        """Raises `OSError`."""
        if self.proxy_socket:
            return connect_in_mesh(self.proxy_socket, to, seconds, is_probe=is_probe)
        return socket.create_connection((to.host, to.port), seconds)

    def test_tunnel(self, address: str, seconds: float, source: str = "::") -> float | None:
        """The seconds until the reply to a ping that the access rules always allow, or None."""
        if not self.proxy_socket:
            return ping_once(address, seconds, source)
        with suppress(OSError):
            return ping_in_mesh(self.proxy_socket, address, seconds, is_self_test=True)
        return None


def require_kernel(ask: Ask, feature: str) -> None:
    """The daemon refuses such a feature too, but only after the checks of permissions, whose hints would mislead."""
    if Overlay(ask).proxy_socket:
        raise needs_kernel(feature)
