"""Extracts the names of groups, hosts, meshes and events that an action or a check refers to, and validates hosts."""

from collections.abc import Iterator
from typing import Literal

from scenarios.script.actions import Action
from scenarios.script.expectations import Check
from scenarios.script.model import Script
from scenarios.script.selectors import BridgeBetween, Leader, Named, Next, Of, Part, PeerOf, Selection, Selector, Some
from scenarios.script.tables import fields_of
from scenarios.script.values import EventName, MeshName, Sides
from smeg.errors import LocalError

NameKind = Literal["group or host", "group", "client", "mesh", "event"]


def selectors(item: Action | Check) -> Iterator[Selector]:
    for spec, value in fields_of(item):
        if spec.type is Sides:
            yield from (selector for side in value for selector in side)
        elif spec.type is Selection:
            yield from value


def references(item: Action | Check, *kinds: NameKind) -> set[str]:
    """The names of these kinds in an action or a check."""
    return {name for kind, name in _references(item) if name and kind in kinds}


def _references(item: Action | Check) -> Iterator[tuple[NameKind, str]]:
    for spec, value in fields_of(item):
        if spec.type is MeshName:
            yield "mesh", value
        elif spec.type is EventName:
            yield "event", value
    for selector in selectors(item):
        match selector:
            case Named(name):
                yield "group or host", name
            case Part(_, name) | Some(_, name):
                yield "group", name
            case PeerOf(name):
                yield "client", name
            case Leader(name) | Next(_, name):
                yield "mesh", name
            case BridgeBetween(one, other):
                yield from (("mesh", one), ("mesh", other))
            case Of(name):
                yield "event", name


def check_hosts(script: Script, nodes: int) -> None:
    """Raise `LocalError` if the script names a host that does not exist in a run with `nodes` hosts."""
    counts = script.counts(nodes)
    errors = set()
    for line, item in script.actions_and_checks():
        # A name that is not that of a group is a host's: `GROUP-NUMBER`.
        for name in references(item, "group or host", "client") - counts.keys():
            group, _, number = name.rpartition("-")
            if int(number) > counts[group]:
                errors.add((line, f"there is no {name} among {counts[group]} {group} of {nodes} hosts"))
    if errors:
        message = "\n".join(f"{script.source}:{line}: {text}" for line, text in sorted(errors))
        raise LocalError("too-few-nodes", message, "more --nodes, or another host")
