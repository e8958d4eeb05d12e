"""Explains members that report that they have given up tunnels, because they cannot enforce the access rules (ACL)."""

from actors.control.reports.shared.mesh_view import MeshView
from smeg.acl.entities import Entity, Kind
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.settings.enforced_rules import read_report
from smeg.problems.members import MEMBER_WITHOUT_TUNNELS
from smeg.util.notation import first_few


def lacks_tunnels(view: MeshView, member: NodeKey) -> bool:
    """The report of a pruned member may be outdated, and is not why it is unreachable."""
    return member not in view.pruned and not read_report(view.facts.annexes.get(member, {})).has_tunnels


def why_no_tunnel(view: MeshView, own: NodeKey, member: NodeKey) -> str:
    """Empty unless one of the two ends has given up its tunnel to the other."""
    for end, other in ((own, member), (member, own)):
        if reason := _why_closed(view, own, end, to_admin=other in view.admin_nodes):
            return reason
    return ""


def why_no_connection(view: MeshView, source: Entity, destination: Entity) -> str:
    """Empty unless one end is a member that has given up its tunnels. A member's `via` is its own key."""
    for end, other in ((destination, source), (source, destination)):
        is_member = end.kind is Kind.MEMBER and bool(end.via)
        needs_tunnel = bool(other.via - end.via)
        # Only an admin's own addresses stay allowed, and not those of its devices and subnets.
        to_admin = other.kind is Kind.MEMBER and all(key in view.admin_nodes for key in other.via)
        if is_member and needs_tunnel and (reason := _why_closed(view, view.own, min(end.via), to_admin)):
            return reason
    return ""


def _why_closed(view: MeshView, own: NodeKey | None, member: NodeKey, to_admin: bool) -> str:
    if not lacks_tunnels(view, member):
        return ""
    report = read_report(view.facts.annexes[member])
    if report.admits_admins and to_admin:
        return ""
    name = "this host" if member == own else view.display_name(member)
    tunnels = "no tunnels to non-admins" if report.admits_admins else "no tunnels"
    return f"{name} has {tunnels} in {view.name}, because it cannot enforce access rules: {report.problem}"


def notes_on_missing_tunnels(view: MeshView, own: NodeKey) -> list[Problem]:
    """This node itself is left out, because it has a problem of its own."""
    names = [view.display_name(key) for key in view.table if key != own and lacks_tunnels(view, key)]
    if not names:
        return []
    have, they = ("have", "they") if len(names) > 1 else ("has", "it")
    because = f"because {they} cannot enforce access rules"
    message = f"{first_few(names)} {have} no tunnels to non-admins in {view.name}, {because}"
    return [MEMBER_WITHOUT_TUNNELS.problem(message, mesh=view.name)]
