"""Derives the keys and value types of a script's mappings from the dataclasses of verbs, checks and groups. The parser,
the writer and the JSON schema all use these tables."""

import re
from dataclasses import MISSING, dataclass, fields
from functools import cache
from ipaddress import IPv6Network
from typing import Annotated, Any, Literal, get_args, get_origin, get_type_hints

from scenarios.script.model import REST, Begins, GroupSize
from scenarios.script.values import KINDS, Count, Seconds, ValueType, count, one_of, share
from smeg.util.replacing import replace
from smeg.util.text_decoding import encoding_problem

TOP_LEVEL_KEYS = ("name", "about", "nodes", "hosts", "meshes", "bridges", "settings", "timeline", "expect", "lasts")
EVENT_KEYS = ("at", "after", "wait", "as")
EVENTUALLY_KEYS = ("within", "after")


@dataclass(frozen=True, slots=True)
class FieldSpec:
    """One key of a mapping. `type` is the field's Python type, `kind` parses it, and `meaning` describes it."""

    field: str
    type: object
    kind: ValueType
    meaning: str
    default: object

    @property
    def key(self) -> str:
        return self.field.replace("_", "-")

    @property
    def required(self) -> bool:
        return self.default is MISSING


@cache
def specs(cls: type) -> tuple[FieldSpec, ...]:
    """The keys of a verb, a check or a group: the fields of its class that are `Annotated` with a description."""
    hints = get_type_hints(cls, include_extras=True)
    found = []
    for item in fields(cls):
        if get_origin(hints[item.name]) is Annotated:
            hint, meaning = get_args(hints[item.name])
            kind = one_of(*get_args(hint)) if get_origin(hint) is Literal else _KINDS[hint]
            found.append(FieldSpec(item.name, hint, kind, meaning, item.default))
    return tuple(found)


def fields_of(item: object) -> list[tuple[FieldSpec, Any]]:
    """The keys of a verb, a check or a group, with their values."""
    kind: type = type(item)
    return [(spec, getattr(item, spec.field)) for spec in specs(kind)]


def _parse_group_size(text: str) -> object:
    """Parse the size of a group: a number, a percentage, or `rest`."""
    if text == REST:
        return text
    return share(text) if text.endswith("%") else count(text)


_BEGINS = one_of(*(state.value for state in Begins))
_KINDS: dict[object, ValueType] = {
    **KINDS,
    Begins: replace(_BEGINS, read=lambda text: Begins(_BEGINS.read(text))),
    tuple[IPv6Network, ...]: replace(KINDS[IPv6Network], many=True),
    GroupSize: ValueType("a whole number, a percentage of all hosts, or rest", _parse_group_size),
}
_UNPRINTABLE = re.compile(r"[\x00-\x08\x0b-\x1f\x7f\ud800-\udfff]")
"""Control characters and surrogates. YAML can contain them as escape sequences."""
TEXT = ValueType("text of at most 2000 characters", lambda text: _parse_text(text, 2000), prose=True)
DURATION = KINDS[Seconds]
SIZE = KINDS[Count]


def _parse_text(text: str, max_length: int) -> str:
    if len(text) > max_length:
        raise ValueError(f"has {len(text)} characters")
    if problem := encoding_problem(text):
        raise ValueError(problem)
    control = _UNPRINTABLE.search(text)
    if control is not None:
        raise ValueError(f"holds U+{ord(control[0]):04X}, which nobody can read")
    return text
