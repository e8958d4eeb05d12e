"""Waits until this node's meshes are active, or reports why one is not."""

from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.meshes import LIST_MESHES, MeshRow
from smeg.commands.node import STATUS
from smeg.errors import LocalError
from smeg.problems.members import DUPLICATE_IDENTITY

START_TIMEOUT_SECONDS = 30.0
"""How long to wait for a mesh that the daemon is still starting, or has paused."""


def await_active_meshes(ask: Ask, mesh: str | None) -> list[MeshRow]:
    """The meshes with this name or id, or all, once each of them is active. Raises `LocalError`."""
    for _ in poll_for(START_TIMEOUT_SECONDS):
        rows = [row for row in ask(LIST_MESHES({}))["meshes"] if mesh in (None, row["name"], row["id"])]
        inactive = [row for row in rows if row["state"] != "active"]
        if not inactive:
            return rows
    raise _why_inactive(ask, inactive[0])


def _why_inactive(ask: Ask, mesh: MeshRow) -> LocalError:
    if mesh["state"] == "paused":
        for problem in ask(STATUS({}))["problems"]:
            if problem["code"] == DUPLICATE_IDENTITY.code:
                return LocalError(problem["code"], problem["message"], problem["hint"])
    message = f"the mesh {mesh['name']} is still {mesh['state']} after {START_TIMEOUT_SECONDS:g} s"
    return LocalError("mesh-not-ready", message, "see `smeg-cli status`")
