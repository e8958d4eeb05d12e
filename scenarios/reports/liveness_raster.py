"""The picture of which host knew what at which time, as a raster. It has a row for each host and a column for each
moment. A cell says whether the host was up, and how many of the members that should know this thought it dead."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil

from scenarios.reports.run import RunData
from scenarios.runner.ground_truth import HostState
from scenarios.script.actions import Kill, PowerOff, Start, Stop

COLUMNS = 960
MAX_ROWS = 440
"""With more hosts than this, neighbouring hosts share a row, which shows the worst of them."""
MAX_NAMED = 40
"""Up to this number of hosts, each has a row. If there are more, hosts have a row only if there is something to
show."""
SHADES = 8
OUTSIDE, ALIVE, KNOWN, UNKNOWN = 0, 1, 2, 2 + SHADES
"""The values in a raster. `OUTSIDE`: not a member. `ALIVE`: up, and nobody thinks otherwise. `KNOWN` and the seven
values after it: down, and known to so many eighths of the members. `STATUS_UNKNOWN_CODE`: down, and known to nobody."""
WRONG = UNKNOWN + 1
"""This and the seven values after it: up, but thought dead by so many eighths of the members."""


@dataclass(frozen=True, slots=True)
class Raster:
    rows: tuple[bytes, ...]
    hosts: tuple[tuple[str, ...], ...]
    """The hosts in each row."""
    quiet: int
    """Hosts that have no row, because they were up all the time and nobody thought otherwise."""


def raster(run: RunData) -> Raster:
    rows = _Beliefs(run).rows()
    few = len(rows) <= MAX_NAMED
    shown = {host: row for host, row in rows.items() if few or row.count(ALIVE) < COLUMNS}
    quiet = len(rows) - len(shown)
    together = max(1, ceil(len(shown) / MAX_ROWS))
    names = list(shown)
    parts = [names[at : at + together] for at in range(0, len(names), together)]
    merged = [bytes(map(max, zip(*(shown[name] for name in part), strict=True))) for part in parts]
    return Raster(tuple(merged), tuple(map(tuple, parts)), quiet)


class _Beliefs:
    """The beliefs of all hosts, followed through time."""

    def __init__(self, run: RunData) -> None:
        self._run = run
        self._state = {host: sample.state for host, sample in run.series.before.items()}
        before, after = run.series.before, run.series.after
        self._meshes = {
            host: [run.series.meshes[index] for index in sorted({*before[host].meshes, *after[host].meshes})]
            for host in before
        }
        self._running: Counter[str] = Counter()
        """By mesh: how many members are up."""
        self._thinks: dict[str, set[tuple[str, str]]] = defaultdict(set)
        """By host: the members that it thinks dead, each with the mesh."""
        self._dead: Counter[str] = Counter()
        """By host: how many hosts that are up think it dead. They count once for each mesh in which they do."""
        self._drawn: dict[str, bytearray] = {}
        self._since: dict[str, tuple[int, int]] = {}
        """By host: its current value in the raster, and the column in which this value began."""
        for host in self._state:
            if self._up(host):
                self._running.update(self._meshes[host])
        off = [host for host, state in self._state.items() if state == HostState.OFF.value]
        for host in self._state:
            if off and self._up(host):
                self._believe(host, {(one, mesh) for one in off for mesh in self._shared(host, one)}, set())

    def rows(self) -> dict[str, bytes]:
        run = self._run
        moments = sorted(
            [(at, 0, index) for index, (at, *_) in enumerate(run.series.transitions)]
            + [(at, 1, index) for index, (at, *_) in enumerate(run.play.observations.changes)]
        )
        for host in run.play.hosts:
            self._drawn[host] = bytearray(COLUMNS)
            self._since[host] = (self._value(host), 0)
        column, touched = 0, set[str]()
        for at, kind, index in moments:
            now = min(COLUMNS - 1, int(at / run.span * COLUMNS))
            if now > column:
                self._draw(touched, column)
                touched.clear()
                column = now
            touched.update(self._apply_transition(index) if kind == 0 else self._apply_change(index))
        self._draw(touched, column)
        for host, (value, since) in self._since.items():
            self._drawn[host][since:] = bytes([value]) * (COLUMNS - since)
        return {host: bytes(row) for host, row in self._drawn.items()}

    def _up(self, host: str) -> bool:
        return self._state[host] == HostState.UP.value

    def _shared(self, one: str, other: str) -> list[str]:
        return [mesh for mesh in self._meshes[one] if mesh in self._meshes[other]]

    def _believe(self, host: str, gone: set[tuple[str, str]], back: set[tuple[str, str]]) -> None:
        believed = self._thinks[host]
        for one in gone - believed:
            self._dead[one[0]] += self._up(host)
        for one in back & believed:
            self._dead[one[0]] -= self._up(host)
        believed |= gone
        believed -= back

    def _apply_change(self, index: int) -> set[str]:
        _, host, mesh, gone, back = self._run.play.observations.changes[index]
        self._believe(host, {(one, mesh) for one in gone}, {(one, mesh) for one in back})
        return {*gone, *back}

    def _apply_transition(self, index: int) -> set[str]:
        _, host, state = self._run.series.transitions[index]
        was_up = self._up(host)
        believed = self._thinks[host]
        if was_up:
            self._dead.subtract(one for one, _ in believed)
            self._running.subtract(self._meshes[host])
        if self._state[host] in (HostState.DOWN.value, HostState.OFF.value):
            believed.clear()  # The daemon starts anew, so it thinks nobody dead yet.
        self._state[host] = state
        if self._up(host):
            self._dead.update(one for one, _ in believed)
            self._running.update(self._meshes[host])
        return {host, *(one for one, count in self._dead.items() if count > 0), *(one for one, _ in believed)}

    def _value(self, host: str) -> int:
        state = self._state[host]
        if state not in [kind.value for kind in HostState]:
            return OUTSIDE
        observers = sum(self._running[mesh] for mesh in self._meshes[host]) - self._up(host) * len(self._meshes[host])
        count = self._dead[host]
        shade = min(SHADES - 1, count * SHADES // (observers + 1)) if observers > 0 else 0
        if count >= observers > 0:
            shade = SHADES - 1
        if self._up(host):
            return WRONG + shade if count > 0 else ALIVE
        return KNOWN + shade if count > 0 else UNKNOWN

    def _draw(self, hosts: set[str], column: int) -> None:
        for host in hosts:
            value, since = self._since[host]
            new = self._value(host)
            if new != value:
                self._drawn[host][since:column] = bytes([value]) * (column - since)
                self._since[host] = (new, column)


def detection_delays(run: RunData) -> list[tuple[str, int, list[float]]]:
    """How fast it became known that hosts were gone. For each event in which hosts went down, this returns its name, a
    number of pairs, and sorted times in seconds. A pair consists of a lost host and a member that has to learn of it.
    There is a time for each pair in which the member has done so."""
    found: list[tuple[str, int, list[float]]] = []
    for event in run.events:
        if not isinstance(event.action, Stop | Kill | PowerOff) or not event.hosts:
            continue
        states = _states_at(run, event.until)
        subjects = {host for host in event.hosts if states[host] in (HostState.DOWN.value, HostState.OFF.value)}
        starts = (other for other in run.events if isinstance(other.action, Start) and other.at > event.until)
        end = min((start.at for start in starts if subjects & set(start.hosts)), default=run.play.seconds)
        meshes = {host: sample.meshes for host, sample in run.series.before.items()}
        up = Counter(mesh for host in run.play.hosts if states[host] == HostState.UP.value for mesh in meshes[host])
        pairs = sum(up[mesh] for host in subjects for mesh in meshes[host])
        times: dict[tuple[str, str, str], float] = {}
        for at, by, mesh, gone, _ in run.play.observations.changes:
            if event.at <= at < end and states[by] == HostState.UP.value:
                for host in subjects.intersection(gone):
                    times.setdefault((host, by, mesh), at - event.at)
        if pairs and times:
            found.append((event.name, pairs, sorted(times.values())))
    return found


def _states_at(run: RunData, at: float) -> Mapping[str, str]:
    states = {host: sample.state for host, sample in run.series.before.items()}
    states.update((host, state) for when, host, state in run.series.transitions if when <= at)
    return states
