"""Removes interfaces that an earlier daemon has left, and that this one cannot adopt because a file is damaged.

Nobody would update their peers, so even an evicted member could still connect. Their names and keys may be lost, but
their addresses show to which mesh they belong.
"""

from collections.abc import Collection
from contextlib import closing

from smeg.documents.addresses import overlay_prefix
from smeg.edges.system.interfaces import ipv6_addresses
from smeg.edges.wireguard.rtnetlink import RouteSocket


def remove_interfaces_of(meshes: Collection[str], keep: Collection[str]) -> frozenset[str]:
    """Remove the interfaces of the meshes with these ids, except those named in `keep`. Returns the removed ones. A
    `wireguard-go` exits with its interface. Raises `LocalError`."""
    prefixes = [overlay_prefix(mesh) for mesh in meshes]
    candidates = (each for each in ipv6_addresses() if each.in_mesh and each.interface not in keep)
    names = frozenset(each.interface for each in candidates if any(each.address in prefix for prefix in prefixes))
    for name in names:
        with closing(RouteSocket()) as ip:
            if (link := ip.find_link(name)) is not None:
                ip.remove_link(link.index)
    return names
