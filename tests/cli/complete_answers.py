"""Gives prepared answers all the fields that a daemon always sends, so that a test states only those that matter."""

from collections.abc import Mapping
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin, is_typeddict

from smeg.commands.catalogue import find
from smeg.commands.checking import fields_of
from tests.helpers.canned_daemon import Answer, Answers

_ABSENT = object()


class CompleteAnswers(dict[str, Answers]):
    """Takes the place of `CannedDaemon.answers`."""

    def get(self, name: str, default: Any = None) -> Answers:
        prepared = super().get(name, default)

        def answer(arguments: Mapping[str, Any]) -> Answer:
            given = prepared(arguments) if callable(prepared) else prepared
            return completed(find(name, arguments).answer, given) if isinstance(given, Mapping) else given

        return answer


def completed(hint: Any, value: Any = _ABSENT) -> Any:
    """`value` with an empty value for each required field that it lacks, at any depth."""
    origin, inner = get_origin(hint), get_args(hint)
    if origin in (Union, UnionType) and NoneType in inner and value is _ABSENT:
        return None
    if origin in (Annotated, Union, UnionType):
        return completed(inner[0], value)
    if is_typeddict(hint) and (value is _ABSENT or isinstance(value, Mapping)):
        fields = dict(value) if isinstance(value, Mapping) else {}
        for name, field in fields_of(hint).items():
            is_always_sent = field.is_required and name in hint.__required_keys__
            if is_always_sent or name in fields:
                fields[name] = completed(field.type, fields.get(name, _ABSENT))
        return fields
    if value is _ABSENT:
        return inner[0] if origin is Literal else (origin or hint)()
    if origin is list and isinstance(value, list):
        return [completed(inner[0], each) for each in value]
    return value
