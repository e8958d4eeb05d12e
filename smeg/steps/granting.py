"""Gives this node a right that it needs, if it is an admin."""

from __future__ import annotations

from collections.abc import Sequence

from smeg.commands.admins import GRANT
from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS
from smeg.errors import LocalError


def try_grant(ask: Ask, mesh: str, node: str, prefixes: Sequence[str] = (), exit_: bool = False) -> bool:
    """Grant rights to a node. Returns False if this node is no admin or no active member of the mesh. Raises
    `LocalError` for any other failure."""
    try:
        ask(GRANT({"mesh": mesh, "node": node, "prefixes": list(prefixes), "exit": exit_}))
    except LocalError as error:
        if error.problem.code == "not-an-admin" or _is_inactive(ask, mesh):
            return False
        raise
    return True


def _is_inactive(ask: Ask, mesh: str) -> bool:
    return any(row["id"] == mesh and row["state"] != "active" for row in ask(STATUS({})).get("meshes", ()))
