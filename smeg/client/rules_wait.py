"""Waits until this host and the online members enforce new access rules (ACL), or leave guests out."""

from smeg.client.polling import poll_with_backoff
from smeg.commands.declaration import Ask
from smeg.commands.rules import (
    GUEST_FILTERS,
    NOT_ENFORCED,
    RULES_LOADED,
    RULES_PROGRESS,
    AppliedRules,
    LaggingMembers,
    RulesProgress,
)
from smeg.commands.values import problem_row
from smeg.edges.system.commands import find_program
from smeg.errors import LocalError, Problem
from smeg.problems.daemon import DOCUMENTS_LOST

LOAD_TIMEOUT_SECONDS = 20.0
"""In a mesh of thousands of members, loading the nftables table takes several seconds."""
STALE_PROBLEM_SECONDS = 2.0
"""For this long, a problem may still be about the previous rules."""
SHARE_OF_TRIAL = 0.1
"""The part of a trial that the wait for members may take. The user needs the rest, to test and confirm the rules."""
_SEE_STATUS = "see `smeg-cli rules status`"


def await_enforcement(ask: Ask, mesh: str, applied: AppliedRules, trial: int | None = None) -> AppliedRules:
    """Wait until this host and the online members enforce a change, which may be on `trial` for so many seconds.
    Returns `applied`, with the `problem` or the `warning` that names those that do not. Raises `LocalError`."""
    problem = _await_own_table(ask, mesh, applied["version"])
    if problem and problem.code == DOCUMENTS_LOST.code:
        message = f"this node has lost documents, and denies all connections; `smeg-cli accept-loss {mesh}` ends that"
        return {**applied, "warning": problem_row(Problem(NOT_ENFORCED, message, "see `smeg-cli status`"))}
    if problem:
        return {**applied, "problem": problem_row(problem)}
    if applied.get("delivered") is False:
        return applied  # No member has the change.

    progress = ask(RULES_PROGRESS({"mesh": mesh}))
    timeout = LOAD_TIMEOUT_SECONDS + progress["report_delay"]
    seconds = min(timeout, SHARE_OF_TRIAL * trial) if trial else timeout
    if progress["waiting"]:
        progress = _await_members(ask, mesh, seconds)

    if progress["failed"] or (progress["waiting"] and seconds == timeout):
        message = f"not all online members enforce the change: {_reasons(progress)}"
        return {**applied, "problem": problem_row(Problem(NOT_ENFORCED, message, _SEE_STATUS))}
    if progress["waiting"]:
        message = f"the trial has begun, but not all online members enforce it yet: {_reasons(progress)}"
        return {**applied, "warning": problem_row(Problem(NOT_ENFORCED, message, _SEE_STATUS))}
    if progress["offline"]:
        message = f"these members are offline, and get the change when they are back: {progress['offline']}"
        return {**applied, "warning": problem_row(Problem("rules-not-everywhere", message, _SEE_STATUS))}
    return applied


def _await_own_table(ask: Ask, mesh: str, version: int) -> Problem | None:
    """Wait until this host enforces `version` or later. Returns None, or why it does not."""
    for elapsed in poll_with_backoff(LOAD_TIMEOUT_SECONDS):
        try:
            rules = ask(RULES_LOADED({"mesh": mesh}))
        except LocalError as error:
            if error.problem.code != DOCUMENTS_LOST.code:
                raise
            if elapsed >= STALE_PROBLEM_SECONDS:
                return error.problem
            continue  # The new rules may replace all that was lost.
        if rules["highest"] < version:  # The highest signed version may not be in force.
            continue
        if rules["loaded"]:
            return None
        problem = rules["problem"]
        if problem is not None and elapsed > STALE_PROBLEM_SECONDS:
            return Problem(problem["code"], problem["message"], problem["hint"])
    message = f"this host has not loaded the rules after {LOAD_TIMEOUT_SECONDS:g} s"
    return Problem("rules-not-loaded", message, _SEE_STATUS)


def _await_members(ask: Ask, mesh: str, seconds: float) -> RulesProgress:
    """Wait until each online member has confirmed the newest rules, or has failed to load them."""
    for elapsed in poll_with_backoff(seconds):
        progress = ask(RULES_PROGRESS({"mesh": mesh}))
        are_problems_current = elapsed > STALE_PROBLEM_SECONDS + progress["report_delay"]
        if not progress["waiting"] or (are_problems_current and progress["failed"] == progress["waiting"]):
            break
    return progress


def _reasons(lagging: LaggingMembers) -> str:
    reasons = "; ".join(f"{row['name']}: {row['problem'] or 'no confirmation'}" for row in lagging["first"])
    unlisted = lagging["waiting"] - len(lagging["first"])
    return f"{reasons}; and {unlisted} more" if unlisted else reasons


def await_missing_nftables(ask: Ask, mesh: str) -> Problem | None:
    """After a join: the problem of a host that lacks nftables, if its mesh needs it. Raises `LocalError`."""
    return None if find_program("nft") else _await_own_table(ask, mesh, version=0)


def await_guests_left_out(ask: Ask, mesh: str) -> list[Problem]:
    """Wait until no online member admits the mesh's whole prefix, which has a new guest's address too. Returns a
    warning if offline ones may. Raises `LocalError`."""
    for _ in poll_with_backoff(LOAD_TIMEOUT_SECONDS):
        filters = ask(GUEST_FILTERS({"mesh": mesh}))
        if not filters["waiting"]:
            return [_offline_warning(filters["offline"])] if filters["offline"] else []
    message = f"not all online members leave guests out after {LOAD_TIMEOUT_SECONDS:g} s: {_reasons(filters)}"
    raise LocalError(NOT_ENFORCED, message, f"{_SEE_STATUS}, and run this command again")


def _offline_warning(names: str) -> Problem:
    message = f"these members are offline, and have not confirmed that they limit guests: {names}"
    return Problem("rules-not-everywhere", message, _SEE_STATUS)
