"""The verbs of a script: everything that can be done to hosts and to the network between them.

Each verb is one class, `PowerOff` for `power-off`. Its docstring is its description in the schema for editors, and its
fields are the fields of the verb. The value of the first field can be written alone: `kill: leader`.

To add a verb:

1. Add its class here and to `Action`. It declares the facts of `verb.py`, from which the director, the checks, the
   reports and the search for failures know how to treat it. `Loss` is an example of a fault that lasts.
2. Carry it out in `simulated/actions.py` and `real/actions.py`. A `Command` goes into
   `scenarios/runner/mesh_commands.py`.
3. Add an example to `docs/internals/scenarios.md`, and a script to `library/`.
4. Run `python -m tests.scenarios.schema >docs/scenario.schema.json`.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from scenarios.script.selectors import EVERYONE, Rest, Selection
from scenarios.script.values import (
    FIRST_MESH,
    MAX_COUNT,
    Count,
    Factor,
    Mesh,
    Offset,
    Seconds,
    Share,
    Sides,
    classes_by_keyword,
)
from scenarios.script.verb import Category, Command, LastingFault, LinkFeature, RandomFault, Verb, VisibleChange

Hosts = Annotated[Selection, "which hosts"]
Every = Annotated[Seconds, "the time between one host and the next; 0 is all at once"]
Lasts = Annotated[Seconds, "how long it lasts; 0 is until another event ends it"]
LastsAlone = Annotated[Seconds, "how long it lasts; 0 is to the end of the run"]
FOREVER = Seconds(0.0)
AT_ONCE = Seconds(0.0)
DEFAULT_DOWNTIME = Seconds(1.0)
AN_HOUR = Seconds(3600.0)
BETWEEN_PACKETS = Seconds(0.5)
FLAP_DOWN = Seconds(2.0)
FLAP_UP = Seconds(5.0)
FOUNDER = Selection(())
NO_JUMP = Offset(0.0)
NO_DRIFT = Factor(1.0)
MIN_INTERVAL = 0.05
"""In seconds. The shortest interval at which something may be repeated."""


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


class Cut(Verb):
    """A fault that drops the packets between some hosts until `heal`."""

    visible_change = VisibleChange.LIVENESS
    needs = LinkFeature.DROP
    stays = True

    def is_ended_by(self, later: Verb) -> bool:
        return isinstance(later, Heal)


@dataclass(frozen=True, slots=True)
class Partition(Cut):
    """Hosts on different sides cannot reach each other. Hosts on no side can reach only each other."""

    sides: Annotated[Sides, "two or more lists of hosts"]

    def mistake(self) -> tuple[str, str] | None:
        if len(self.sides) < 2:
            return f"has {len(self.sides)} sides", "at least two"
        if sum(Rest() in side for side in self.sides) > 1:
            return "has `rest` twice", "it once"
        return None


@dataclass(frozen=True, slots=True)
class Heal(Verb):
    """Ends `partition`, `isolate` and `block`."""

    hosts: Annotated[Selection, "which hosts; only everyone is possible"] = EVERYONE

    category = Category.REPAIR
    visible_change = VisibleChange.LIVENESS
    affects_network = True

    def mistake(self) -> tuple[str, str] | None:
        if self.hosts != EVERYONE:
            return "always heals all hosts", "`heal:` without hosts"
        return None


@dataclass(frozen=True, slots=True)
class Isolate(Cut):
    """Cuts one direction: nothing that these hosts send arrives, but they receive everything; or the opposite."""

    hosts: Hosts
    receiving: Annotated[bool, "yes for the opposite: they receive nothing, but what they send arrives"] = False

    visible_change = VisibleChange.HOSTS_CUT_OFF


@dataclass(frozen=True, slots=True)
class Block(Cut):
    """Blocks everything between these hosts and others, or only UDP, which WireGuard uses. `heal` ends it."""

    hosts: Hosts
    to: Annotated[Selection, "on the other side"] = EVERYONE
    only_udp: Annotated[bool, "whether all else gets through"] = False


@dataclass(frozen=True, slots=True)
class Loss(LastingFault):
    """Loses this share of all messages. 0 % ends it."""

    share: Annotated[Share, "of the messages"]
    hosts: Annotated[Selection, "whose links, both ways"] = EVERYONE
    lasts: Lasts = FOREVER

    needs = LinkFeature.DROP_AT_RANDOM
    affects_network = True
    # With more loss, a member of a small mesh sometimes loses four heartbeats in a row, and is thought dead.
    in_random_scripts = RandomFault(2, "network", (10, 30, 90), ("loss: {share: 2 %, lasts: SECONDS}",))

    @property
    def only_ends(self) -> bool:
        return not self.share

    @property
    def cuts_link(self) -> bool:
        return self.share >= 1


@dataclass(frozen=True, slots=True)
class Delay(LastingFault):
    """Delays each message. 0 ends it."""

    by: Annotated[Seconds, "how much, in each direction"]
    hosts: Annotated[Selection, "whose links, both ways"] = EVERYONE
    lasts: Lasts = FOREVER

    needs = LinkFeature.DELAY
    affects_network = True
    in_random_scripts = RandomFault(1, "network", (10, 30, 90), ("delay: {by: 100 ms, lasts: SECONDS}",))

    @property
    def only_ends(self) -> bool:
        return not self.by


@dataclass(frozen=True, slots=True)
class Duplicate(LastingFault):
    """Delivers this share of all messages twice. 0 % ends it."""

    share: Annotated[Share, "of the messages"]
    lasts: Lasts = FOREVER

    needs = LinkFeature.DUPLICATE
    in_random_scripts = RandomFault(1, "network", (10, 60), ("duplicate: {share: 10 %, lasts: SECONDS}",))

    @property
    def only_ends(self) -> bool:
        return not self.share


@dataclass(frozen=True, slots=True)
class Reorder(LastingFault):
    """Makes this share of all messages up to twenty times as slow, so that later ones overtake them. 0 % ends it."""

    share: Annotated[Share, "of the messages"]
    lasts: Lasts = FOREVER

    needs = LinkFeature.DELAY
    in_random_scripts = RandomFault(2, "network", (10, 60), ("reorder: {share: 5 %, lasts: SECONDS}",))

    @property
    def only_ends(self) -> bool:
        return not self.share


@dataclass(frozen=True, slots=True)
class Flap(LastingFault):
    """Takes the link down and up again and again."""

    hosts: Hosts
    lasts: Annotated[Seconds, "how long this goes on; afterwards the link is up"]
    down: Annotated[Seconds, "how long it is down each time"] = FLAP_DOWN
    up: Annotated[Seconds, "how long it is up each time"] = FLAP_UP

    visible_change = VisibleChange.HOSTS_CUT_OFF
    cuts_link = True
    in_random_scripts = RandomFault(2, "peers", (10, 30, 60), ("flap: {hosts: HOSTS, lasts: SECONDS}",))

    @property
    def busy_for(self) -> float:
        return self.lasts

    def mistake(self) -> tuple[str, str] | None:
        if not self.lasts or min(self.down, self.up) < MIN_INTERVAL or self.lasts > MAX_COUNT * (self.down + self.up):
            wrong = f"is down {self.down:g} s and up {self.up:g} s, for {self.lasts:g} s"
            return wrong, f"{MIN_INTERVAL:g} s or longer each, at most {MAX_COUNT} times"
        return None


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
class Join(Command):
    """These hosts join a mesh. Its founder invites them with one token that has as many uses."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH
    every: Every = AT_ONCE

    category = Category.REPAIR
    visible_change = VisibleChange.MEMBERSHIP


