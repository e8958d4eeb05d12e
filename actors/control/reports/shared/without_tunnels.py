"""Explains members that report that they have no tunnels, because they cannot enforce the access rules (ACL)."""

from actors.control.reports.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.settings.enforced_rules import read_report
from smeg.problems.members import MEMBER_WITHOUT_TUNNELS
from smeg.util.notation import first_few


def lacks_tunnels(view: MeshView, member: NodeKey) -> bool:
    """The report of a pruned member may be outdated, and is not why it is unreachable."""
    return member not in view.pruned and not read_report(view.facts.annexes.get(member, {})).has_tunnels


def why_no_tunnel(view: MeshView, own: NodeKey, member: NodeKey) -> str:
    """Empty unless one of the two ends has no tunnels."""
    for end in (own, member):
        if lacks_tunnels(view, end):
            name = "this host" if end == own else view.display_name(end)
            problem = read_report(view.facts.annexes[end]).problem
            return f"{name} has no tunnels in {view.name}, because it cannot enforce access rules: {problem}"
    return ""


def notes_on_missing_tunnels(view: MeshView, own: NodeKey) -> list[Problem]:
    """This node itself is left out, because it has a problem of its own."""
    names = [view.display_name(key) for key in view.table if key != own and lacks_tunnels(view, key)]
    if not names:
        return []
    have, they = ("have", "they") if len(names) > 1 else ("has", "it")
    message = f"{first_few(names)} {have} no tunnels in {view.name}, because {they} cannot enforce access rules"
    return [MEMBER_WITHOUT_TUNNELS.problem(message, mesh=view.name)]
