"""Compares replica digests to tell whether the other members have all of this node's changes (`smeg-cli converge`).

A node knows only the digests of the members that it monitors: up to eight, or a client's two relays. A
digest covers the whole replica, so an equal one proves that the member has every change. The other members of a larger
mesh are not checked. They get each change by the same gossip, and anti-entropy repairs what that misses.
"""

from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.meshes import Convergence
from smeg.documents.keys import NodeKey


def check_convergence(view: MeshView, own: NodeKey) -> Convergence:
    offline = view.liveness.offline if view.liveness is not None else frozenset()
    alive = {key for key in view.table if key != own and key not in offline}

    monitored: frozenset[NodeKey] = frozenset()
    agreeing: frozenset[NodeKey] = frozenset()
    comparison = view.comparison  # It splits the monitored members into those with an equal digest and the `others`.
    if comparison is not None:
        monitored = (comparison.agreeing | comparison.others) & alive
        # Digests that were compared with an earlier state of this node prove nothing about the present one.
        if comparison.root == view.digest:
            agreeing = comparison.agreeing & alive

    differing = sorted(monitored - agreeing)
    lacks_digests = bool(alive) and not monitored
    return {
        "mesh": view.reference,
        "digest": view.digest.hex(),
        "converged": not differing and not lacks_digests,
        "agreeing": len(agreeing),
        "heard": len(monitored),  # The members whose digests are known.
        "alive": len(alive),
        "whole": len(monitored) == len(alive),  # Whether every live member was checked.
        "lacking": [view.node_reference(key) for key in differing],
    }
