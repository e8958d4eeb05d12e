"""Defines the click parameter types that `smeg-cli` and `smeg-api` share."""

from collections.abc import Callable
from typing import Any

import click

from smeg.util import notation


class BoundedInt(click.types.IntParamType):
    """An integer from `lowest` to `highest`. click's own range type is hard to read in a help text."""

    name = "whole number"

    def __init__(self, lowest: int, highest: int | None = None) -> None:
        self._lowest = lowest
        self._highest = highest

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return "N"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        number = int(super().convert(value, param, ctx))
        if self._highest is not None and not self._lowest <= number <= self._highest:
            self.fail(f"{number} is not between {self._lowest} and {self._highest}", param, ctx)
        if number < self._lowest:
            self.fail(f"{number} is less than {self._lowest}", param, ctx)
        return number


def seconds(text: str) -> float:
    """Parse a timeout of 0.01 to 3600 seconds, such as `10`, `10s` or `1m30s`."""
    found = parse_argument(notation.read_seconds, text)
    if not 0.01 <= found <= 3600:
        raise click.BadParameter(f"{text!r} is not between 10ms and 1h")
    return found


def parse_argument[T](read: Callable[[str], T], text: str) -> T:
    try:
        return read(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None
