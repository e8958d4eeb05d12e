"""Makes the JSON schema of scripts for editors from the tables that the reader uses.

python -m tests.scenarios.schema >docs/scenario.schema.json
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from scenarios.script.actions import VERBS
from scenarios.script.expectations import CHECKS
from scenarios.script.model import LARGEST, SETTINGS, SMALLEST, Group, When
from scenarios.script.selectors import Selection
from scenarios.script.tables import (
    ABOUT_EVENT,
    ABOUT_EVENTUALLY,
    DURATION,
    SIZE,
    TOP,
    Spec,
    specs,
)
from scenarios.script.values import LABEL, Kind, Sides

DIALECT = "https://json-schema.org/draft/2020-12/schema"
DURATIONS = {"$ref": "#/$defs/duration"}
NAMES = {"$ref": "#/$defs/name"}


def schema() -> dict[str, Any]:
    """The schema of a whole script."""
    label = _scalar(LABEL)
    lists = {"type": "object", "propertyNames": NAMES, "additionalProperties": _or_list(NAMES)}
    parts: dict[str, Any] = {
        "name": NAMES,
        "about": {"type": ["string", "number", "boolean", "null"], "maxLength": 2000},
        "nodes": _scalar(replace(SIZE, number={"type": "integer", "minimum": SMALLEST, "maximum": LARGEST})),
        "hosts": {
            "type": "object",
            "minProperties": 1,
            "propertyNames": NAMES,
            "additionalProperties": _fields(specs(Group)),
        },
        "meshes": {**lists, "minProperties": 1},
        "bridges": lists,
        "settings": _mapping(dict.fromkeys(SETTINGS, DURATIONS)),
        "timeline": {"type": "array", "items": {"$ref": "#/$defs/event"}},
        "expect": _mapping({when.value: {"type": "array", "items": _item(when)} for when in When}),
        "lasts": DURATIONS,
    }
    described = {key: {**part, "description": TOP[key]} for key, part in parts.items()}
    return {
        "$schema": DIALECT,
        "title": "A scenario of smegmesh",
        **_mapping(described, ["hosts"]),
        "$defs": {
            "name": label,
            "duration": _scalar(DURATION),
            "hosts": {**_or_list({"type": "string"}), "description": "hosts: by name, by what they are, or drawn"},
            "event": _event(),
            "check": {"anyOf": [_words(), _exactly_one(CHECKS, {})]},
        },
    }


def _mapping(properties: Mapping[str, Any], required: Iterable[str] = ()) -> dict[str, Any]:
    made: dict[str, Any] = {"type": "object", "additionalProperties": False, "properties": dict(properties)}
    return {**made, "required": list(required)} if required else made


def _scalar(kind: Kind) -> dict[str, Any]:
    text = {"type": "string", "pattern": f"^(?:{kind.pattern})$"} if kind.pattern else {"type": "string"}
    return text if kind.number is None else {"anyOf": [kind.number, text]}


def _description(of: type[Any]) -> str:
    """The docstring of a verb or a check, on one line."""
    return " ".join((of.__doc__ or "").split())


def _or_list(one: Mapping[str, Any]) -> dict[str, Any]:
    return {"anyOf": [one, {"type": "array", "items": one}]}


def _value(spec: Spec) -> dict[str, Any]:
    if spec.type is Sides:
        return {"type": "array", "minItems": 2, "items": {"$ref": "#/$defs/hosts"}}
    if spec.type is Selection:
        return {"$ref": "#/$defs/hosts"}
    one = DURATIONS if spec.kind is DURATION else _scalar(spec.kind)
    if spec.type is bool:
        one = {"anyOf": [{"type": "boolean"}, one]}
    return _or_list(one) if spec.kind.many else one


def _fields(table: tuple[Spec, ...]) -> dict[str, Any]:
    """The schema of a mapping with these keys. The value of the first key can be written alone if no other key is
    required. If no key is required, the value can also be empty."""
    properties = {spec.key: {**_value(spec), "description": spec.meaning} for spec in table}
    required = [spec.key for spec in table if spec.required]
    whole = _mapping(properties, required)
    forms = [whole, *(_value(spec) for spec in table[:1])]
    if not required:
        forms.append({"type": "null"})
    return {"anyOf": forms} if required in ([], [spec.key for spec in table[:1]]) else whole


def _exactly_one(words: Mapping[str, type[Any]], about: Mapping[str, Any]) -> dict[str, Any]:
    """The schema of a mapping with exactly one of these words, and possibly the keys in `about`."""
    properties = {word: {**_fields(specs(kind)), "description": _description(kind)} for word, kind in words.items()}
    return {**_mapping({**about, **properties}), "oneOf": [{"required": [word]} for word in words]}


def _words() -> dict[str, Any]:
    """The schema of checks that can be written as a word alone, because they have no required field."""
    return {"enum": [word for word, kind in CHECKS.items() if not any(spec.required for spec in specs(kind))]}


def _event() -> dict[str, Any]:
    check = {"$ref": "#/$defs/check"}
    about = {"at": DURATIONS, "after": check, "wait": DURATIONS, "as": NAMES}
    described = {key: {**part, "description": ABOUT_EVENT[key]} for key, part in about.items()}
    both = {"required": ["at"], "anyOf": [{"required": ["after"]}, {"required": ["wait"]}]}
    return {**_exactly_one(VERBS, described), "not": both}


def _item(when: When) -> dict[str, Any]:
    if when is not When.EVENTUALLY:
        return {"$ref": "#/$defs/check"}
    about = {"within": DURATIONS, "after": NAMES}
    described = {key: {**part, "description": ABOUT_EVENTUALLY[key]} for key, part in about.items()}
    return {**_exactly_one(CHECKS, described), "required": ["within"]}


def text() -> str:
    return json.dumps(schema(), indent=1, ensure_ascii=False) + "\n"


if __name__ == "__main__":
    print(text(), end="")
