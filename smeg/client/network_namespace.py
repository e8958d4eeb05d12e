"""Detects whether this process is in the daemon's network namespace, and so sees the same interfaces and routes."""

from collections.abc import Iterable

from smeg.commands.meshes import MeshRow
from smeg.edges.system.interfaces import ipv6_addresses


def shares_namespace_with_daemon(meshes: Iterable[MeshRow]) -> bool:
    """False if the daemon has no interfaces, or runs in a container that only exposes its control socket."""
    here = {str(each.address) for each in ipv6_addresses() if each.in_mesh}
    return any(mesh["address"] in here for mesh in meshes)
