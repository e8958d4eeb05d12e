"""Messages between the daemon and its users: commands, names and metrics."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from smeg.errors import Problem


@dataclass(frozen=True, slots=True)
class Request:
    """A command from the control socket. The actor that carries it out checks `arguments`."""

    ticket: int
    """A number that the `Reply` repeats."""
    command: str
    arguments: Mapping[str, Any] = field(repr=False)
    """These may contain a token, so they are never logged."""


@dataclass(frozen=True, slots=True)
class Reply:
    """The answer to a `Request`: a result, or a problem."""

    ticket: int
    result: Mapping[str, Any] | None = field(default=None, repr=False)
    problem: Problem | None = None


@dataclass(frozen=True, slots=True)
class NamesServed:
    """The state of the DNS server: where it answers, how many questions it got, and the problems with it."""

    version: int
    endpoints: tuple[str, ...]
    asked: int
    dropped: int
    problems: tuple[Problem, ...]
    zones: tuple[str, ...] = ()
    """The zones for which resolvers have to ask this server."""


@dataclass(frozen=True, slots=True)
class MetricsServed:
    """The address of the metrics page, or the problem with it."""

    version: int
    endpoint: str
    problem: Problem | None = None


@dataclass(frozen=True, slots=True)
class MetricsAsked:
    """Somebody has asked for the metrics page."""


@dataclass(frozen=True, slots=True)
class MetricsPage:
    text: str = field(repr=False)
