"""The arguments of a command, as they come from `smeg-cli` or the API."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from smeg.errors import LocalError

Arguments = Mapping[str, Any]


def integer_argument(arguments: Arguments, name: str, *, default: int, low: int = 0, high: int, command: str) -> int:
    """An argument that has to be a whole number from `low` to `high`. Raises `LocalError`, whose hint names the help of
    `command`."""
    value = arguments.get(name, default)
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if type(value) is not int or not low <= value <= high:
        message = f"{name} is {value!r}, not a whole number from {low} to {high}"
        raise LocalError("bad-argument", message, f"see `smeg-cli {command} --help`")
    return value
