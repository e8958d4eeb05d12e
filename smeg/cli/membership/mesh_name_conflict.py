"""Warns before this machine joins a mesh that has the name of one of its meshes, and offers to leave the old mesh.

That happens when the only admin was reinstalled, and `up` has created a new mesh there with the same default name.
"""

from __future__ import annotations

import sys

from smeg.cli.membership.removal_warnings import warn_of_losses
from smeg.cli.output import confirm, sanitise
from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.commands.meshes import LEAVE_MESH, LIST_MESHES, MeshRow
from smeg.commands.node import STATUS
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.tokens import Token, read_token
from smeg.errors import LocalError
from smeg.problems.tunnels import NO_PEER


def handle_mesh_name_conflict(settings: CliSettings, token: str) -> None:
    """Meshes without other members are left to `up`, which removes or reports them."""
    try:
        wanted = read_token(token)
    except LocalError:
        # The daemon will say what is wrong with the token.
        return
    for mesh in settings.ask(LIST_MESHES({})).get("meshes", []):
        if mesh.get("name") == wanted.name and mesh["id"] != wanted.mesh and mesh.get("members", 0) > 1:
            _warn(settings, mesh, wanted)


def _warn(settings: CliSettings, mesh: MeshRow, wanted: Token) -> None:
    name, short_id = mesh["name"], mesh["id"][:SHORT_ID_LENGTH]
    problems = settings.ask(STATUS({"mesh": mesh["id"]})).get("problems", [])
    # A node that hears nobody goes on counting the others as alive for a while.
    is_silent = mesh.get("alive", 0) <= 1 or any(problem["code"] == NO_PEER.code for problem in problems)
    silent = ", in which no other member answers" if is_silent else ""
    report("warning", sanitise(
        f"this machine is already in another mesh called {name} ({short_id}){silent}. The invitation is for a "
        f"different mesh ({wanted.mesh[:SHORT_ID_LENGTH]}). While this machine is in both, names such as "
        f"MEMBER.{name}.smeg do not work"
    ))  # fmt: skip
    if is_silent and sys.stdin.isatty() and sys.stderr.isatty():
        warn_of_losses(settings, mesh["id"], None, yes=True)
        if confirm(f"Leave the old mesh {name} ({short_id}) first?"):
            keys = settings.ask(LEAVE_MESH({"mesh": mesh["id"]})).get("keys")
            report("done", sanitise(f"left the old mesh {name}" + (f"; its keys are kept in {keys}" if keys else "")))
            return
    report("hint", f"if the old mesh is no longer needed, leave it with `smeg-cli leave-mesh {short_id}`")
