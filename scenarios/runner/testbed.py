"""`Testbed` is the interface of the world in which a script is played: its actions and its observations.

A script can be played in two worlds. Before the run, `limits` lists what a world cannot do or observe. Hosts have the
names that the script gives them. Times are seconds since the meshes were formed and idle.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv6Network
from typing import Protocol

from scenarios.runner.traffic import Traffic
from scenarios.script.actions import Action


@dataclass(frozen=True, slots=True)
class ResolvedAction:
    """An action to be carried out now, and the hosts that were chosen for it."""

    action: Action
    hosts: tuple[str, ...] = ()
    sides: tuple[tuple[str, ...], ...] = ()
    """For `partition`. Together they contain all hosts."""
    pairs: tuple[tuple[str, str], ...] = ()
    """For `traffic` and `block`."""
    original: str = ""
    """For `copy-state`: the host to copy from."""
    undo: bool = False
    """Whether to end the action, because its time is over."""


@dataclass(frozen=True, slots=True)
class Limitation:
    """Something in a script that a world cannot do, or cannot observe."""

    line: int
    what: str
    why: str
    fatal: bool
    """Whether the script is pointless without it. Otherwise only a verdict is missing."""
    about: str = ""
    """The expectation that cannot be observed completely, as its verdict names it."""


@dataclass(frozen=True, slots=True)
class DaemonView:
    """A daemon's view of one of its meshes."""

    digest: Hashable
    """Equal for two daemons that have the same documents."""
    silent: frozenset[str]
    """The members that the daemon thinks dead, or whose daemons it thinks down."""
    leader: str | None


def most_followed_leader(views: Iterable[DaemonView | None]) -> tuple[str | None, int]:
    """The leader that most daemons follow, and their number."""
    votes = Counter(view.leader for view in views if view is not None and view.leader is not None)
    return min(votes.items(), key=lambda each: (-each[1], each[0]), default=(None, 0))


@dataclass(frozen=True, slots=True)
class PacketPath:
    hosts: tuple[str, ...]
    """The sender, followed by each host that got the packet."""
    arrived: bool
    end: str
    """The outcome, in words."""


class Observer(Protocol):
    """Callbacks for events that polling would miss."""

    def report_liveness(
        self, host: str, mesh: str, gone: tuple[str, ...], back: tuple[str, ...], pruned: tuple[str, ...]
    ) -> None:
        """From now on, a daemon thinks the members `gone` dead, or their daemons down, and the members `back` alive. It
        prunes the members `pruned`."""

    def report_loop(self, path: tuple[str, ...]) -> None:
        """A packet would loop."""

    def noticed(self, host: str, what: str) -> None:
        """A daemon has reported a refusal or an alarm."""


class Testbed(Protocol):
    limits: list[Limitation]
    traffic: Traffic

    @property
    def now(self) -> float: ...

    def set_up(self, observer: Observer) -> None:
        """Make the hosts and their meshes, and wait until they are idle. That is time 0."""

    def run(self, seconds: float) -> None:
        """Let time pass. Raises `LocalError` if a daemon fails by itself."""

    def do(self, act: ResolvedAction) -> None:
        """Carry out any action but `traffic`. Raises `LocalError` if it is refused."""

    def close(self) -> None: ...

    def seen(self, host: str, mesh: str) -> DaemonView | None:
        """A daemon's view of a mesh. None if it is not up, or not in that mesh."""

    def members(self, host: str, mesh: str) -> Mapping[str, str]:
        """The addresses in the overlay of all members that a host knows, by name."""

    def is_member(self, host: str, mesh: str, name: str) -> bool:
        """Whether a host knows another one as a member."""

    def has_record(self, host: str, mesh: str, name: str) -> bool | None:
        """Whether a host has the record of another one, member or not. None if this world cannot tell."""

    def succession(self, mesh: str) -> tuple[str, ...]:
        """The peers of a mesh in the order in which they lead."""

    def relay(self, client: str) -> str | None:
        """The peer through which a client is reached, as the client itself sees it."""

    def ping_pairs(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """The paths of packets between these pairs of hosts, all at the same time. Hosts between the ends may be left
        out."""

    def traceroutes(self, pairs: Sequence[tuple[str, str]]) -> list[PacketPath]:
        """Like `ping_pairs`, but with all hosts that relay the packets."""

    def path(self, sender: str, to: str) -> str:
        """How `sender` reaches `to`, as its daemon shows it to people: `direct`, `relay`, `tcp` or `none`."""

    def trace_to_prefix(self, senders: Sequence[str], prefix: IPv6Network) -> list[PacketPath]:
        """The paths of packets to a network behind a member, as far as this world has hosts. A packet has arrived if
        the last host sends it out of this world."""

    def interfaces(self, host: str) -> int:
        """How many WireGuard interfaces a host has."""

    def deepest_queue(self) -> int:
        """The most messages that ever waited for one actor."""

    def largest_memory(self) -> float | None:
        """The memory of the largest daemon in MiB. None if it cannot be measured."""

    def sent(self) -> dict[str, tuple[int, int]]:
        """The messages and bytes that each host has sent so far."""

    def marks(self) -> tuple[str, ...]:
        """For each full second, a digest of everything that had happened by then. Equal runs have equal digests. Empty
        in a world where no two runs are equal."""
