"""Defines `Testbed`, the interface through which the runner injects faults and observes daemons.

There is a simulated and a real implementation (`--world`). Before the run, `limits` lists what a testbed cannot do or
observe. Hosts are identified by their names in the script. Times are seconds since the end of setup.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv6Network
from typing import Protocol

from scenarios.runner.traffic import Traffic
from scenarios.script.actions import Action


@dataclass(frozen=True, slots=True)
class ResolvedAction:
    """An action of a script, with its selectors resolved to hosts."""

    action: Action
    hosts: tuple[str, ...] = ()
    sides: tuple[tuple[str, ...], ...] = ()
    """For `partition`. Together they contain all hosts."""
    pairs: tuple[tuple[str, str], ...] = ()
    """For `traffic` and `block`."""
    original: str = ""
    """For `copy-state`: the host to copy from."""
    allowed: tuple[str, ...] = ()
    """For `rules` with `only`."""
    since: float = 0.0
    """For `recover`: a time just before the first event to undo."""
    undo: bool = False
    """Whether to revert the action, because its duration has elapsed."""


@dataclass(frozen=True, slots=True)
class Limitation:
    """A part of a script that a testbed cannot execute or observe."""

    line: int
    what: str
    why: str
    fatal: bool
    """Whether the script cannot run without it. Otherwise the run is only less exact, or a check is incomplete."""
    about: str = ""
    """The incompletely checked expectation, as in `Verdict.about`."""


@dataclass(frozen=True, slots=True)
class DaemonView:
    """A daemon's view of one of its meshes."""

    digest: Hashable
    """Equal for two daemons that have the same membership documents."""
    silent: frozenset[str]
    """The members that the daemon considers dead, or whose daemons it considers down."""
    leader: str | None


def most_followed_leader(views: Iterable[DaemonView | None]) -> tuple[str | None, int]:
    """The leader that most daemons follow, and the number of its followers. The first name wins a tie."""
    votes = Counter(view.leader for view in views if view is not None and view.leader is not None)
    return min(votes.items(), key=lambda each: (-each[1], each[0]), default=(None, 0))


@dataclass(frozen=True, slots=True)
class PacketPath:
    hosts: tuple[str, ...]
    """The sender, followed by each host that got the packet."""
    arrived: bool
    end: str
    """A description of the outcome."""


class Observer(Protocol):
    """Callbacks for events that polling would miss."""

    def report_liveness(
        self, host: str, mesh: str, gone: tuple[str, ...], back: tuple[str, ...], pruned: tuple[str, ...]
    ) -> None:
        """A daemon now considers the members `gone` dead or down and `back` alive, and has pruned `pruned`."""

    def report_loop(self, path: tuple[str, ...]) -> None:
        """A packet would loop along this path."""

    def report_problem(self, host: str, what: str) -> None:
        """A daemon has refused a request or reported a problem."""


class Testbed(Protocol):
    limits: list[Limitation]
    traffic: Traffic

    @property
    def now(self) -> float: ...

    def set_up(self, observer: Observer) -> None:
        """Create the hosts and their meshes, and wait until they are idle. That moment is time 0."""

    def run(self, seconds: float) -> None:
        """Advance time. Raises `LocalError` if a daemon crashes."""

    def do(self, act: ResolvedAction) -> None:
        """Apply any action except `traffic`. Raises `LocalError` if it is refused."""

    def close(self) -> None: ...

    def daemon_view(self, host: str, mesh: str) -> DaemonView | None:
        """A daemon's view of a mesh. None if it is not up, or not in that mesh."""

    def members(self, host: str, mesh: str) -> Mapping[str, str]:
        """The overlay addresses of all members that a host knows, by name."""

    def is_member(self, host: str, mesh: str, name: str) -> bool:
        """Whether a host knows another one as a member."""

    def has_record(self, host: str, mesh: str, name: str) -> bool | None:
        """Whether a host stores another one's node record, member or not. None if the testbed cannot tell."""

    def succession(self, mesh: str) -> tuple[str, ...]:
        """The peers of a mesh in the order in which they would become leader."""

    def relay(self, client: str) -> str | None:
        """The peer through which a client is reached, as the client itself sees it."""

    def ping_pairs(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """Ping between all these pairs concurrently. The returned paths may omit intermediate hosts."""

    def traceroutes(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """Like `ping_pairs`, but with all hosts that relay the packets."""

    def path(self, sender: str, to: str) -> str:
        """How `sender` reaches `to`, as `smeg-cli members` shows it: `direct`, `relay`, `tcp` or `none`."""

    def trace_to_prefix(self, senders: Sequence[str], prefix: IPv6Network) -> list[PacketPath]:
        """Trace packets to an advertised prefix. They have arrived if the last host forwards them out of the mesh."""

    def connect_to_service(self, senders: Sequence[str]) -> list[PacketPath]:
        """Connect to the service address of `serve`. A path has arrived if a program on its last host answers."""

    def interfaces(self, host: str) -> int:
        """The number of WireGuard interfaces on a host."""

    def deepest_queue(self) -> int:
        """The peak length of any actor's inbox."""

    def largest_memory(self) -> float | None:
        """The memory of the largest daemon in MiB. None if it cannot be measured."""

    def sent(self) -> dict[str, tuple[int, int]]:
        """The messages and bytes that each host has sent so far."""

    def marks(self) -> tuple[str, ...]:
        """A digest of the event trace after each second, for comparing replays. Empty on the real testbed."""
