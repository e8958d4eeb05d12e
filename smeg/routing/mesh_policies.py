"""Finds the mistakes in the configuration that only show when all meshes of a node are seen together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Container

from smeg.routing.routed_mesh import RoutedMesh


def ambiguous_names(meshes: Collection[RoutedMesh], configured: Container[str]) -> frozenset[str]:
    """The ids of the meshes that share a name for which there are settings. These apply to neither mesh, because the
    founder of a mesh can choose any name."""
    names = Counter(mesh.name for mesh in meshes)
    return frozenset(mesh.id for mesh in meshes if mesh.name and names[mesh.name] > 1 and mesh.name in configured)


def bridged_by_others(meshes: Collection[RoutedMesh]) -> frozenset[tuple[str, str]]:
    """The pairs of meshes that other nodes bridge, but this node does not. The first is the one that it keeps apart.
    When packets of both pass through this node, it cannot distinguish them."""
    joined = [mesh for mesh in meshes if mesh.part is not None]
    apart = {mesh.id for mesh in joined if not mesh.policy.bridge}
    bridged = [mesh for mesh in joined if mesh.policy.bridge]
    if not apart or len(bridged) < 2:
        return frozenset()
    return frozenset(
        (hop.mesh, mesh.id)
        for mesh in bridged
        for advertisements in mesh.received.valid().values()
        for advertisement in advertisements.values()
        for path in advertisement.paths
        for hop in path.hops
        if hop.mesh in apart
    )
