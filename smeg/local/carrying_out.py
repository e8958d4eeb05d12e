"""Marks the function that carries out a command in a mesh. `requests.py` calls it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from smeg.commands.declaration import A, Command, R
from smeg.local.saving import Change

_Owner = TypeVar("_Owner")
Function = Callable[[_Owner, A], Change[R]]
FUNCTIONS: dict[Command[Any, Any], Function[Any, Any, Any]] = {}


def carries_out(command: Command[A, R]) -> Callable[[Function[_Owner, A, R]], Function[_Owner, A, R]]:
    """For a function of the `MeshContext`, or a method of an attribute of `Behaviours`. It gets the checked arguments,
    and returns a `Change` with the answer, or raises `LocalError`."""

    def register(function: Function[_Owner, A, R]) -> Function[_Owner, A, R]:
        FUNCTIONS[command] = function
        return function

    return register
