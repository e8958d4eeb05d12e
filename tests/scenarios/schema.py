"""Makes the JSON schema of scripts for editors from the tables that the reader uses.

python -m tests.scenarios.schema >docs/scenario.schema.json
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any, Literal, get_args, get_origin

from scenarios.script.actions import VERBS
from scenarios.script.expectations import CHECKS
from scenarios.script.model import MAX_NODES, MIN_NODES, SETTINGS, Begins, Group, GroupSize, When
from scenarios.script.selectors import Selection
from scenarios.script.tables import FieldSpec, specs
from scenarios.script.values import (
    MAX_COUNT,
    NAME,
    Count,
    EventName,
    Factor,
    Mebibytes,
    MeshName,
    Offset,
    ProblemCode,
    RegionName,
    Seconds,
    Share,
    Sides,
)
from smeg.util import notation

DIALECT = "https://json-schema.org/draft/2020-12/schema"
DURATIONS = {"$ref": "#/$defs/duration"}
NAMES = {"$ref": "#/$defs/name"}
TOP = {
    "name": "the name of the scenario; by default that of its file",
    "about": "what it plays, in one sentence",
    "nodes": "how many hosts there are, unless `--nodes` is given",
    "hosts": "groups of hosts, by name",
    "meshes": "which groups are in which mesh; by default all are in one mesh, `demo`",
    "bridges": "which meshes a group bridges; its hosts are members of each",
    "settings": f"settings of all daemons, durations with their units: {', '.join(SETTINGS)}",
    "timeline": "what happens, in this order",
    "expect": "what must hold",
    "lasts": "how long the run goes on after the last event, at least",
}
ABOUT_EVENT = {
    "at": "when it happens, counted from the moment at which the meshes are formed and quiet",
    "after": "a check that must pass first",
    "wait": "how long to wait after that, or after the previous event",
    "as": "a name for this event; by default its verb, if no other event has the same",
}
ABOUT_EVENTUALLY = {
    "within": "how long it may take",
    "after": "the event from which the time counts, by its `as` or its verb; by default the last one",
}
DURATION = f"0|{notation.DURATION_PATTERN}"
SHARE = r"0*(100(\.0{1,9})?|[0-9]{1,2}(\.[0-9]{1,9})?) *%"
WHOLE = {"type": "integer", "minimum": 0, "maximum": MAX_COUNT}
SCALARS: dict[object, tuple[str, Mapping[str, Any] | None]] = {
    Seconds: (DURATION, {"const": 0}),
    Offset: (f"(- *)?({DURATION})", {"const": 0}),
    Share: (SHARE, None),
    Count: ("[0-9]+", WHOLE),
    GroupSize: (f"0*[1-9][0-9]*|{SHARE}|rest", {**WHOLE, "minimum": 1, "maximum": MAX_NODES}),
    Mebibytes: (notation.SIZE_PATTERN, WHOLE),
    Factor: (r"[0-9]+(\.[0-9]+)?", {"type": "number", "minimum": 0.1, "maximum": 1000}),
    bool: (notation.BOOLEAN_PATTERN, None),
    Begins: ("|".join(state.value for state in Begins), None),
    **dict.fromkeys((MeshName, RegionName, EventName, ProblemCode), (NAME.pattern, None)),
}
"""By type of a field: the pattern of its text, and the schema of bare numbers if these are accepted, too."""


def schema() -> dict[str, Any]:
    """The schema of a whole script."""
    label = _scalar(NAME.pattern)
    lists = {"type": "object", "propertyNames": NAMES, "additionalProperties": _or_list(NAMES)}
    parts: dict[str, Any] = {
        "name": NAMES,
        "about": {"type": ["string", "number", "boolean", "null"], "maxLength": 2000},
        "nodes": _scalar("[0-9]+", {"type": "integer", "minimum": MIN_NODES, "maximum": MAX_NODES}),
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
            "duration": _scalar(*SCALARS[Seconds]),
            "hosts": {**_or_list({"type": "string"}), "description": "hosts: by name, by what they are, or drawn"},
            "event": _event(),
            "check": {"anyOf": [_words(), _exactly_one(CHECKS, {})]},
        },
    }


def _mapping(properties: Mapping[str, Any], required: Iterable[str] = ()) -> dict[str, Any]:
    made: dict[str, Any] = {"type": "object", "additionalProperties": False, "properties": dict(properties)}
    return {**made, "required": list(required)} if required else made


def _scalar(pattern: str, number: Mapping[str, Any] | None = None) -> dict[str, Any]:
    text = {"type": "string", "pattern": f"^(?:{pattern})$"} if pattern else {"type": "string"}
    return text if number is None else {"anyOf": [number, text]}


def _description(of: type[Any]) -> str:
    """The docstring of a verb or a check, on one line."""
    return " ".join((of.__doc__ or "").split())


def _or_list(one: Mapping[str, Any]) -> dict[str, Any]:
    return {"anyOf": [one, {"type": "array", "items": one}]}


def _value(spec: FieldSpec) -> dict[str, Any]:
    if spec.type is Sides:
        return {"type": "array", "minItems": 2, "items": {"$ref": "#/$defs/hosts"}}
    if spec.type is Selection:
        return {"$ref": "#/$defs/hosts"}
    if get_origin(spec.type) is Literal:
        return _scalar("|".join(get_args(spec.type)))
    one = DURATIONS if spec.type is Seconds else _scalar(*SCALARS.get(spec.type, ("", None)))
    if spec.type is bool:
        one = {"anyOf": [{"type": "boolean"}, one]}
    return _or_list(one) if spec.kind.many else one


def _fields(table: tuple[FieldSpec, ...]) -> dict[str, Any]:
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
