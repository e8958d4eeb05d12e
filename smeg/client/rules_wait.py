"""Waits until this host, or every online member, enforces the access rules (ACL) that a command has just signed."""

from __future__ import annotations

import time

from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS
from smeg.commands.rules import RULES, EnforcingMember
from smeg.edges.system.commands import find_program
from smeg.errors import LocalError, Problem
from smeg.problems.host import ACL_FAILED_CLOSED, ACL_FAILED_OPEN, ACL_OUTDATED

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


def await_rules_enforced(ask: Ask, mesh: str, version: int) -> list[EnforcingMember]:
    """Wait until all online members enforce `version`. Returns the offline ones that do not. Raises `LocalError`."""
    hint = "see `smeg-cli rules status`, and run this command again"
    waiting: list[EnforcingMember] = []
    for _ in poll_for(LOAD_TIMEOUT_SECONDS):
        rules = ask(RULES({"mesh": mesh}))
        if rules["highest"] < version:  # The answer is from before the signature.
            continue
        if rules["version"] != version or rules["lost"]:
            raise LocalError("rules-changed", "the rules were changed again meanwhile", hint)

        others = [row for row in rules["members"] if row["state"] != "enforced"]
        waiting = [row for row in others if row["alive"] or row["state"] == "not yet"]
        if not waiting:
            return others
    reasons = "".join(f"; {row['name']}: {row['problem'] or 'no confirmation'}" for row in waiting)
    message = f"not all online members enforce the rules after {LOAD_TIMEOUT_SECONDS:g} s{reasons}"
    raise LocalError("rules-not-enforced", message, hint)
