"""Checks the arguments of a request against the declaration of its command."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, cast, get_args, get_origin, get_type_hints

import msgspec

from smeg.commands.declaration import A, Command
from smeg.commands.values import Value
from smeg.errors import LocalError
from smeg.notation import duration_text


class Field(NamedTuple):
    type: Any
    is_required: bool


@cache
def fields_of(typed: type) -> Mapping[str, Field]:
    """The fields of a `TypedDict`."""
    hints = get_type_hints(typed, include_extras=True)
    return {
        name: Field(get_args(hint)[0], False) if get_origin(hint) is NotRequired else Field(hint, True)
        for name, hint in hints.items()
    }


def value_of(hint: Any) -> Value:
    """The `Value` of a type, which may also allow None."""
    annotated = (each for each in (hint, *get_args(hint)) if get_origin(each) is Annotated)
    return next((get_args(each)[1] for each in annotated if get_origin(hint) is not list), Value())


def choices_of(hint: Any) -> list[str]:
    """The words that a type, or a list of it, is limited to."""
    if get_origin(hint) is Literal:
        return [each for each in get_args(hint) if isinstance(each, str)]
    return [word for inner in get_args(hint) for word in choices_of(inner)]


def range_error(value: Value, number: float) -> str:
    """Why a number is outside its limits, to follow the number in a message. Empty if it is within them."""
    shown = duration_text if value.notation == "duration" else str
    if value.low is not None and number < value.low:
        return f"is less than {shown(value.low)}"
    if value.high is not None and number > value.high:
        return f"is more than {shown(value.high)}"
    return ""


def validate_arguments(command: Command[A, Any], arguments: Mapping[str, object]) -> A:
    """The arguments that the command knows. A null counts as left out. Raises `LocalError` (`bad-argument`)."""
    found: dict[str, object] = {}
    for name, field in fields_of(command.arguments).items():
        given = arguments.get(name)
        if given is None:
            if field.is_required:
                raise _bad(f"{command.name} needs the argument {name}")
            continue
        if isinstance(given, float) and given.is_integer():
            # JSON does not distinguish 443.0 from 443.
            given = int(given)
        try:
            found[name] = msgspec.convert(given, field.type)
        except msgspec.ValidationError as error:
            raise _bad(f"{name}: {str(error)[:80]}", choices_of(field.type)) from None
        if isinstance(given, int) and (reason := range_error(value_of(field.type), given)):
            raise _bad(f"{name}: {given} {reason}")
    return cast("A", found)


def _bad(message: str, choices: Sequence[str] = ()) -> LocalError:
    return LocalError(
        "bad-argument", message, f"use one of {', '.join(choices)}" if choices else "see `smeg-cli --help`"
    )
