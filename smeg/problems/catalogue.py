"""Collects all kinds of problems, and ranks current problems for `status` so that root causes come first."""

from collections.abc import Iterable

from smeg.errors import Problem
from smeg.problems import daemon, exits, guests, host, interfaces, members, names, routes, tunnels
from smeg.problems.kind import ProblemKind, Scope, Severity

_SUBJECTS = {
    "The interface": interfaces,
    "The host": host,
    "The daemon": daemon,
    "Membership": members,
    "Guests": guests,
    "Tunnels": tunnels,
    "Routes and shared subnets": routes,
    "Exits": exits,
    "Names": names,
}
"""Each subject relies on those before it, so the problems of an earlier subject are the likelier causes."""
BY_SUBJECT = {
    title: [each for each in vars(module).values() if isinstance(each, ProblemKind)]
    for title, module in _SUBJECTS.items()
}
KINDS = {kind.code: kind for kinds in BY_SUBJECT.values() for kind in kinds}
_RANKS = {code: rank for rank, code in enumerate(KINDS)}
_UNDECLARED = ProblemKind(code="", severity=Severity.PROBLEM, scope=Scope.PRIVATE, meaning="", default_remedy="")
"""The kind of all other codes. An error in the routine work of the daemon can have any code."""


def is_problem(code: str) -> bool:
    """Whether a code makes the node unhealthy by itself."""
    return KINDS.get(code, _UNDECLARED).severity is Severity.PROBLEM


def scope_of(problem: Problem) -> Scope:
    return KINDS.get(problem.code, _UNDECLARED).scope


def is_explained(kind: ProblemKind, found: Iterable[Problem]) -> bool:
    """Whether any problem in `found` is a declared cause of `kind`."""
    return any(kind.code in KINDS.get(problem.code, _UNDECLARED).explains for problem in found)


def problems_and_notes(found: Iterable[Problem]) -> tuple[list[Problem], list[Problem]]:
    """Split `found` into problems and notes, with causes first, and without consequences and duplicates.

    A cause inherits the severity of the consequences that it suppresses. A mere `Severity.EXPLANATION` that inherits
    none is left out. Chains of causes need no search: no indirect consequence is more severe than its own cause.
    """
    in_order = sorted(found, key=lambda problem: _RANKS.get(problem.code, -1))
    kinds = {problem: KINDS.get(problem.code, _UNDECLARED) for problem in in_order}
    present = set(kinds.values())
    explained = {code for kind in present for code in kind.explains}
    problems = []
    notes = []
    for problem, kind in kinds.items():
        if kind.code in explained:
            continue
        severities = {kind.severity, *(each.severity for each in present if each.code in kind.explains)}
        if Severity.PROBLEM in severities:
            problems.append(problem)
        elif Severity.NOTE in severities:
            notes.append(problem)
    return problems, notes
