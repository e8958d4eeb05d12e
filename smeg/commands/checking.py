"""Validates the arguments of a request against the request type of its command.

Types are checked at every depth, but `Constraints` only where the argument itself is a number. The command's handler
must validate lengths, formats and nested numbers, such as the port in the argument `service` of `set-service`.
"""

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, cast, get_args, get_origin, get_type_hints

import msgspec

from smeg.commands.declaration import Command, Fields
from smeg.commands.values import Constraints
from smeg.errors import LocalError
from smeg.util.notation import duration_text


class Field(NamedTuple):
    type: Any
    is_required: bool


@cache
def fields_of(typed_dict: type) -> Mapping[str, Field]:
    """The fields of a `TypedDict`, with `NotRequired` unwrapped."""
    fields: dict[str, Field] = {}
    for name, hint in get_type_hints(typed_dict, include_extras=True).items():
        if get_origin(hint) is NotRequired:
            fields[name] = Field(get_args(hint)[0], is_required=False)
        else:
            fields[name] = Field(hint, is_required=True)
    return fields


def constraints_of(hint: Any) -> Constraints:
    """The `Constraints` of a type or of an optional type, by default none. Those of a list's items do not count."""
    if get_origin(hint) is list:
        return Constraints()
    for candidate in (hint, *get_args(hint)):
        if get_origin(candidate) is Annotated:
            constraints: Constraints = get_args(candidate)[1]
            return constraints
    return Constraints()


def choices_of(hint: Any) -> list[str]:
    """The strings that a `Literal` type allows, also inside a list or a union."""
    if get_origin(hint) is Literal:
        return [each for each in get_args(hint) if isinstance(each, str)]
    return [word for inner in get_args(hint) for word in choices_of(inner)]


def range_error(limits: Constraints, number: float) -> str:
    """A phrase such as "is less than 1" if `number` is out of range, otherwise an empty string."""
    as_text = duration_text if limits.format == "duration" else str
    if limits.low is not None and number < limits.low:
        return f"is less than {as_text(limits.low)}"
    if limits.high is not None and number > limits.high:
        return f"is more than {as_text(limits.high)}"
    return ""


def validate_arguments[A: Fields](command: Command[A, Any], arguments: Mapping[str, object]) -> A:
    """Check types and top-level ranges, and drop unknown and null arguments. Raises `LocalError` (`bad-argument`)."""
    valid: dict[str, object] = {}
    for name, field in fields_of(command.arguments).items():
        value = arguments.get(name)
        if value is None:
            if field.is_required:
                raise _bad_argument(f"{command.name} needs the argument {name}")
            continue

        if isinstance(value, float) and value.is_integer():
            # JSON does not distinguish 443.0 from 443.
            value = int(value)
        try:
            valid[name] = msgspec.convert(value, field.type)
        except msgspec.ValidationError as error:
            raise _bad_argument(f"{name}: {str(error)[:80]}", choices_of(field.type)) from None

        if isinstance(value, int | float):
            reason = range_error(constraints_of(field.type), value)
            if reason:
                raise _bad_argument(f"{name}: {value} {reason}")
    return cast("A", valid)


def _bad_argument(message: str, choices: Sequence[str] = ()) -> LocalError:
    hint = f"use one of {', '.join(choices)}" if choices else "see `smeg-cli --help`"
    return LocalError("bad-argument", message, hint)
