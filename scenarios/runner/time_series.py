"""Records the time series of a run for its report: every state change of a host, and a sample each second."""

from collections import Counter
from statistics import median_low
from typing import Any, NamedTuple

from scenarios.runner.ground_truth import GroundTruth, HostState
from scenarios.runner.testbed import ResolvedAction, Testbed, most_followed_leader
from scenarios.script import actions as a

MAX_SAMPLES = 1200
"""Above this number, pairs of samples are merged and the sampling interval doubles."""
MAX_CHANGES = 100_000
"""The limit on recorded state changes, and on recorded actions. Later ones are omitted."""
OUTSIDE = "outside"
"""The state of a host whose daemon is up, but in no mesh."""


class MeshSample(NamedTuple):
    leader: str | None
    """The host that most members follow."""
    followers: int
    members: int
    running: int
    least_alive: int
    median_alive: int
    most_alive: int
    """The minimum, median and maximum, over the running members, of how many members each considers alive."""


class Sample(NamedTuple):
    at: float
    messages: int
    volume: int
    """The messages and bytes since the previous sample."""
    busiest: int
    """Bytes per second of the host that sent most."""
    meshes: list[MeshSample]


class HostSample(NamedTuple):
    state: str
    meshes: list[int]
    """Indexes into `TimeSeries.meshes`."""
    relay: str | None


class TimeSeries:
    def __init__(self, truth: GroundTruth, testbed: Testbed) -> None:
        self._truth = truth
        self._testbed = testbed
        self.meshes = tuple(truth.members)
        self.before: dict[str, HostSample] = {}
        """Each host at the start of the timeline. `after` has the same for its end."""
        self.after: dict[str, HostSample] = {}
        self.transitions: list[tuple[float, str, str]] = []
        """The time, a host, and its new state."""
        self.acts: list[tuple[float, int, bool]] = []
        """The applied actions, as (time, event index, whether it was an undo)."""
        self.samples: list[Sample] = []
        self._states: dict[str, str] = {}
        self._seconds_per_sample = 1
        self._skipped = 0
        self._sent: dict[str, tuple[int, int]] = {}
        """The messages and bytes that each host had sent at the last sample."""
        self._sampled_at = 0.0

    def begin(self) -> None:
        """Take the first sample. Call this when setup is complete."""
        self.before = {host: self._host_sample(host) for host in self._truth.hosts}
        self._states = {host: sample.state for host, sample in self.before.items()}
        self._sent = self._testbed.sent()
        self._take_sample(0.0)

    def end(self) -> None:
        self.after = {host: self._host_sample(host) for host in self._truth.hosts}

    def done(self, act: ResolvedAction, event: int, now: float) -> None:
        """Record an applied action. `event` is its index in the timeline."""
        if len(self.acts) < MAX_CHANGES:
            self.acts.append((round(now, 6), event, act.undo))

        # A certificate expires once all clocks agree, so one clock's jump can remove other members.
        affected = self._truth.hosts if isinstance(act.action, a.Clock) else act.hosts
        for host in affected:
            state = self._state(host)
            if state != self._states[host] and len(self.transitions) < MAX_CHANGES:
                self.transitions.append((round(now, 6), host, state))
            self._states[host] = state

    def sample(self) -> None:
        """Call this once a second."""
        self._skipped += 1
        if self._skipped >= self._seconds_per_sample:
            self._take_sample(self._testbed.now)

    def record(self) -> dict[str, Any]:
        """The series as JSON for the run's record, where `turns` are `transitions` and `deeds` are `acts`."""
        return {
            "meshes": self.meshes,
            "before": list(self.before.values()),
            "after": list(self.after.values()),
            "turns": self.transitions,
            "deeds": self.acts,
            "samples": self.samples,
        }

    def _take_sample(self, now: float) -> None:
        sent = self._testbed.sent()
        seconds = now - self._sampled_at
        messages = 0
        volumes: list[int] = []
        for host, (count, volume) in sent.items():
            count_before, volume_before = self._sent[host]
            messages += max(0, count - count_before)
            volumes.append(max(0, volume - volume_before))
        busiest = round(max(volumes) / seconds) if seconds else 0
        meshes = [self._mesh_sample(mesh) for mesh in self.meshes]
        self.samples.append(Sample(round(now, 3), messages, sum(volumes), busiest, meshes))
        self._sent = sent
        self._sampled_at = now
        self._skipped = 0
        if len(self.samples) > MAX_SAMPLES:
            self._downsample()

    def _downsample(self) -> None:
        """Merge each pair of samples into one, at the time of the later sample."""
        first, *later = self.samples
        self.samples = [first]
        for one, other in zip(later[::2], later[1::2], strict=True):
            messages = one.messages + other.messages
            volume = one.volume + other.volume
            busiest = max(one.busiest, other.busiest)
            self.samples.append(Sample(other.at, messages, volume, busiest, other.meshes))
        self._seconds_per_sample *= 2

    def _mesh_sample(self, mesh: str) -> MeshSample:
        running = self._truth.running_members(mesh)
        members = self._truth.members[mesh]
        views = [view for view in (self._testbed.daemon_view(host, mesh) for host in running) if view is not None]
        leader, followers = most_followed_leader(views)

        # `silent` has the members that a daemon considers dead. Equal sets are intersected only once.
        dead_sets = Counter(view.silent for view in views)
        alive: list[int] = []
        for silent, daemon_count in dead_sets.items():
            considered_alive = len(members) - len(members & silent)
            alive += [considered_alive] * daemon_count

        return MeshSample(
            leader=leader,
            followers=followers,
            members=len(members),
            running=len(running),
            least_alive=min(alive, default=0),
            median_alive=median_low(alive) if alive else 0,
            most_alive=max(alive, default=0),
        )

    def _state(self, host: str) -> str:
        state = self._truth.host_states[host]
        member = any(host in members for members in self._truth.members.values())
        return state.value if member or state in (HostState.OFF, HostState.DOWN) else OUTSIDE

    def _host_sample(self, host: str) -> HostSample:
        truth = self._truth
        meshes = [index for index, mesh in enumerate(self.meshes) if host in truth.members[mesh]]
        has_relay = truth.groups[host].role == "client" and truth.running(host)
        return HostSample(self._state(host), meshes, self._testbed.relay(host) if has_relay else None)
