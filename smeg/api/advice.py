"""Adds what the web UI needs to advise its user: where a problem is remedied, and why a change is not yet in force.

It never changes a message or a hint, which are those of the command line.
"""

from collections.abc import Mapping
from typing import Any

from smeg.client.undelivered import undelivered_problem
from smeg.commands.values import Action, problem_row

_CODES_BY_TAB = {
    ("machines", "Machines"): ("ipv4-full", "token-overdrawn"),
    ("networks", "Routes"): (
        "exit-daemon-down", "exit-forbidden", "exit-gone", "exit-impaired", "exit-loop", "exit-paused", "no-provider",
        "range-changed", "range-taken",
    ),
    ("names", "DNS"): ("name-given", "names-conflict", "too-many-names"),
    ("rules", "Rules"): ("rules-not-enforced", "rules-not-everywhere", "rules-on-trial"),
    ("settings", "Settings"): ("ipv4-unused", "notify-failed", "notify-unmatched"),
}  # fmt: skip
"""A code is listed only if that tab can do the job of its hint's command, whatever the cause."""
ACTIONS = {
    code: Action(label=f"Open {title}", tab=tab) for (tab, title), codes in _CODES_BY_TAB.items() for code in codes
}


def with_action(problem: Mapping[str, Any]) -> Mapping[str, Any]:
    action = ACTIONS.get(problem["code"])
    return {**problem, "action": action} if action else problem


def with_advice(answer: object) -> object:
    """The answer of any operation, with the `action` of each problem and note, and with `undelivered`."""
    if not isinstance(answer, dict):
        return answer
    advised = dict(answer)
    for key in ("problems", "notes"):
        if isinstance(rows := answer.get(key), list):
            advised[key] = [with_action(row) if isinstance(row, dict) and "code" in row else row for row in rows]
    if answer.get("delivered") is False:
        advised["undelivered"] = problem_row(undelivered_problem())
    return advised
