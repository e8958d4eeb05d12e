"""The steps around the admission of a guest: a check before it, and the addition to her reach after it.

The reach comes last, so a command that fails leaves no wider reach. Nobody waits for it: a late one only denies.
"""

from __future__ import annotations

from smeg.commands.declaration import Ask
from smeg.commands.invitations import CHECK_NEWCOMER, CheckedNewcomer, NewcomerOptions
from smeg.commands.owners import GRANT_REACH
from smeg.commands.rules import RULES
from smeg.errors import LocalError


def check_newcomer(ask: Ask, request: NewcomerOptions) -> CheckedNewcomer:
    """The checks of `invite` and `device add`. This changes nothing. Raises `LocalError`."""
    if not request.get("owner") and "reach" not in request:
        return CheckedNewcomer(subnets=[], uses_exit=False, warnings=[])
    checked = ask(CHECK_NEWCOMER({**request, "meshes": {}}))
    if "reach" in request:
        _check_keeps_tunnels(ask, request["mesh"])
    return checked


def _check_keeps_tunnels(ask: Ask, mesh: str) -> None:
    """A member without nftables gives up its tunnels while the mesh has a guest."""
    online = (row for row in ask(RULES({"mesh": mesh}))["members"] if row["alive"])
    if unable := [row for row in online if row["needs_nftables"] and row["has_tunnels"]]:
        reasons = "; ".join(f"{row['name']}: {row['problem']}" for row in unable)
        message = f"nothing was changed, because a guest would cost these members their tunnels: {reasons}"
        raise LocalError("rules-not-enforced", message, "see `smeg-cli rules status`")


def add_reach(ask: Ask, request: NewcomerOptions) -> None:
    """Add the request's `reach`, if any, to that of its owner. Raises `LocalError`."""
    owner = request.get("owner")
    if owner and "reach" in request:
        ask(GRANT_REACH({"mesh": request["mesh"], "owner": owner, "reach": request["reach"]}))