@dataclass(frozen=True, slots=True)
class Leave(Command):
    """These hosts leave a mesh."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH
    every: Every = AT_ONCE

    visible_change = VisibleChange.MEMBERSHIP


@dataclass(frozen=True, slots=True)
class Invite(Command):
    """The founder makes a token. Later `join`s of this mesh use it."""

    uses: Annotated[Count, "how many hosts can use it"]
    mesh: Mesh = FIRST_MESH
    expires: Annotated[Seconds, "after this time it is refused"] = AN_HOUR
    ephemeral: Annotated[bool, "whether its users leave at `stop` and `restart`, and are hidden when dead"] = False


@dataclass(frozen=True, slots=True)
class Evict(Command):
    """The founder, who is an admin, evicts these hosts."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH

    category = Category.FAULT
    visible_change = VisibleChange.MEMBERSHIP


@dataclass(frozen=True, slots=True)
class MakeAdmin(Command):
    """The founder makes these hosts admins."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class Rules(Command):
    """An admin gives a mesh rules that allow everything, or nothing."""

    allow: Annotated[bool, "whether they allow everything"]
    mesh: Mesh = FIRST_MESH
    hosts: Annotated[Selection, "the admin; by default the founder"] = FOUNDER


@dataclass(frozen=True, slots=True)
class Advertise(Verb):
    """The probe of these hosts succeeds again, so they advertise what is behind them (`advertises` of their group)."""

    hosts: Hosts

    category = Category.REPAIR


@dataclass(frozen=True, slots=True)
class Withdraw(Verb):
    """The probe of these hosts fails, so they withdraw what is behind them."""

    hosts: Hosts

    stays = True

    def is_ended_by(self, later: Verb) -> bool:
        return isinstance(later, Advertise)


@dataclass(frozen=True, slots=True)
class Traffic(Verb):
    """Sends packets from these hosts to others at regular intervals, for the check `outage`."""

    hosts: Annotated[Selection, "who sends"]
    to: Annotated[Selection, "to whom; if there are many pairs, 100 are drawn"]
    lasts: LastsAlone = FOREVER
    each: Annotated[Seconds, "time between two packets"] = BETWEEN_PACKETS

    category = Category.OTHER

    @property
    def stays(self) -> bool:
        return not self.lasts

    def mistake(self) -> tuple[str, str] | None:
        if self.each < MIN_INTERVAL:
            return f"has {self.each:g} s between two packets", f"{MIN_INTERVAL:g} s or longer"
        return None


Action = (
    Start | Stop | Kill | PowerOff | Pause | Resume | Restart | Partition | Heal | Isolate | Block | Loss | Delay
    | Duplicate | Reorder | Flap | Roam | NatRebind | Clock | DiskFull | CorruptState | CopyState | Join | Leave
    | Invite | Evict | MakeAdmin | Rules | Advertise | Withdraw | Traffic | Throttle
)  # fmt: skip
VERBS: dict[str, type[Action]] = classes_by_keyword(Action)
WORDS = {kind: word for word, kind in VERBS.items()}
