"""Defines the script verbs that inject network faults or generate traffic.
Each class is one verb, and its docstring appears in the JSON schema (see `actions.py`)."""

from dataclasses import dataclass
from typing import Annotated

from scenarios.script.selectors import EVERYONE, Rest, Selection
from scenarios.script.values import FOREVER, MAX_COUNT, Hosts, Lasts, LastsAlone, Seconds, Share, Sides
from scenarios.script.verb import Category, LastingFault, LinkFeature, RandomFault, Verb, VisibleChange

BETWEEN_PACKETS = Seconds(0.5)
FLAP_DOWN = Seconds(2.0)
FLAP_UP = Seconds(5.0)
MIN_INTERVAL = 0.05
"""In seconds. The shortest interval at which something may be repeated."""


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
    # With more loss, a member of a small mesh can miss four heartbeats in a row, and be declared dead.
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


@dataclass(frozen=True, slots=True)
class Traffic(Verb):
    """Sends packets from these hosts to others at regular intervals, for `outage`, `packet-loss` and `latency`."""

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
