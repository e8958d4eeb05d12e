"""Waits until this host enforces new access rules (ACL), or until the tables of all online members leave guests out."""

import time

from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.rules import GUEST_FILTERS, RULES_LOADED
from smeg.edges.system.commands import find_program
from smeg.errors import LocalError, Problem

LOAD_TIMEOUT_SECONDS = 20.0
"""In a mesh of thousands of members, loading the nftables table takes several seconds."""
STALE_PROBLEM_SECONDS = 2.0
"""For this long, a problem may still be about the previous rules."""


def await_rules_loaded(ask: Ask, mesh: str, version: int) -> Problem | None:
    """Wait until this host enforces `version` or later. Returns None, or why it does not. Raises `LocalError`."""
    start = time.monotonic()
    for _ in poll_for(LOAD_TIMEOUT_SECONDS):
        rules = ask(RULES_LOADED({"mesh": mesh}))
        if rules["highest"] < version:  # The highest signed version may not be in force.
            continue
        if rules["loaded"]:
            return None
        problem = rules["problem"]
        if problem is not None and time.monotonic() - start > STALE_PROBLEM_SECONDS:
            return Problem(problem["code"], problem["message"], problem["hint"])
    message = f"this host has not loaded the rules after {LOAD_TIMEOUT_SECONDS:g} s"
    return Problem("rules-not-loaded", message, "see `smeg-cli rules status`")


def await_missing_nftables(ask: Ask, mesh: str) -> Problem | None:
    """After a join: the problem of a host that lacks nftables, if its mesh needs it. Raises `LocalError`."""
    return None if find_program("nft") else await_rules_loaded(ask, mesh, version=0)


def await_guests_left_out(ask: Ask, mesh: str) -> list[Problem]:
    """Wait until no online member admits the mesh's whole prefix, which has a new guest's address too. Returns a
    warning if offline ones may. Raises `LocalError`."""
    for _ in poll_for(LOAD_TIMEOUT_SECONDS):
        filters = ask(GUEST_FILTERS({"mesh": mesh}))
        if not filters["waiting"]:
            return [_offline_warning(filters["offline"])] if filters["offline"] else []
    reasons = "; ".join(f"{row['name']}: {row['problem'] or 'no confirmation'}" for row in filters["first"])
    if unlisted := filters["waiting"] - len(filters["first"]):
        reasons += f"; and {unlisted} more"
    message = f"not all online members leave guests out after {LOAD_TIMEOUT_SECONDS:g} s: {reasons}"
    raise LocalError("rules-not-enforced", message, "see `smeg-cli rules status`, and run this command again")


def _offline_warning(names: str) -> Problem:
    message = f"these members are offline, and have not confirmed that they limit guests: {names}"
    return Problem("rules-not-everywhere", message, "see `smeg-cli rules status`")
