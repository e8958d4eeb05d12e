"""Writes a script as YAML text that is read as the same script. This is for scripts that were drawn or shrunk, and that
people will read.

It is the inverse of `reading`. Both use the tables in `tables`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import fields
from enum import Enum
from ipaddress import IPv6Network
from typing import Any

import yaml

from scenarios.script import actions as a
from scenarios.script import expectations as e
from scenarios.script import selectors as s
from scenarios.script.model import LASTS, Event, Expectation, Group, Script, When
from scenarios.script.selectors import Selection, Selector
from scenarios.script.tables import GROUP, Spec, specs
from scenarios.script.values import KINDS, Factor, MeshName, Offset, Seconds, Share
from smeg.notation import duration_text as duration

WIDTH = 120
_LATENCIES = (KINDS[Seconds], KINDS[Offset])


def write(script: Script, comment: Iterable[str] = ()) -> str:
    """The script as YAML text, after a comment with these lines."""
    mapping: dict[str, Any] = {"name": script.name, "about": script.about, "nodes": script.nodes}
    mapping["hosts"] = {group.name: _group(group) for group in script.hosts}
    mapping["meshes"] = {mesh: list(groups) for mesh, groups in script.meshes.items()}
    if script.bridges:
        mapping["bridges"] = {group: list(meshes) for group, meshes in script.bridges.items()}
    if script.settings:
        mapping["settings"] = {key: duration(value) for key, value in script.settings.items()}
    if script.timeline:
        mapping["timeline"] = [_event(event) for event in script.timeline]
    if script.expect:
        mapping["expect"] = {
            when.value: [_expectation(one) for one in script.expect if one.when is when]
            for when in When
            if any(one.when is when for one in script.expect)
        }
    if script.lasts != LASTS:
        mapping["lasts"] = duration(script.lasts)
    text = yaml.safe_dump(mapping, sort_keys=False, default_flow_style=None, width=WIDTH, allow_unicode=True)
    return "".join(f"# {line}\n" for line in comment) + text


def _group(group: Group) -> dict[str, Any]:
    mapping: dict[str, Any] = {}
    for spec in GROUP:
        value = getattr(group, spec.field)
        if spec.key == "count":
            mapping["count"] = _percentage(value) if isinstance(value, float) else value
        elif value != spec.default:
            mapping[spec.key] = _value(spec, value)
    return mapping


def _event(event: Event) -> dict[str, Any]:
    verb = a.WORDS[type(event.action)]
    mapping: dict[str, Any] = {}
    if event.at is not None:
        mapping["at"] = duration(event.at)
    if event.after is not None:
        mapping["after"] = _checked(event.after)
    if event.wait:
        mapping["wait"] = duration(event.wait)
    mapping[verb] = _fields(event.action)
    if event.name != verb:
        mapping["as"] = event.name
    return mapping


def _expectation(one: Expectation) -> Any:
    if one.when is not When.EVENTUALLY:
        return _checked(one.check)
    mapping = {e.WORDS[type(one.check)]: _fields(one.check), "within": duration(one.within)}
    return {**mapping, "after": one.after} if one.after else mapping


def _checked(check: e.Check) -> Any:
    word, mapping = e.WORDS[type(check)], _fields(check)
    return word if mapping is None else {word: mapping}


def _fields(item: a.Action | e.Check) -> Any:
    """The fields of a verb or a check that differ from their defaults. If only the first one does, its value alone."""
    table = specs(type(item))
    values = {spec.key: _value(spec, getattr(item, spec.field)) for spec in table if _differs(item, spec)}
    first = table[0].key if table else ""
    if not values:
        return None
    return values[first] if set(values) == {first} else values


def _differs(item: object, spec: Spec) -> bool:
    return spec.required or getattr(item, spec.field) != spec.default


def _value(spec: Spec, value: Any) -> Any:
    if spec.sides:
        return [[selector(one) for one in side] for side in value]
    if spec.hosts:
        names = [selector(one) for one in value]
        return names[0] if len(names) == 1 else names
    if spec.kind in _LATENCIES:
        return duration(value)
    if spec.kind is KINDS[Share]:
        return _percentage(value)
    if spec.kind is KINDS[Factor]:
        return float(value)
    match value:
        case Enum():
            return value.value
        case tuple():
            return [str(one) if isinstance(one, IPv6Network) else one for one in value]
        case IPv6Network():
            return str(value)
    return value


def number(value: float) -> str:
    """A number without an exponent and without trailing zeros."""
    text = f"{value:.6f}".rstrip("0").rstrip(".")
    return text or "0"


def _percentage(share: float) -> str:
    return f"{number(share * 100)} %"


def selector(one: Selector) -> str:
    """A selector as it is written in a script."""
    match one:
        case s.Everyone():
            return "everyone"
        case s.Rest():
            return "rest"
        case s.Running():
            return "running"
        case s.Down():
            return "down"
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


def selections(item: a.Action | e.Check) -> list[Selection]:
    """All selections in a verb or a check."""
    found: list[Selection] = []
    for spec in specs(type(item)):
        value = getattr(item, spec.field)
        if spec.sides:
            found += value
        elif spec.hosts:
            found.append(value)
    return found


def meshes(item: a.Action | e.Check) -> set[str]:
    """The names of all meshes in a verb or a check."""
    named = {getattr(item, spec.field) for spec in specs(type(item)) if spec.kind is KINDS[MeshName]}
    for selection in selections(item):
        for one in selection:
            named.update(str(getattr(one, each.name)) for each in fields(one) if each.name in ("mesh", "one", "other"))
    return named - {""}
