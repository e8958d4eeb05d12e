"""Records the course of a run for its report: each change of a host's state, and a sample every second.

A sample has the leader, the number of hosts that are thought alive, and the traffic.
"""

from __future__ import annotations

from collections import Counter
from statistics import median_low
from typing import Any

from scenarios.playing.stage import PlannedAct, Stage, most_followed
from scenarios.playing.truth import GroundTruth, HostState
from scenarios.script import actions as a
from scenarios.script.model import Script

MOST_SAMPLES = 1200
"""samples of a run. If there are more, every second one is removed, and from then on they are taken half as often."""
MAX_CHANGES = 100_000
"""changes of hosts that are kept, and actions that are kept. Later ones are left out."""
OUTSIDE = "outside"
"""The state of a host whose daemon is up, but in no mesh."""


class TimeSeries:
    def __init__(self, script: Script, truth: GroundTruth, stage: Stage) -> None:
        self._truth = truth
        self._stage = stage
        self._meshes = tuple(script.meshes)
        self._states: dict[str, str] = {}
        self._before: list[list[Any]] = []
        self._changes: list[tuple[float, str, str]] = []
        self._actions: list[tuple[float, int, bool]] = []
        self._samples: list[list[Any]] = []
        self._every, self._skipped = 1, 0
        self._sent: dict[str, tuple[int, int]] = {}
        self._sampled_at = 0.0

    def begin(self) -> None:
        """The meshes are formed and idle."""
        self._states = {host: self._state(host) for host in self._truth.hosts}
        self._before = self._topology()
        self._sent = dict(self._stage.sent())
        self._take_sample(0.0)

    def done(self, act: PlannedAct, event: int, now: float) -> None:
        """An action was carried out. `event` is the index of its event in the timeline."""
        if len(self._actions) < MAX_CHANGES:
            self._actions.append((round(now, 6), event, act.undo))
        # Certificates expire when all clocks say so. So one clock may end the membership of hosts whose clocks jumped
        # earlier.
        hosts = self._truth.hosts if isinstance(act.action, a.Clock) else act.hosts
        for host in hosts:
            state = self._state(host)
            if state != self._states[host]:
                self._states[host] = state
                if len(self._changes) < MAX_CHANGES:
                    self._changes.append((round(now, 6), host, state))

    def sample(self) -> None:
        """Another second is over."""
        self._skipped += 1
        if self._skipped >= self._every:
            self._take_sample(self._stage.now)

    def record(self) -> dict[str, Any]:
        """The data for the record of a run, as JSON values."""
        return {
            "meshes": self._meshes,
            "before": self._before,
            "after": self._topology(),
            "turns": self._changes,
            "deeds": self._actions,
            "samples": self._samples,
        }

    def _take_sample(self, now: float) -> None:
        self._skipped = 0
        sent = self._stage.sent()
        before = {host: self._sent.get(host, (0, 0)) for host in sent}
        spent = {host: max(0, volume - before[host][1]) for host, (_, volume) in sent.items()}
        seconds = now - self._sampled_at
        self._samples.append([
            round(now, 3),
            sum(max(0, count - before[host][0]) for host, (count, _) in sent.items()),
            sum(spent.values()),
            round(max(spent.values(), default=0) / seconds) if seconds else 0,
            [self._mesh(mesh) for mesh in self._meshes],
        ])  # fmt: skip
        self._sent, self._sampled_at = dict(sent), now
        if len(self._samples) > MOST_SAMPLES:
            self._thin()

    def _thin(self) -> None:
        """Keep only the later one of every two samples, with the sums of both."""
        first, *later = self._samples
        kept = [first]
        for one, other in zip(later[::2], later[1::2], strict=False):
            busiest = max(one[3], other[3])
            kept.append([other[0], one[1] + other[1], one[2] + other[2], busiest, other[4]])
        self._samples = kept + ([later[-1]] if len(later) % 2 else [])
        self._every *= 2

    def _mesh(self, mesh: str) -> list[Any]:
        """The present state of one mesh, as a list:

        - the host that most members follow, and how many follow it
        - the number of members, and how many of them are running
        - how many members are thought alive: the lowest, the median and the highest number that a member has
        """
        running = self._truth.running_members(mesh)
        members = self._truth.members[mesh]
        views = [seen for seen in (self._stage.seen(host, mesh) for host in running) if seen is not None]
        opinions = Counter(seen.silent for seen in views)
        thought = sorted(
            len(members) - len(members & silent) for silent, count in opinions.items() for _ in range(count)
        )  # fmt: skip
        spread = [thought[0], median_low(thought), thought[-1]] if thought else [0, 0, 0]
        return [*most_followed(views), len(members), len(running), *spread]

    def _state(self, host: str) -> str:
        state = self._truth.host_states[host]
        member = any(host in members for members in self._truth.members.values())
        return state.value if member or state in (HostState.OFF, HostState.DOWN) else OUTSIDE

    def _topology(self) -> list[list[Any]]:
        """For each host: its state, the indexes of its meshes in the list, and its relay if it is a client."""
        truth = self._truth
        return [
            [
                self._state(host),
                [index for index, mesh in enumerate(self._meshes) if host in truth.members[mesh]],
                self._stage.relay(host) if truth.roles[host] == "client" and truth.running(host) else None,
            ]
            for host in truth.hosts
        ]
