"""Lets a function take a keyword argument by the name that it had in a release."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
R = TypeVar("R")


def with_former_keyword(former: str, present: str) -> Callable[[Callable[P, R]], Callable[P, R]]:
    def decorate(function: Callable[P, R]) -> Callable[P, R]:
        @wraps(function)
        def by_either_name(*values: Any, **named: Any) -> R:
            renamed = {present: named.pop(former)} if former in named else {}
            return function(*values, **named, **renamed)

        return by_either_name

    return decorate
