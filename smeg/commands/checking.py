"""Validates the arguments of a request against the request type of its command.

Types are checked at every depth, but `Constraints` only where the argument itself is a number. The command's handler
must validate lengths, formats and nested numbers, such as the port in the argument `service` of `set-service`.
"""

from collections.abc import Mapping
from functools import cache
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, get_args, get_origin, get_type_hints

import msgspec

from smeg.commands.declaration import Command, Fields
from smeg.commands.values import Constraints
from smeg.errors import LocalError
from smeg.util.notation import duration_text

_MAX_REASON_CHARACTERS = 80
_SEE_HELP = "see `smeg-cli --help`"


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


def _choices_of(hint: Any) -> list[str]:
    """The strings that a `Literal` type allows, also inside a list or a union."""
    if get_origin(hint) is Literal:
        return [each for each in get_args(hint) if isinstance(each, str)]
    return [word for inner in get_args(hint) for word in _choices_of(inner)]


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
    fields = fields_of(command.arguments)
    given = {name: _normalise(value) for name, value in arguments.items() if value is not None}
    try:
        valid = msgspec.convert(given, command.arguments)
    except msgspec.ValidationError as error:
        choices = {name: _choices_of(field.type) for name, field in fields.items() if name in given}
        hint = "; ".join(f"{name} takes {', '.join(words)}" for name, words in choices.items() if words)
        raise LocalError("bad-argument", f"{command.name}: {_shorten(str(error))}", hint or _SEE_HELP) from None

    for name, value in valid.items():
        if isinstance(value, int | float):
            reason = range_error(constraints_of(fields[name].type), value)
            if reason:
                raise LocalError("bad-argument", f"{name}: {given[name]} {reason}", _SEE_HELP)
    return valid


def _normalise(value: object) -> object:
    """JSON does not distinguish 443.0 from 443."""
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _shorten(reason: str) -> str:
    """Cut the middle, where msgspec quotes the value. The end names the argument."""
    half = _MAX_REASON_CHARACTERS // 2
    return reason if len(reason) <= _MAX_REASON_CHARACTERS else f"{reason[:half]}…{reason[-half:]}"
