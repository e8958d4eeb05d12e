"""Asks the daemon what a mesh would lose if a member left or were evicted, such as its last admin or its root key."""

from __future__ import annotations

from smeg.commands.declaration import Ask
from smeg.commands.meshes import REMOVAL_LOSSES
from smeg.commands.values import ProblemRow
from smeg.errors import suppress_codes


def removal_warnings(ask: Ask, mesh: str, node: str | None) -> list[ProblemRow]:
    """The warnings about removing `node`, or this node if it is None. Empty if the daemon is too old to know."""
    with suppress_codes("unknown-command"):
        return ask(REMOVAL_LOSSES({"mesh": mesh, "node": node})).get("losses", [])
    return []
