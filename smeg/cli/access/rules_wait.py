"""Waits until this host has loaded the rules that a command has signed."""

from __future__ import annotations

import time

from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS, Status
from smeg.commands.rules import RULES
from smeg.errors import Problem
from smeg.steps.polling import poll_for

LOAD_TIMEOUT_SECONDS = 20.0
"""In seconds. In a mesh of thousands, a member reports its table only after some seconds."""
STALE_PROBLEM_SECONDS = 2.0
"""Seconds for which the report of a failure may still be about earlier rules."""
_CODES = ("rules-open", "rules-closed", "rules-outdated")
_NOT_YET = Problem(
    "rules-not-loaded",
    f"this host has not loaded the rules after {LOAD_TIMEOUT_SECONDS:g} s",
    "see `smeg-cli rules status`",
)


def await_rules_loaded(ask: Ask, mesh: str, version: int) -> Problem | None:
    """None as soon as this host enforces a version of the rules, or a later one. Raises `LocalError`."""
    began = time.monotonic()
    for _ in poll_for(LOAD_TIMEOUT_SECONDS):
        rules, status = ask(RULES({"mesh": mesh})), ask(STATUS({"mesh": mesh}))
        if (rules.get("highest") or rules["version"]) < version:
            continue
        state = next((row["state"] for row in rules.get("members", []) if row["node"] == status["node"]), None)
        problem = _problem_in(status)
        if problem is None and (state == "enforced" or rules["text"] is None):
            return None
        if problem is not None and time.monotonic() - began > STALE_PROBLEM_SECONDS:
            return problem
    return _NOT_YET


def _problem_in(status: Status) -> Problem | None:
    rows = (row for row in status.get("problems", []) if row["code"] in _CODES)
    return next((Problem(row["code"], row["message"], row["hint"]) for row in rows), None)
