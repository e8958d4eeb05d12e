"""Waits until this host enforces new access rules (ACL), or until the tables of all online members leave guests out."""

from __future__ import annotations

import time

from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS
from smeg.commands.rules import RULES, EnforcingMember
from smeg.edges.system.commands import find_program
from smeg.errors import LocalError, Problem
from smeg.problems.host import ACL_FAILED_CLOSED, ACL_FAILED_OPEN, ACL_OUTDATED
from smeg.util.notation import first_few

LOAD_TIMEOUT_SECONDS = 20.0
"""In a mesh of thousands of members, loading the nftables table takes several seconds."""
STALE_PROBLEM_SECONDS = 2.0
"""For this long, a problem in `status` may still be about the previous rules."""
_LOAD_FAILURE_CODES = (ACL_FAILED_OPEN.code, ACL_FAILED_CLOSED.code, ACL_OUTDATED.code)


def await_rules_loaded(ask: Ask, mesh: str, version: int) -> Problem | None:
    """Wait until this host enforces `version` or later. Returns None, or why it does not. Raises `LocalError`."""
    start = time.monotonic()
    for _ in poll_for(LOAD_TIMEOUT_SECONDS):
        rules = ask(RULES({"mesh": mesh}))
        status = ask(STATUS({"mesh": mesh}))
        if (rules["highest"] or rules["version"]) < version:  # The highest signed version may not be in force.
            continue

        state = next((row["state"] for row in rules["members"] if row["node"] == status["node"]), None)
        failures = (row for row in status["problems"] if row["code"] in _LOAD_FAILURE_CODES)
        problem = next((Problem(row["code"], row["message"], row["hint"]) for row in failures), None)
        if problem is None and (state == "enforced" or rules["text"] is None):  # No text: the mesh has no rules.
            return None
        if problem is not None and time.monotonic() - start > STALE_PROBLEM_SECONDS:
            return problem
    message = f"this host has not loaded the rules after {LOAD_TIMEOUT_SECONDS:g} s"
    return Problem("rules-not-loaded", message, "see `smeg-cli rules status`")


def await_missing_nftables(ask: Ask, mesh: str) -> Problem | None:
    """After a join: the problem of a host that lacks nftables, if its mesh needs it. Raises `LocalError`."""
    return None if find_program("nft") else await_rules_loaded(ask, mesh, version=0)


def await_guests_left_out(ask: Ask, mesh: str) -> list[Problem]:
    """Wait until no online member admits the mesh's whole prefix, which has a new guest's address too. Returns a
    warning if offline ones may. Raises `LocalError`."""
    waiting: list[EnforcingMember] = []
    for _ in poll_for(LOAD_TIMEOUT_SECONDS):
        members = ask(RULES({"mesh": mesh}))["members"]
        # A member without nftables never has a table. It gives up its tunnels once the mesh has a guest.
        filtering = (row for row in members if row["has_tunnels"] and not row["needs_nftables"])
        admitting = [row for row in filtering if row["problem"] or not row["lists_addresses"]]
        waiting = [row for row in admitting if row["alive"] or row["state"] == "not yet"]
        if not waiting:
            return [_offline_warning(admitting)] if admitting else []
    reasons = "; ".join(f"{row['name']}: {row['problem'] or 'no confirmation'}" for row in waiting)
    message = f"not all online members leave guests out after {LOAD_TIMEOUT_SECONDS:g} s: {reasons}"
    raise LocalError("rules-not-enforced", message, "see `smeg-cli rules status`, and run this command again")


def _offline_warning(members: list[EnforcingMember]) -> Problem:
    names = first_few(row["name"] for row in members)
    message = f"these members are offline, and have not confirmed that they limit guests: {names}"
    return Problem("rules-not-everywhere", message, "see `smeg-cli rules status`")
