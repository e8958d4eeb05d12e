"""Checks that everything that a script refers to exists: groups, hosts, meshes and events."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass

from scenarios.script.actions import VERBS, Action
from scenarios.script.expectations import Check
from scenarios.script.model import REST, Script
from scenarios.script.selectors import BridgeBetween, Leader, Named, Next, Of, Part, PeerOf, Rest, Selector, Some
from scenarios.script.tables import specs
from scenarios.script.values import KINDS, MeshName
from scenarios.script.writing import selections
from smeg.errors import LocalError

ALONE = ("everyone", "running", "down", "leader")
"""Words that mean hosts without any other word. They are suggested in place of an unknown name."""
NAMED = 3
"""lines that a message lists at most."""


@dataclass(frozen=True, slots=True)
class MistakeLog:
    lines: Mapping[str, int]
    """The lines of meshes and bridges, by their keys in the script: `meshes.demo`, …"""
    wrong: Callable[[int, str, str, str], None]
    near: Callable[[str, Collection[str]], str]
    """Says what was expected instead of an unknown name: the most similar known name, or a list of all of them."""

    def missing(self, line: int, location: str, kind: str, name: str, known: Collection[str]) -> None:
        self.wrong(line, location, f"there is no {kind} {name}", self.near(name, known))


def check_names(
    script: Script, found: MistakeLog, line: int, location: str, item: Action | Check, events: Collection[str]
) -> None:
    """Check that everything that an action or a check refers to exists."""
    for spec in specs(type(item)):
        value = getattr(item, spec.field)
        if spec.kind is KINDS[MeshName] and value and value not in script.meshes:
            found.missing(line, location, "mesh", value, script.meshes)
        elif spec.key == "event" and value:
            check_event(script, found, line, location, value, events)
        elif spec.sides or spec.hosts:
            for selection in value if spec.sides else [value]:
                for selector in selection:
                    if isinstance(selector, Rest) and not spec.sides:
                        found.wrong(line, location, "uses `rest`", "`rest` only as a side of a partition")
                    if isinstance(selector, Of):
                        check_event(script, found, line, location, selector.event, events)
                    for kind, name, known in _named(script, selector):
                        found.missing(line, location, kind, name, known)


def check_event(
    script: Script, found: MistakeLog, line: int, location: str, name: str, events: Collection[str]
) -> None:
    """Check that `name` is one of `events`, and that only one event has this name."""
    alike = [event.line for event in script.timeline if event.name == name]
    # An event with a mistake in its verb and without `as` has an empty name. `name` may be the verb that was meant
    # there.
    named = [event for event in events if event]
    if name not in named and name in VERBS and "" in events:
        return
    if not named:
        found.wrong(line, location, f"there is no event {name}", "one that comes before it")
    elif name not in named:
        found.missing(line, location, "event", name, named)
    elif len(alike) > 1:
        lines = ", ".join(str(one) for one in alike[:NAMED])
        found.wrong(
            line,
            location,
            f"{name} may be any of the events in lines {lines}",
            "a name for the right one, by `as`",
        )


def _named(script: Script, selector: Selector) -> Iterator[tuple[str, str, Collection[str]]]:
    """Names in a selector that do not exist. For each: the kind of thing that it should name, the name, and the names
    that exist."""
    groups = [group.name for group in script.hosts]
    match selector:
        case Named(name) if name not in groups and not is_host(script, name):
            yield "group or host", name, [*groups, *(f"{group}-1" for group in groups), *ALONE]
        case Part(_, name) | Some(_, name) if name and name not in groups:
            yield "group", name, groups
        case Leader(mesh) | Next(_, mesh) if mesh and mesh not in script.meshes:
            yield "mesh", mesh, script.meshes
        case PeerOf(name) if not is_host(script, name, "client"):
            yield "client", name, [f"{group.name}-1" for group in script.hosts if group.role == "client"]
        case BridgeBetween(one, other):
            for mesh in (one, other):
                if mesh not in script.meshes:
                    yield "mesh", mesh, script.meshes


def is_host(script: Script, name: str, role: str = "") -> bool:
    """Whether a name can be that of a host with this role. How many hosts some groups have depends on the size of the
    run."""
    group, _, number = name.rpartition("-")
    found = next((one for one in script.hosts if one.name == group), None)
    if found is None or role not in ("", found.role) or not number.isdecimal() or number.startswith("0"):
        return False
    return found.count == REST or not isinstance(found.count, int) or int(number) <= found.count


def check_hosts(script: Script, nodes: int) -> None:
    """Check that all hosts that a script names exist if there are `nodes` hosts in all. Raises `LocalError` if one does
    not."""
    counts, wrong = script.counts(nodes), []
    items: list[tuple[int, Action | Check | None]] = [(one.line, one.check) for one in script.expect]
    items += [(event.line, one) for event in script.timeline for one in (event.action, event.after)]
    for line, one in items:
        for name in _hosts_named(one) if one is not None else ():
            group, _, number = name.rpartition("-")
            if name not in counts and int(number) > counts[group]:
                wrong.append((line, f"there is no {name} among {counts[group]} {group} of {nodes} hosts"))
    if wrong:
        message = "\n".join(f"{script.source}:{line}: {words}" for line, words in sorted(set(wrong)))
        raise LocalError("too-few-nodes", message, "more --nodes, or another host")


def _hosts_named(item: Action | Check) -> Iterator[str]:
    """The names of hosts and groups in an action or a check."""
    for selection in selections(item):
        for one in selection:
            match one:
                case Named(name) | PeerOf(name):
                    yield name
