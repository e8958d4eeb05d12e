"""Gives this node a right that it needs, if it is an admin."""

from __future__ import annotations

from collections.abc import Sequence

from smeg.commands.admins import GRANT
from smeg.commands.declaration import Ask
from smeg.errors import LocalError


def try_grant(ask: Ask, mesh: str, node: str, prefixes: Sequence[str] = (), exit_: bool = False) -> bool:
    """Try to grant rights to a node. Returns whether that worked; it does only if this node is an admin."""
    try:
        ask(GRANT({"mesh": mesh, "node": node, "prefixes": list(prefixes), "exit": exit_}))
    except LocalError:
        return False
    return True
