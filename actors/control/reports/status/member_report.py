"""Builds what the admins of one mesh may learn of this node. It copies no text, and reads no other mesh."""

from collections.abc import Iterable

from actors.control.reports.paths.path_reports import PathReport
from actors.control.reports.routes.exits import exits_in_use
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.shared.without_tunnels import why_no_tunnel
from smeg.commands.member_report import Report, ReportedPath
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.problems.catalogue import is_problem, problems_and_notes, scope_of
from smeg.problems.daemon import HIDDEN_PROBLEM
from smeg.problems.kind import Scope


def member_report(
    view: MeshView, own: NodeKey, of_mesh: Iterable[Problem], of_node: Iterable[Problem], path_to: str
) -> Report:
    """`of_mesh` has no problems of other meshes, and `of_node` has all. `path_to` is a member's id, or empty."""
    # Split before ranking, or a private cause would hide its effects.
    visible = dict.fromkeys(each for each in of_mesh if scope_of(each) is not Scope.PRIVATE)
    problems, notes = problems_and_notes(visible)
    codes = _codes(problems)
    if any(is_problem(each.code) for each in of_node if each not in visible):
        codes.append(HIDDEN_PROBLEM.code)
    return {
        "problems": codes,
        "notes": _codes(notes),
        "exits": sorted(map(node_id, exits_in_use(view))),
        "path": _path(view, own, path_to) if path_to else None,
    }


def _codes(problems: Iterable[Problem]) -> list[str]:
    return list(dict.fromkeys(each.code for each in problems))


def _path(view: MeshView, own: NodeKey, member_id: str) -> ReportedPath | None:
    member = next((key for key in view.table if node_id(key) == member_id), None)
    if member is None:
        return None
    paths = PathReport(view, own)
    path = paths.path(member)
    fields = paths.fields(member)
    return {
        "path": path.kind,
        "reason": _reason_code(view, paths, own, member),
        "attempt_failed": paths.has_attempt_failed(member),
        "relay": node_id(path.next_hop) if path.kind == "relay" and path.next_hop else "",
        "round_trip_ms": fields.get("round_trip_ms"),
        "loss": fields.get("loss"),
    }


def _reason_code(view: MeshView, paths: PathReport, own: NodeKey, member: NodeKey) -> str:
    if member == own:
        return ""
    if why_no_tunnel(view, own, member):
        return "no-tunnels"
    reason = paths.chosen(member).reason
    return reason.value if reason else ""
