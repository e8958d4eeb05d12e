"""Waits until this host has loaded the rules that a command has signed."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any

from smeg.cli.polling import poll_for
from smeg.cli.program import Ask
from smeg.cli.tables import rows_of
from smeg.errors import Problem

PATIENCE = 20.0
"""In seconds. In a mesh of thousands, a member reports its table only after some seconds."""
RECOVERY = 2.0
"""Seconds for which the report of a failure may still be about earlier rules."""
_CODES = ("rules-open", "rules-closed", "rules-outdated")
_NOT_YET = Problem(
    "rules-not-loaded", f"this host has not loaded the rules after {PATIENCE:g} s", "see `smeg-cli rules status`"
)


def problem_here(ask: Ask, mesh: str, version: int) -> Problem | None:
    """None as soon as this host enforces a version of the rules, or a later one. Raises `LocalError`."""
    began = time.monotonic()
    for _ in poll_for(PATIENCE):
        rules, status = ask("rules", {"mesh": mesh}), ask("status", {"mesh": mesh})
        if (rules.get("highest") or rules["version"]) < version:
            continue
        state = next((row["state"] for row in rows_of(rules, "members") if row["node"] == status["node"]), None)
        problem = _problem_in(status)
        if problem is None and (state == "enforced" or rules["text"] is None):
            return None
        if problem is not None and time.monotonic() - began > RECOVERY:
            return problem
    return _NOT_YET


def _problem_in(status: Mapping[str, Any]) -> Problem | None:
    rows = (row for row in rows_of(status, "problems") if row["code"] in _CODES)
    return next((Problem(row["code"], row["message"], row["hint"]) for row in rows), None)
