"""Computes the liveness heat map of a run's report, with a row for each host and a column for each time slot. A cell
encodes whether the host was up, and which fraction of the running members considered it dead."""

from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil

from scenarios.reports.run import RunData
from scenarios.runner.ground_truth import HostState
from scenarios.script.actions import Kill, PowerOff, Start, Stop

COLUMNS = 960
MAX_ROWS = 440
"""With more hosts than this, neighbouring hosts share a row, which shows their highest cell value."""
MAX_NAMED = 40
"""Up to this number of hosts, each has a row. Above it, hosts that were always `ALIVE` are omitted."""
SHADES = 8
OUTSIDE, ALIVE, KNOWN, UNKNOWN = 0, 1, 2, 2 + SHADES
"""Cell values. `OUTSIDE`: not a member. `ALIVE`: up, and considered alive by all. `KNOWN` plus 0 to 7: down, and
detected by about so many eighths of the members. `UNKNOWN`: down, and detected by nobody."""
WRONG = UNKNOWN + 1
"""Plus 0 to 7: a false positive. The host is up, but about so many eighths of the members consider it dead."""


@dataclass(frozen=True, slots=True)
class Raster:
    rows: tuple[bytes, ...]
    hosts: tuple[tuple[str, ...], ...]
    quiet: int
    """The number of omitted hosts, which were always `ALIVE`."""


def raster(run: RunData) -> Raster:
    rows = _LivenessReplay(run).rows()
    few = len(rows) <= MAX_NAMED
    shown = {host: row for host, row in rows.items() if few or row.count(ALIVE) < COLUMNS}
    quiet = len(rows) - len(shown)

    hosts_per_row = max(1, ceil(len(shown) / MAX_ROWS))
    names = list(shown)
    parts = [names[at : at + hosts_per_row] for at in range(0, len(names), hosts_per_row)]
    merged = []
    for part in parts:
        columns = zip(*(shown[name] for name in part), strict=True)
        merged.append(bytes(map(max, columns)))
    return Raster(tuple(merged), tuple(map(tuple, parts)), quiet)


