"""Puts the causes first in `status`, and leaves out the problems and notes that only follow from them."""

from __future__ import annotations

from smeg.errors import Problem
from smeg.host.diversions import EXIT_DIVERTED, MAIN_RULE_MISSING

_SILENCE = frozenset({"no-peer", "unreachable", "not-reached", "alone", "udp-blocked", "exit-gone"})
_CONSEQUENCES = {MAIN_RULE_MISSING: _SILENCE, EXIT_DIVERTED: _SILENCE, "no-peer": frozenset[str]()}
"""By the code of a cause, the codes whose hints would mislead while that cause lasts."""


def causes_first(problems: list[Problem], notes: list[Problem]) -> tuple[list[Problem], list[Problem]]:
    following = {code for problem in problems for code in _CONSEQUENCES.get(problem.code, ())}
    in_order = sorted(problems, key=lambda problem: problem.code not in _CONSEQUENCES)
    problems, notes = ([each for each in found if each.code not in following] for found in (in_order, notes))
    return problems, notes
