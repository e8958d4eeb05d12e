"""Provides a decorator that accepts a renamed keyword argument under its old name."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
R = TypeVar("R")


def with_former_keyword(former: str, present: str) -> Callable[[Callable[P, R]], Callable[P, R]]:
    def decorate(function: Callable[P, R]) -> Callable[P, R]:
        @wraps(function)
        def wrapper(*args: Any, **kwargs: Any) -> R:
            renamed = {present: kwargs.pop(former)} if former in kwargs else {}
            return function(*args, **kwargs, **renamed)

        return wrapper

    return decorate