class _LivenessReplay:
    """Replays the state changes and liveness reports of a run in time order, and fills in the rows."""

    def __init__(self, run: RunData) -> None:
        self._run = run
        self._state = {host: sample.state for host, sample in run.series.before.items()}
        before = run.series.before
        after = run.series.after
        self._meshes: dict[str, list[str]] = {}
        for host in before:
            indexes = sorted({*before[host].meshes, *after[host].meshes})
            self._meshes[host] = [run.series.meshes[index] for index in indexes]
        self._running: Counter[str] = Counter()
        """By mesh: how many members are up."""
        self._dead_by_observer: dict[str, set[tuple[str, str]]] = defaultdict(set)
        """By host: the members that it considers dead, each with the mesh."""
        self._dead_votes: Counter[str] = Counter()
        """By host: how many running hosts consider it dead, counted once for each shared mesh."""
        self._rows: dict[str, bytearray] = {}
        self._since: dict[str, tuple[int, int]] = {}
        """By host: its current cell value, and the column in which that value began."""

        for host in self._state:
            if self._is_up(host):
                self._running.update(self._meshes[host])
        off = [host for host, state in self._state.items() if state == HostState.OFF.value]
        for host in self._state:
            if off and self._is_up(host):
                gone = {(one, mesh) for one in off for mesh in self._shared_meshes(host, one)}
                self._update_view(host, gone, back=set())

    def rows(self) -> dict[str, bytes]:
        run = self._run
        # An entry is (time, whether it is a report, index).
        transitions = [(at, False, index) for index, (at, *_) in enumerate(run.series.transitions)]
        reports = [(at, True, index) for index, (at, *_) in enumerate(run.result.observations.changes)]
        timeline = sorted(transitions + reports)
        for host in run.result.hosts:
            self._rows[host] = bytearray(COLUMNS)
            self._since[host] = (self._cell_value(host), 0)

        column = 0
        touched = set[str]()
        for at, is_report, index in timeline:
            now = min(COLUMNS - 1, int(at / run.span * COLUMNS))
            if now > column:
                self._draw(touched, column)
                touched.clear()
                column = now
            touched.update(self._apply_change(index) if is_report else self._apply_transition(index))
        self._draw(touched, column)

        for host, (value, since) in self._since.items():
            self._rows[host][since:] = bytes([value]) * (COLUMNS - since)
        return {host: bytes(row) for host, row in self._rows.items()}

    def _is_up(self, host: str) -> bool:
        return self._state[host] == HostState.UP.value

    def _shared_meshes(self, one: str, other: str) -> list[str]:
        return [mesh for mesh in self._meshes[one] if mesh in self._meshes[other]]

    def _update_view(self, host: str, gone: set[tuple[str, str]], back: set[tuple[str, str]]) -> None:
        """Record that a host now considers the (member, mesh) pairs in `gone` dead, and those in `back` alive."""
        considered_dead = self._dead_by_observer[host]
        vote = 1 if self._is_up(host) else 0
        for member, _ in gone - considered_dead:
            self._dead_votes[member] += vote
        for member, _ in back & considered_dead:
            self._dead_votes[member] -= vote
        considered_dead |= gone
        considered_dead -= back

    def _apply_change(self, index: int) -> set[str]:
        """Apply a liveness report. Returns the hosts whose cell values may have changed."""
        _, host, mesh, gone, back = self._run.result.observations.changes[index]
        self._update_view(host, {(one, mesh) for one in gone}, {(one, mesh) for one in back})
        return {*gone, *back}

    def _apply_transition(self, index: int) -> set[str]:
        """Apply a host's state change. Returns the hosts whose cell values may have changed."""
        _, host, state = self._run.series.transitions[index]
        was_up = self._is_up(host)
        considered_dead = self._dead_by_observer[host]
        if was_up:
            self._dead_votes.subtract(one for one, _ in considered_dead)
            self._running.subtract(self._meshes[host])
        if self._state[host] in (HostState.DOWN.value, HostState.OFF.value):
            considered_dead.clear()  # A restarted daemon considers nobody dead yet.
        self._state[host] = state
        if self._is_up(host):
            self._dead_votes.update(one for one, _ in considered_dead)
            self._running.update(self._meshes[host])
        suspected = (one for one, count in self._dead_votes.items() if count > 0)
        return {host, *suspected, *(one for one, _ in considered_dead)}

    def _cell_value(self, host: str) -> int:
        state = self._state[host]
        if state not in [kind.value for kind in HostState]:
            return OUTSIDE
        is_up = self._is_up(host)
        votes = self._dead_votes[host]
        if votes <= 0:
            return ALIVE if is_up else UNKNOWN

        itself = 1 if is_up else 0
        observers = sum(self._running[mesh] - itself for mesh in self._meshes[host])
        if observers <= 0:
            shade = 0
        elif votes >= observers:
            shade = SHADES - 1
        else:
            shade = votes * SHADES // (observers + 1)
        return WRONG + shade if is_up else KNOWN + shade

    def _draw(self, hosts: set[str], column: int) -> None:
        for host in hosts:
            value, since = self._since[host]
            new = self._cell_value(host)
            if new != value:
                self._rows[host][since:column] = bytes([value]) * (column - since)
                self._since[host] = (new, column)


def detection_delays(run: RunData) -> list[tuple[str, int, list[float]]]:
    """For each event that took hosts down: its name, the number of (failed host, running member) pairs, and the sorted
    detection times in seconds of the pairs in which the member detected the failure."""
    found: list[tuple[str, int, list[float]]] = []
    for event in run.events:
        if not isinstance(event.action, Stop | Kill | PowerOff) or not event.hosts:
            continue
        states = _states_at(run, event.until)
        subjects = {host for host in event.hosts if states[host] in (HostState.DOWN.value, HostState.OFF.value)}
        starts = (other for other in run.events if isinstance(other.action, Start) and other.at > event.until)
        end = min((start.at for start in starts if subjects & set(start.hosts)), default=run.result.seconds)

        meshes = {host: sample.meshes for host, sample in run.series.before.items()}
        running = [host for host in run.result.hosts if states[host] == HostState.UP.value]
        running_by_mesh = Counter(mesh for host in running for mesh in meshes[host])
        pairs = sum(running_by_mesh[mesh] for host in subjects for mesh in meshes[host])

        times: dict[tuple[str, str, str], float] = {}
        for at, by, mesh, gone, _ in run.result.observations.changes:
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
