"""The record of a run as the report needs it. Its values have names, their form has been checked, and the script has
been parsed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from scenarios.playing.verdicts import Verdict
from scenarios.script import actions as a
from scenarios.script.model import Event, Script
from scenarios.script.reading import parse
from smeg.errors import LocalError


@dataclass(frozen=True, slots=True)
class EventSpan:
    at: float
    until: float
    """When the event had happened to the last host, or was undone. Equal to `at` if it was over at once."""
    name: str
    verb: str
    hosts: tuple[str, ...]
    ends: bool
    """Whether the event only ends earlier ones of its kind."""


@dataclass(frozen=True, slots=True)
class MeshSample:
    """The state of one mesh in a sample."""

    leader: str | None
    votes: int
    members: int
    running: int
    least: int
    middle: int
    most: int
    """How many members are thought alive by the members that are up: the lowest, the median and the highest number."""


@dataclass(frozen=True, slots=True)
class Sample:
    at: float
    messages: int
    """Messages since the previous sample."""
    volume: int
    """Bytes since the previous sample."""
    busiest: int
    """Bytes per second of the host that sent most."""
    meshes: tuple[MeshSample, ...]


@dataclass(frozen=True, slots=True)
class HostInfo:
    """A host at the beginning or at the end."""

    name: str
    group: str
    role: str
    state: str
    meshes: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class RunData:
    """Everything that a report shows."""

    script: Script
    text: str
    source: str
    world: str
    nodes: int
    seed: int
    patience: float
    seconds: float
    trace: str
    verdicts: tuple[Verdict, ...]
    events: tuple[EventSpan, ...]
    limits: tuple[tuple[int, str, str], ...]
    noticed: Mapping[str, int]
    meshes: tuple[str, ...]
    hosts: tuple[str, ...]
    before: tuple[HostInfo, ...]
    after: tuple[HostInfo, ...]
    turns: tuple[tuple[float, str, str], ...]
    changes: tuple[tuple[float, str, str, tuple[str, ...], tuple[str, ...]], ...]
    left_out: int
    samples: tuple[Sample, ...]

    @property
    def span(self) -> float:
        """The length of the run in seconds, but at least 1."""
        return max(self.seconds, 1.0)


def told(record: Mapping[str, Any]) -> RunData:
    """Read a record. Raises `LocalError` if it is not the record of a run, or if its version did not record a story
    yet."""
    try:
        return _run_data(record)
    except (KeyError, TypeError, ValueError, IndexError) as error:
        raise LocalError(
            "bad-record", f"cannot create a report from this record: {error!r}", "replay it with --report"
        ) from error


def _run_data(record: Mapping[str, Any]) -> RunData:
    script = parse(record["script"], record["source"])
    story, seen = record["story"], record["seen"]
    hosts = tuple(record["hosts"])
    groups = {name: (group.name, group.role) for name, group in script.names(record["nodes"])}
    return RunData(
        script=script,
        text=record["script"],
        source=record["source"],
        world=record["world"],
        nodes=int(record["nodes"]),
        seed=int(record["seed"]),
        patience=float(record["patience"]),
        seconds=float(record["seconds"]),
        trace=record["trace"],
        verdicts=tuple(Verdict(**one) for one in record["verdicts"]),
        events=_events(record, script),
        limits=tuple((limit["line"], limit["what"], limit["why"]) for limit in record["limits"]),
        noticed={str(what): int(count) for what, count in seen["noticed"].items()},
        meshes=tuple(story["meshes"]),
        hosts=hosts,
        before=tuple(_host_info(host, row, groups) for host, row in zip(hosts, story["before"], strict=True)),
        after=tuple(_host_info(host, row, groups) for host, row in zip(hosts, story["after"], strict=True)),
        turns=tuple((float(at), host, state) for at, host, state in story["turns"]),
        changes=tuple((at, by, mesh, tuple(gone), tuple(back)) for at, by, mesh, gone, back in seen["changes"]),
        left_out=int(seen["left_out"]),
        samples=tuple(
            Sample(at, messages, volume, busiest, tuple(MeshSample(*row) for row in rows))
            for at, messages, volume, busiest, rows in story["samples"]
        ),
    )


def _host_info(host: str, row: Any, groups: Mapping[str, tuple[str, str]]) -> HostInfo:
    state, meshes, _ = row
    return HostInfo(host, *groups[host], state, tuple(meshes))


def _events(record: Mapping[str, Any], script: Script) -> tuple[EventSpan, ...]:
    last: dict[int, float] = {}
    for at, index, _ in record["story"]["deeds"]:
        last[index] = float(at)
    found = []
    for one in record["events"]:
        event = script.timeline[one["place"]]
        until = max(float(one["at"]), last.get(one["place"], 0.0))
        ends = a.only_ends(event.action)
        endless = isinstance(event.action, _UNTIL_UNDONE) and not getattr(event.action, "lasts", 0.0) and not ends
        if endless or isinstance(event.action, a.Partition | a.Isolate):
            until = _undone(one, record, script.timeline)
        verb = a.WORDS[type(event.action)]
        found.append(EventSpan(float(one["at"]), until, one["name"], verb, tuple(one["hosts"]), ends))
    return tuple(found)


_UNTIL_UNDONE = (a.Pause, a.Loss, a.Delay, a.Duplicate, a.Reorder, a.DiskFull, a.Traffic)


def _undone(begun: Mapping[str, Any], record: Mapping[str, Any], timeline: Sequence[Event]) -> float:
    """When an event was undone: at the next event of a kind that ends it, or else at the end of the run."""
    action = timeline[begun["place"]].action
    ends: tuple[type[a.Action], ...] = (a.Heal,) if isinstance(action, a.Partition | a.Isolate) else (type(action),)
    if isinstance(action, a.Pause):
        ends = (a.Resume, a.Kill, a.PowerOff)
    elif isinstance(action, a.DiskFull | a.Traffic):
        ends = ()
    later = (float(one["at"]) for one in record["events"] if one["place"] > begun["place"]
             and isinstance(timeline[one["place"]].action, ends))  # fmt: skip
    return next(later, float(record["seconds"]))
