"""Draws random faults from a table of everything that the simulated world can play and undo.

Faults may overlap. But a host has at most one of them at a time, and so has the network of each kind. At most a third
of the peers of a mesh are away at the same time, except in a catastrophe.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from scenarios.script.model import Begins
from scenarios.searching.drawn_hosts import Topology


@dataclass(frozen=True, slots=True)
class Fault:
    weight: int
    """How often it is drawn, compared with the others."""
    whom: str
    """The hosts with this fault. `Faults` chooses them."""
    lasts: tuple[float, ...]
    """seconds, one of which is drawn."""
    events: tuple[str, ...]
    """The events that begin and end it. WHO stands for its hosts, MESH for their mesh, SECONDS for its length, and
    NAME for its first event."""


AWAY = (2, 5, 20, 45, 60)
FAULTS = (
    Fault(2, "peers", AWAY, ("power-off: WHO", "start: of NAME")),
    Fault(2, "peers", AWAY, ("kill: WHO", "start: of NAME")),
    Fault(1, "peers", AWAY, ("stop: WHO", "start: {hosts: of NAME, every: 1 s}")),
    Fault(1, "peers", (11, 31), ("power-off: WHO", "corrupt-state: of NAME", "start: of NAME")),
    Fault(2, "peers", (0.2, 1, 5, 20), ("restart: {hosts: WHO, away: SECONDS}",)),
    Fault(2, "peers", (0.5, 2, 5, 12, 40), ("pause: {hosts: WHO, lasts: SECONDS}",)),
    Fault(2, "peers", (10, 30, 60), ("flap: {hosts: WHO, lasts: SECONDS}",)),
    Fault(1, "peers", (10, 40, 90), ("disk-full: {hosts: WHO, lasts: SECONDS}",)),
    Fault(1, "peers", (1,), ("clock: {hosts: WHO, jump: -10 min, drift: 1.005}",)),
    Fault(1, "clients", AWAY, ("power-off: WHO", "start: of NAME")),
    Fault(1, "clients", (1,), ("roam: WHO",)),
    Fault(1, "clients", (1,), ("nat-rebind: WHO",)),
    Fault(1, "cut off", (2, 10, 40), ("isolate: WHO", "heal: ")),
    Fault(1, "cut off", (2, 10, 40), ("isolate: {hosts: WHO, receiving: yes}", "heal: ")),
    Fault(2, "one side", (1, 4, 12, 40, 90), ("partition: [WHO, rest]", "heal: ")),
    # With more loss in small meshes, a living member is sometimes thought dead, because four heartbeats in a row are
    # lost.
    Fault(2, "network", (10, 30, 90), ("loss: {share: 2 %, lasts: SECONDS}",)),
    Fault(1, "network", (10, 30, 90), ("delay: {by: 100 ms, lasts: SECONDS}",)),
    Fault(1, "network", (10, 60), ("duplicate: {share: 10 %, lasts: SECONDS}",)),
    Fault(2, "network", (10, 60), ("reorder: {share: 5 %, lasts: SECONDS}",)),
    Fault(4, "exit", (3, 20), ("withdraw: WHO", "advertise: WHO")),
    Fault(2, "guests", (15,), ("join: {hosts: WHO, mesh: MESH}",)),
    Fault(1, "member", (15,), ("leave: {hosts: WHO, mesh: MESH}",)),
    Fault(1, "member", (15,), ("evict: {hosts: WHO, mesh: MESH}",)),
    Fault(6, "most", (1, 10, 60), ("power-off: WHO", "start: {hosts: of NAME, every: 0.5 s}")),
    Fault(6, "most", (1, 10, 60), ("kill: WHO", "start: of NAME")),
)
CATASTROPHES = 0.1
"""The share of the scripts in which most hosts may be away for a while."""
GAPS = (0, 0, 1, 2, 3, 5, 8, 15, 30, 60)
"""seconds between two faults."""
REST = 10.0
"""seconds after a fault in which its hosts have no other one."""
KNOWN_WITHIN = 15.0
"""seconds within which all members know who is gone if nothing else is wrong, in addition to five heartbeat
intervals."""
MOVED_WITHIN = 12.0
"""seconds within which all members know who has joined or left."""
ALL = "all"
"""Stands for all hosts, where it is not known by name which of them have a fault."""


class Faults:
    def __init__(self, chance: Random, topology: Topology, interval: float) -> None:
        """`interval`: seconds between two heartbeats."""
        self._chance = chance
        self._topology = topology
        self._interval = interval
        self.catastrophe = chance.random() < CATASTROPHES
        self.events: list[tuple[float, str, str]] = []
        """The seconds at which each event happens, its text, and its name."""
        self.known: list[tuple[str, str, float]] = []
        """Events of which all members of a mesh must know: the event, the mesh, and the seconds that it may take."""
        self.left: set[str] = set()
        """Hosts that have left a mesh or were evicted."""
        self._guests = topology.names(begins=Begins.OUTSIDE)
        self._at = 5.0
        self._busy: dict[str, float] = {}
        """By host, or by part of the network: until when it has a fault."""

    def add_random(self) -> None:
        """Add a random fault, unless it is impossible now. Then let some time pass."""
        faults = [fault for fault in FAULTS if fault.whom != "most" or self.catastrophe]
        (fault,) = self._chance.choices(faults, [fault.weight for fault in faults])
        mesh = self._chance.choice(list(self._topology.meshes))
        who, taken = self._whom(fault, mesh)
        if taken:
            self._add(fault, mesh, who, taken)
        self._at = round(self._at + self._chance.choice(GAPS), 3)

    def quiet_at(self) -> float:
        """The time in seconds at which all faults are over."""
        return round(max([self._at, *self._busy.values()]) + 1.0, 3)

    def _add(self, fault: Fault, mesh: str, who: str, taken: list[str]) -> None:
        calm, lasts = self._is_calm(), self._chance.choice(fault.lasts)
        verb = fault.events[0].partition(":")[0]
        name = f"{verb}-{len(self.events) + 1}"
        if fault.whom in ("guests", "member"):
            self.known.append((name, mesh, MOVED_WITHIN))
        elif calm and fault.whom == "peers" and fault.lasts == AWAY and mesh in self._meshes_of(who):
            within = KNOWN_WITHIN + 5 * self._interval
            self.known.append((name, mesh, within))
            lasts = within + 5.0
        last = len(fault.events) - 1
        for number, text in enumerate(fault.events):
            at = self._at + (lasts if number and number == last else 0.5 * number)
            for word, value in (("WHO", who), ("MESH", mesh), ("SECONDS", f"{lasts:g} s"), ("NAME", name)):
                text = text.replace(word, value)
            self.events.append((round(at, 3), text, name if not number else f"{name}-{number}"))
        self._busy.update(dict.fromkeys(taken, self._at + lasts + REST))
        if self.known and self.known[-1][0] == name:
            # Nothing else happens until all know it.
            self._at = round(self._at + lasts, 3)

    def _meshes_of(self, who: str) -> list[str]:
        """The meshes that certainly have one of these hosts, which are written as in a script."""
        groups = {name.rpartition("-")[0] for name in who.strip("[]").split(", ")}
        meshes = self._topology.meshes
        return [mesh for mesh in meshes if who.endswith(f" of {mesh}") or groups & {*self._topology.members(mesh)}]

    # The hosts that have a fault.

    def _whom(self, fault: Fault, mesh: str) -> tuple[str, list[str]]:
        """The hosts of a fault as they are written in a script, and the names that are busy meanwhile. Nothing is busy
        if the fault is impossible now."""
        peers = self._topology.names("peer")
        # At most a third of the smallest mesh may be away.
        room = self._topology.smallest // 3 - sum(not self._is_free(name) for name in peers)
        match fault.whom:
            case "peers" if room > 0 and self._is_calm() and self._chance.random() < 0.3:
                return self._chance.choice((f"leader of {mesh}", f"next 1 of {mesh}")), [ALL]
            case "peers":
                return self._some(peers, room)
            case "clients":
                return self._some(self._topology.names("client"), 2)
            case "cut off" if self._is_free("cut"):
                who, taken = self._some(peers, min(1, room))
                return who, [*taken, "cut"] if taken else []
            case "one side" if self._is_free("cut", ALL):
                # Clients without a peer reach nobody, not even each other, so only peers are cut off.
                return _listed(self._chance.sample(peers, self._chance.randint(1, len(peers) - 1))), ["cut"]
            case "network" if self._is_free(kind := fault.events[0].partition(":")[0]):
                return "", [kind]
            case "exit" if self._is_free("exits") and any(group.advertises for group in self._topology.hosts):
                return f"exits-{self._chance.randint(1, 2)}", ["exits"]
            case "guests" if self._is_calm() and self._guests:
                return _listed([self._guests.pop()]), [ALL]
            case "member" if self._is_calm():
                return self._leaver(mesh)
            case "most" if self._is_calm():
                return self._chance.choice(("everyone", "70 %")), [ALL, "cut"]
        return "", []

    def _is_free(self, *names: str) -> bool:
        return all(self._busy.get(name, 0.0) <= self._at for name in names)

    def _is_calm(self) -> bool:
        return self._is_free(*self._busy)

    def _some(self, names: list[str], most: int) -> tuple[str, list[str]]:
        able = [name for name in names if name not in self.left and self._is_free(name, ALL)]
        chosen = self._chance.sample(able, min(len(able), self._chance.randint(1, most))) if most > 0 else []
        return _listed(chosen), chosen

    def _leaver(self, mesh: str) -> tuple[str, list[str]]:
        """A member that may leave: not the founder, who invites and evicts, and none of the last two peers."""
        there = [name for name in self._topology.names() if name.rpartition("-")[0] in self._topology.meshes[mesh]]
        there = [name for name in there if name not in self.left and name not in self._topology.founders.values()]
        peers = [name for name in there if name in self._topology.names("peer")]
        able = there if len(peers) > 2 else [name for name in there if name not in peers]
        if not able:
            return "", []
        leaver = self._chance.choice(able)
        self.left.add(leaver)
        return leaver, [ALL]


def _listed(names: list[str]) -> str:
    return f"[{', '.join(names)}]"
