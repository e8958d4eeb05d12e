"""Serialises a `Script` as readable YAML, for generated and shrunk scripts. It is the inverse of `reading.py`."""

from collections.abc import Iterable
from enum import Enum
from ipaddress import IPv6Network
from typing import Any

import yaml

from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script import selectors as s
from scenarios.script.model import DEFAULT_RUN_ON, Event, Expectation, Group, GroupSize, Script, When
from scenarios.script.selectors import Selection, Selector
from scenarios.script.tables import FieldSpec, fields_of
from scenarios.script.values import Factor, Offset, Seconds, Share, Sides
from smeg.util.notation import duration_text as duration

WIDTH = 120


def write(script: Script, comment: Iterable[str] = ()) -> str:
    """The script as YAML text, after a comment with these lines."""
    mapping: dict[str, Any] = {"name": script.name, "about": script.about, "nodes": script.nodes}
    mapping["hosts"] = {group.name: _changed_fields(group) for group in script.hosts}
    mapping["meshes"] = {mesh: list(groups) for mesh, groups in script.meshes.items()}
    if script.bridges:
        mapping["bridges"] = {group: list(meshes) for group, meshes in script.bridges.items()}
    if script.settings:
        mapping["settings"] = {key: duration(value) for key, value in script.settings.items()}
    if script.timeline:
        mapping["timeline"] = [_event(event) for event in script.timeline]
    if script.expect:
        mapping["expect"] = _expectations(script)
    if script.lasts != DEFAULT_RUN_ON:
        mapping["lasts"] = duration(script.lasts)

    text = yaml.safe_dump(mapping, sort_keys=False, default_flow_style=None, width=WIDTH, allow_unicode=True)
    return "".join(f"# {line}\n" for line in comment) + text


def _event(event: Event) -> dict[str, Any]:
    verb = a.WORDS[type(event.action)]
    mapping: dict[str, Any] = {}
    if event.at is not None:
        mapping["at"] = duration(event.at)
    if event.after is not None:
        mapping["after"] = _check(event.after)
    if event.wait:
        mapping["wait"] = duration(event.wait)
    mapping[verb] = _fields(event.action)
    if event.name != verb:
        mapping["as"] = event.name
    return mapping


def _expectations(script: Script) -> dict[str, list[Any]]:
    sections: dict[str, list[Any]] = {}
    for when in When:
        entries = [_expectation(one) for one in script.expect if one.when is when]
        if entries:
            sections[when.value] = entries
    return sections


def _expectation(one: Expectation) -> Any:
    if one.when is not When.EVENTUALLY:
        return _check(one.check)
    mapping = {e.WORDS[type(one.check)]: _fields(one.check), "within": duration(one.within)}
    return {**mapping, "after": one.after} if one.after else mapping


def _check(check: e.Check) -> Any:
    word = e.WORDS[type(check)]
    mapping = _fields(check)
    return word if mapping is None else {word: mapping}


def _fields(item: a.Action | e.Check) -> Any:
    """The fields of a verb or a check that differ from their defaults. If only the first one does, its value alone."""
    values = _changed_fields(item)
    if not values:
        return None
    first, _ = fields_of(item)[0]
    return values[first.key] if set(values) == {first.key} else values


def _changed_fields(item: a.Action | e.Check | Group) -> dict[str, Any]:
    return {spec.key: _value(spec, value) for spec, value in fields_of(item) if value != spec.default}


def _value(spec: FieldSpec, value: Any) -> Any:
    if spec.type is Sides:
        return [[selector(one) for one in side] for side in value]
    if spec.type is Selection:
        names = [selector(one) for one in value]
        return names[0] if len(names) == 1 else names
    if spec.type in (Seconds, Offset):
        return duration(value)
    is_relative_size = spec.type == GroupSize and isinstance(value, float)
    if spec.type is Share or is_relative_size:
        return _percentage(value)
    if spec.type is Factor:
        return float(value)
    match value:
        case Enum():
            return value.value
        case tuple():
            return [str(prefix) for prefix in value]
        case IPv6Network():
            return str(value)
    return value


def _percentage(share: float) -> str:
    """Format a fraction as a percentage, without an exponent or trailing zeros."""
    return f"{share * 100:.6f}".rstrip("0").rstrip(".") + " %"


def selector(one: Selector) -> str:
    match one:
        case s.Everyone() | s.Rest() | s.Running() | s.Down():
            return type(one).__name__.lower()
        case s.Named(name):
            return name
        case s.Of(event):
            return f"of {event}"
        case s.OfRole(role):
            return f"role {role}"
        case s.Leader(mesh):
            return f"leader of {mesh}" if mesh else "leader"
        case s.Next(count, mesh):
            return f"next {count} of {mesh}" if mesh else f"next {count}"
        case s.Part(share, group):
            return f"{_percentage(share)} of {group}" if group else _percentage(share)
        case s.Some(count, group):
            return f"{count} of {group}"
        case s.PeerOf(client):
            return f"peer of {client}"
        case s.BridgeBetween(mesh, other):
            return f"bridge between {mesh} and {other}"
