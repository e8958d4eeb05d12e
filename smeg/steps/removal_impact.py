"""Asks the daemon what a mesh would lose if a member left or were evicted, such as its last admin or its root key."""

from __future__ import annotations

from smeg.commands.declaration import Ask
from smeg.commands.meshes import REMOVAL_LOSSES
from smeg.commands.values import ProblemRow
from smeg.errors import LocalError


def removal_warnings(ask: Ask, mesh: str, node: str | None) -> list[ProblemRow]:
    """The warnings about removing `node`, or this node if it is None. Empty if the daemon is too old to know."""
    try:
        return ask(REMOVAL_LOSSES({"mesh": mesh, "node": node})).get("losses", [])
    except LocalError as error:
        if error.problem.code != "unknown-command":
            raise
        return []
