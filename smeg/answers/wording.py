"""Joins names for messages."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

MAX_NAMED = 3


def first_few(names: Iterable[str]) -> str:
    """`a, b, c and 2 more`, in alphabetical order."""
    ordered = sorted(names)
    omitted = len(ordered) - MAX_NAMED
    return ", ".join(ordered[:MAX_NAMED]) + (f" and {omitted} more" if omitted > 0 else "")


def with_and(names: Sequence[str]) -> str:
    """`a, b and c`."""
    return " and ".join([", ".join(names[:-1]), names[-1]] if len(names) > 1 else names)
