"""Registers the handlers of the commands that act on one mesh. `command_queue.py` looks them up and calls them.

A handler gets the validated arguments. It returns a `Change`, which includes the response, or raises `LocalError`.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from actors.mesh.changes import Change
from actors.mesh.context import MeshContext
from smeg.commands.declaration import Command, Fields

type Handler[Owner, A: Fields, R: Fields] = Callable[[Owner, A], Change[R]]
FUNCTIONS: dict[Command[Any, Any], Handler[MeshContext, Any, Any]] = {}
METHODS: dict[Command[Any, Any], Handler[Any, Any, Any]] = {}


def handles[A: Fields, R: Fields](
    command: Command[A, R],
) -> Callable[[Handler[MeshContext, A, R]], Handler[MeshContext, A, R]]:
    """Register a function whose first argument is the `MeshContext`."""

    def register(function: Handler[MeshContext, A, R]) -> Handler[MeshContext, A, R]:
        FUNCTIONS[command] = function
        return function

    return register


def method_handles[A: Fields, R: Fields, Owner](
    command: Command[A, R],
) -> Callable[[Handler[Owner, A, R]], Handler[Owner, A, R]]:
    """Register a method. Its object has to be passed to `handler_for`, usually by `Behaviours.with_commands`."""

    def register(method: Handler[Owner, A, R]) -> Handler[Owner, A, R]:
        METHODS[command] = method
        return method

    return register


def handler_for[A: Fields, R: Fields](
    command: Command[A, R], context: MeshContext, objects: Iterable[object]
) -> Callable[[A], Change[R]]:
    """The command's handler, bound to the context or to its object. Raises `LookupError` if the command has no handler,
    or unless exactly one of the `objects` has the method."""
    if command in FUNCTIONS:
        return partial(FUNCTIONS[command], context)
    method = METHODS[command]
    owners = [each for each in objects if method in vars(type(each)).values()]
    if len(owners) != 1:
        raise LookupError(f"{len(owners)} objects in Behaviours.with_commands have the method for {command.name}")
    return partial(method, owners[0])
