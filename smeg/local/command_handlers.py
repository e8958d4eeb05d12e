"""Marks the function or the method that carries out a command in a mesh. `smeg/control_protocol.py` calls it.

Both get the checked arguments, and return a `Change` with the answer, or raise `LocalError`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, TypeVar

from smeg.commands.declaration import A, Command, R
from smeg.local.changes import Change
from smeg.local.context import MeshContext

_Owner = TypeVar("_Owner")
Handler = Callable[[_Owner, A], Change[R]]
FUNCTIONS: dict[Command[Any, Any], Handler[MeshContext, Any, Any]] = {}
METHODS: dict[Command[Any, Any], Handler[Any, Any, Any]] = {}


def handles(command: Command[A, R]) -> Callable[[Handler[MeshContext, A, R]], Handler[MeshContext, A, R]]:
    """Mark a plain function, whose first argument is the `MeshContext`."""

    def register(function: Handler[MeshContext, A, R]) -> Handler[MeshContext, A, R]:
        FUNCTIONS[command] = function
        return function

    return register


def method_handles(command: Command[A, R]) -> Callable[[Handler[_Owner, A, R]], Handler[_Owner, A, R]]:
    """Mark a method. Its object has to be listed in `Behaviours.with_commands`."""

    def register(method: Handler[_Owner, A, R]) -> Handler[_Owner, A, R]:
        METHODS[command] = method
        return method

    return register


def handler_for(command: Command[A, R], context: MeshContext, objects: Iterable[object]) -> Callable[[A], Change[R]]:
    """The marked function with the context, or the marked method with its object. Raises `LookupError` if nothing is
    marked for the command, or unless exactly one of the `objects` has the method."""
    if command in FUNCTIONS:
        return partial(FUNCTIONS[command], context)
    method = METHODS[command]
    owners = [each for each in objects if method in vars(type(each)).values()]
    if len(owners) != 1:
        raise LookupError(f"{len(owners)} objects in Behaviours.with_commands have the method for {command.name}")
    return partial(method, owners[0])
