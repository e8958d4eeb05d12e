"""Collects the problems that make `status` unhealthy.

Each actor reports its complete list of problems, which `ReportedProblems` stores and diffs. The functions below derive
further problems from the state of a mesh. `view.table` has its members by key, and `own` is this node.
"""

from collections.abc import Collection, Sequence

from actors.control.reports.paths.isolation import isolation_problems
from actors.control.reports.paths.path_reports import MemberPaths, gossip_failed_too
from actors.control.reports.paths.silent_tunnels import best_diagnosed, diagnosed_problem, is_confirmed
from actors.control.reports.shared.mesh_view import MeshView
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.routes.route_policy import RoutePolicy
from smeg.problems.catalogue import scope_of
from smeg.problems.kind import Scope
from smeg.problems.tunnels import PEER_UNREACHABLE
from smeg.util.notation import first_few

UNREACHABLE_AFTER = 10.0
"""Seconds without a response after which a peer is a problem. Until then, another endpoint or a relay may work."""


class ReportedProblems:
    """The latest list of problems from each actor."""

    def __init__(self) -> None:
        self._reported: dict[tuple[str, str], Sequence[Problem]] = {}
        """The problems by mesh id and kind of actor. The mesh is empty for problems of the daemon."""

    def of(self, meshes: Collection[str]) -> list[Problem]:
        """The problems of the daemon and of these meshes."""
        problems: list[Problem] = []
        for (mesh, _), reported in self._reported.items():
            if not mesh or mesh in meshes:
                problems += reported
        return problems

    def for_admins_of(self, mesh: str, is_only_mesh: bool) -> list[Problem]:
        """The problems that are in scope for the admins of a mesh."""
        problems: list[Problem] = []
        for (reported_for, _), reported in self._reported.items():
            # A problem that names no mesh may come from any of them.
            is_of_mesh = reported_for == mesh if reported_for else is_only_mesh
            scopes = (Scope.MACHINE, Scope.MESH) if is_of_mesh else (Scope.MACHINE,)
            problems += (each for each in reported if scope_of(each) in scopes)
        return problems

    def update(self, report: m.ProblemsChanged) -> tuple[list[Problem], list[Problem]]:
        """Store an actor's report. Returns the problems that are new, and those that are solved."""
        before = self._reported.get((report.mesh, report.source), ())
        found = report.problems
        self._reported[report.mesh, report.source] = found

        new = [problem for problem in found if problem not in before]
        # A problem whose message has changed, for example in a number, is not solved.
        codes = {problem.code for problem in found}
        solved = [problem for problem in before if problem.code not in codes]
        return new, solved

    def forget_mesh(self, mesh: str) -> None:
        self._reported = {key: found for key, found in self._reported.items() if key[0] != mesh}

    def forget_actor(self, kind: str) -> None:
        self._reported = {key: found for key, found in self._reported.items() if key[1] != kind}


def path_problems(view: MeshView, own: NodeKey, now: float, policy: RoutePolicy | None = None) -> list[Problem]:
    return isolation_problems(view, own, policy) or _unreachable_peers(view, own, now)


def _unreachable_peers(view: MeshView, own: NodeKey, now: float) -> list[Problem]:
    """One problem for all unreachable live peers. Those whose daemons are down have removed their tunnels anyway."""
    failing = [key for key in view.silent_tunnels if key in view.table and view.table.rings.is_peer(key)]
    if not failing or view.is_isolated:
        return []

    paths = MemberPaths(view, own)
    # `silence` says since when a tunnel has had no response. It is None while a relay carries the traffic.
    silences = {key: paths.silence(key) for key in failing if key not in view.down}
    outage_seconds = {key: round(now - each.since, 1) for key, each in silences.items() if each is not None}
    overdue = (key for key, seconds in outage_seconds.items() if seconds >= UNREACHABLE_AFTER)
    # An outage counts only once the tunnel has had time to recover from a suspend.
    peers = [key for key in overdue if is_confirmed(view, key, now, far_end=paths.failing_tunnel_end(key))]
    if not peers:
        return []

    names = first_few(map(view.display_name, peers))
    seconds = max(outage_seconds[key] for key in peers)
    if all(gossip_failed_too(view, key) for key in peers):
        message = f"neither WireGuard nor gossip has reached {names} for {seconds:.0f} s"
        return [PEER_UNREACHABLE.problem(message, "no_gossip")]
    message = f"WireGuard has had no answer from {names} for {seconds:.0f} s"
    return [diagnosed_problem(PEER_UNREACHABLE, message, view, best_diagnosed(view, peers))]
