"""Warns before this machine joins a mesh with the same name as one of its meshes, and offers to leave the old mesh.

This happens when the only admin was reinstalled, and `smeg-cli up` has created a new mesh there with the default name.
"""

import sys

from smeg.cli.membership.removal_warnings import warn_of_losses
from smeg.cli.output import confirm, sanitise
from smeg.cli.program import report, report_with_hint
from smeg.cli.settings import CliSettings
from smeg.commands.meshes import LEAVE_MESH, LIST_MESHES, MeshRow
from smeg.commands.node import STATUS
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.tokens import Token, read_token
from smeg.errors import LocalError
from smeg.problems.tunnels import NO_PEER


def handle_mesh_name_conflict(settings: CliSettings, token: str) -> None:
    """Warn of each other mesh with the token's name. Skip those without other members: `smeg-cli up` handles them."""
    try:
        invitation = read_token(token)
    except LocalError:
        # The daemon will report what is wrong with the token.
        return
    for mesh in settings.ask(LIST_MESHES({}))["meshes"]:
        is_namesake = mesh["name"] == invitation.name and mesh["id"] != invitation.mesh
        has_other_members = mesh["members"] > 1
        if is_namesake and has_other_members:
            _warn_and_offer_to_leave(settings, mesh, invitation)


def _warn_and_offer_to_leave(settings: CliSettings, mesh: MeshRow, invitation: Token) -> None:
    name = mesh["name"]
    short_id = mesh["id"][:SHORT_ID_LENGTH]
    problems = settings.ask(STATUS({"mesh": mesh["id"]}))["problems"]
    # An isolated node counts the others as alive for a while, so check its problems too.
    is_isolated = mesh["alive"] <= 1 or any(problem["code"] == NO_PEER.code for problem in problems)
    isolation_note = ", in which no other member answers" if is_isolated else ""
    report("warning", sanitise(
        f"this machine is already in another mesh called {name} ({short_id}){isolation_note}. The invitation is for a "
        f"different mesh ({invitation.mesh[:SHORT_ID_LENGTH]}). While this machine is in both, DNS names that "
        f"contain the mesh name {name} do not work"
    ))  # fmt: skip
    if is_isolated and sys.stdin.isatty() and sys.stderr.isatty():
        warn_of_losses(settings, mesh["id"], node=None, yes=True)  # Warns if this node is the mesh's last admin.
        if confirm(f"Leave the old mesh {name} ({short_id}) first?"):
            left = settings.ask(LEAVE_MESH({"mesh": mesh["id"]}))
            keys = left.get("keys")
            keys_note = f"; its keys are kept in {keys}" if keys else ""
            report("done", sanitise(f"left the old mesh {name}{keys_note}"))
            for warning in left.get("warnings", ()):
                report_with_hint("warning", warning)
            return
    report("hint", f"if the old mesh is no longer needed, leave it with `smeg-cli leave-mesh {short_id}`")
