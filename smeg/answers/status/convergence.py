"""The answer of `converge`: whether the other members have everything that this node has.

A node knows the digests of the members that it watches: eight on the rings, or the two peers of a client. A digest
covers everything, so an equal one proves that the member has seen every change. In a larger mesh, the rest of the
members is not known. They get every change by the same flood, and repair brings what the flood misses.
"""

from __future__ import annotations

from smeg.answers.shared.mesh_view import MeshView
from smeg.commands.meshes import Convergence
from smeg.documents.keys import NodeKey


def convergence(view: MeshView, own: NodeKey) -> Convergence:
    offline = view.liveness.offline if view.liveness is not None else frozenset()
    alive = {key for key in view.table if key != own and key not in offline}
    agreed = view.agreed
    watched = (agreed.agreeing | agreed.others) & alive if agreed is not None else frozenset()
    # Digests that were compared with an earlier state of this node prove nothing about the present one.
    agreeing = agreed.agreeing & alive if agreed is not None and agreed.root == view.digest else frozenset()
    behind = sorted(watched - agreeing)
    return {
        "mesh": view.reference,
        "digest": view.digest.hex(),
        "converged": not behind and (bool(watched) or not alive),
        "agreeing": len(agreeing),
        "heard": len(watched),
        "alive": len(alive),
        "whole": len(watched) == len(alive),
        "lacking": [view.node_reference(key) for key in behind],
    }
