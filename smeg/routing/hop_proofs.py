"""Collects the certificates that prove the hops of this node's advertisements to members of other meshes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg.documents.keys import NodeKey
from smeg.model.paths import Advertisement, MeshPath, memberships
from smeg.routing.routed_mesh import RoutedMesh


def hop_proofs(
    own: NodeKey, meshes: Mapping[str, RoutedMesh], into: str, advertisements: Iterable[Advertisement]
) -> dict[tuple[str, NodeKey], tuple[bytes, ...]]:
    """The certificates by mesh and bridge, for advertisements into the mesh `into`."""
    proofs: dict[tuple[str, NodeKey], tuple[bytes, ...]] = {}
    for path in (path for advertisement in advertisements for path in advertisement.paths):
        for mesh, node in memberships(path, into):
            if (mesh, node) not in proofs:
                is_own = node == own
                proofs[mesh, node] = meshes[mesh].own_certificates if is_own else _received(meshes, path, mesh, node)
    return proofs


def _received(meshes: Mapping[str, RoutedMesh], path: MeshPath, mesh: str, node: NodeKey) -> tuple[bytes, ...]:
    """The certificates of `node` in `mesh` that came with a path, from the hop before this node."""
    *_, advertiser, own = path.hops
    foreign = meshes[own.mesh].received.foreign_proofs(advertiser.node)
    return foreign.certificates(mesh, node) if foreign is not None else ()
