"""Defines the script verbs that act on a host: its daemon, clocks, disk, address and uplink.
Each class is one verb, and its docstring appears in the JSON schema (see `actions.py`)."""

from dataclasses import dataclass
from typing import Annotated

from scenarios.script.selectors import Selection
from scenarios.script.values import AT_ONCE, FOREVER, Every, Factor, Hosts, Lasts, LastsAlone, Offset, Seconds, Share
from scenarios.script.verb import Category, LastingFault, RandomFault, Verb, VisibleChange

DEFAULT_DOWNTIME = Seconds(1.0)
NO_JUMP = Offset(0.0)
NO_DRIFT = Factor(1.0)


@dataclass(frozen=True, slots=True)
class HostVerb(Verb):
    """The fields of verbs that only name their hosts."""

    hosts: Hosts
    every: Every = AT_ONCE


class Start(HostVerb):
    """Starts the daemon with the disk that it had. A host that is off is switched on first."""

    category = Category.REPAIR
    visible_change = VisibleChange.HOSTS_BACK


class Stop(HostVerb):
    """Stops the daemon as a service manager does: it removes its interfaces. A paused daemon does so when it is
    resumed."""

    visible_change = VisibleChange.HOSTS_GONE


class Kill(HostVerb):
    """Kills the daemon like `kill -9`. Its host stays up, resets connections and refuses new ones. Its tunnels stay."""

    visible_change = VisibleChange.HOSTS_GONE


class PowerOff(HostVerb):
    """The host loses power without warning. Its disk stays."""

    visible_change = VisibleChange.HOSTS_GONE


@dataclass(frozen=True, slots=True)
class Pause(LastingFault):
    """Stops the daemon like SIGSTOP. Messages to it wait."""

    hosts: Hosts
    lasts: Lasts = FOREVER
    every: Every = AT_ONCE

    visible_change = VisibleChange.HOSTS_GONE
    in_random_scripts = RandomFault(2, "peers", (0.5, 2, 5, 12, 40), ("pause: {hosts: HOSTS, lasts: SECONDS}",))

    def is_ended_by(self, later: Verb) -> bool:
        return isinstance(later, Resume)


class Resume(HostVerb):
    """Lets a paused daemon go on, like SIGCONT."""

    category = Category.REPAIR
    visible_change = VisibleChange.HOSTS_BACK


@dataclass(frozen=True, slots=True)
class Throttle(LastingFault):
    """Gives these hosts another share of a core. Their daemons are late, but count as alive."""

    hosts: Hosts
    to: Annotated[Share, "the share of a core"]
    lasts: LastsAlone = FOREVER

    def mistake(self) -> tuple[str, str] | None:
        return None if self.to else ("leaves no processor time", "more than 0 %, or `pause`")


@dataclass(frozen=True, slots=True)
class Restart(Verb):
    """Stops the daemon as `stop` does, then starts it again."""

    hosts: Hosts
    every: Every = AT_ONCE
    away: Annotated[Seconds, "how long it is down in between"] = DEFAULT_DOWNTIME

    visible_change = VisibleChange.HOSTS_BACK

    @property
    def busy_for(self) -> float:
        return self.away


class Roam(HostVerb):
    """Gives the host another address. Its connections are lost. A peer announces its new address at once."""


class NatRebind(HostVerb):
    """The NATs of these hosts (in groups with `nat: yes`) forget all mappings. Nothing reaches a host until it has sent
    something."""


@dataclass(frozen=True, slots=True)
class Clock(Verb):
    """Makes the clocks of the host wrong: the wall clock jumps, and the monotonic clock runs at another speed."""

    hosts: Hosts
    jump: Annotated[Offset, "by how much the wall clock jumps"] = NO_JUMP
    drift: Annotated[Factor, "how many seconds the monotonic clock counts in a second"] = NO_DRIFT

    visible_change = VisibleChange.LIVENESS
    stays = True

    def is_ended_by(self, later: Verb) -> bool:
        if not isinstance(later, Clock):
            return False
        jumps_back = self.jump == NO_JUMP or self.jump * later.jump < 0
        return jumps_back and NO_DRIFT in (self.drift, later.drift)


@dataclass(frozen=True, slots=True)
class DiskFull(LastingFault):
    """The disk refuses every write."""

    hosts: Hosts
    lasts: LastsAlone = FOREVER

    in_random_scripts = RandomFault(1, "peers", (10, 40, 90), ("disk-full: {hosts: HOSTS, lasts: SECONDS}",))


@dataclass(frozen=True, slots=True)
class DropOffloaded(LastingFault):
    """The kernels of these relays drop the packets that they should forward. Those that their daemons forward pass."""

    hosts: Hosts
    lasts: LastsAlone = FOREVER


@dataclass(frozen=True, slots=True)
class CorruptState(Verb):
    """Makes the database on the disk unreadable. The keys stay. The daemon notices at its next start."""

    hosts: Hosts


@dataclass(frozen=True, slots=True)
class CopyState(Verb):
    """Gives these hosts, whose daemons are down, a copy of another host's state directory and configuration, like a
    cloned virtual machine: the same keys, name and meshes at another address."""

    hosts: Hosts
    of: Annotated[Selection, "the host to copy from"]


@dataclass(frozen=True, slots=True)
class Advertise(Verb):
    """The probe of these hosts succeeds again, so they advertise what is behind them (`advertises` of their group).
    The program behind the service address (`serve`) runs again."""

    hosts: Hosts

    category = Category.REPAIR


@dataclass(frozen=True, slots=True)
class Withdraw(Verb):
    """The probe of these hosts fails, so they withdraw what is behind them. The program behind the service address
    (`serve`) dies."""

    hosts: Hosts

    stays = True

    def is_ended_by(self, later: Verb) -> bool:
        return isinstance(later, Advertise)
