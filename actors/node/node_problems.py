"""Keeps the Node actor's problems for `status`, such as a failed reload or an eviction, until they expire."""

from collections.abc import Mapping
from math import inf

from smeg.errors import Problem
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

MAX_PROBLEMS = 20


class NodeProblems:
    def __init__(self) -> None:
        self._expiry: dict[tuple[Problem, str], float] = {}
        """Expiry times, by the problem and the id of the mesh whose ended membership it explains (or "")."""

    def all(self, hints: Mapping[str, str]) -> list[Problem]:
        """`hints` replace those of ended memberships, by mesh id."""
        return [replace(each, hint=hints[mesh]) if mesh in hints else each for each, mesh in self._expiry]

    def add(self, problem: Problem, until: float = inf, ended_mesh: str = "") -> None:
        """If there are too many problems, the one that would expire first is removed."""
        self._expiry.pop((problem, ended_mesh), None)
        self._expiry[problem, ended_mesh] = until
        if len(self._expiry) > MAX_PROBLEMS:
            del self._expiry[min(self._expiry, key=lambda key: self._expiry[key])]

    def why_ended(self, mesh: str) -> Problem | None:
        return next((problem for problem, ended_mesh in self._expiry if ended_mesh == mesh), None)

    def clear(self, code: str) -> None:
        self._expiry = {(each, mesh): until for (each, mesh), until in self._expiry.items() if each.code != code}

    def clear_ended_meshes(self) -> None:
        self._expiry = {(each, mesh): until for (each, mesh), until in self._expiry.items() if not mesh}

    def clear_ended_mesh(self, ended: str) -> None:
        self._expiry = {(each, mesh): until for (each, mesh), until in self._expiry.items() if mesh != ended}

    def act(self, schedule: Schedule) -> None:
        self._expiry = {key: until for key, until in self._expiry.items() if not schedule.is_due(until)}
