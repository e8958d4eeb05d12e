"""Generates the faults of a random script from the templates in `FAULTS` and in the verbs (`script/verb.py`).

Faults may overlap, but a host has at most one at a time, and the network at most one of each verb. At most a third of a
mesh's peers are unavailable at once, except in scripts with a mass outage.
"""

from random import Random

from scenarios.script.actions import VERBS
from scenarios.script.model import Begins, Script, group_of
from scenarios.script.verb import LastingFault, RandomFault, Target


def _declared_by_verbs(target: Target) -> list[RandomFault]:
    """The faults with this target that the classes of verbs declare."""
    faults = (verb.in_random_scripts for verb in VERBS.values() if issubclass(verb, LastingFault))
    return [fault for fault in faults if fault is not None and fault.target == target]


DOWNTIMES = (2, 5, 20, 45, 60)
FAULTS = (
    RandomFault(2, "peers", DOWNTIMES, ("power-off: HOSTS", "start: of NAME")),
    RandomFault(2, "peers", DOWNTIMES, ("kill: HOSTS", "start: of NAME")),
    RandomFault(1, "peers", DOWNTIMES, ("stop: HOSTS", "start: {hosts: of NAME, every: 1 s}")),
    RandomFault(1, "peers", (11, 31), ("power-off: HOSTS", "corrupt-state: of NAME", "start: of NAME")),
    RandomFault(2, "peers", (0.2, 1, 5, 20), ("restart: {hosts: HOSTS, away: SECONDS}",)),
    *_declared_by_verbs("peers"),
    RandomFault(1, "peers", (1,), ("clock: {hosts: HOSTS, jump: -10 min, drift: 1.005}",)),
    RandomFault(1, "clients", DOWNTIMES, ("power-off: HOSTS", "start: of NAME")),
    RandomFault(1, "clients", (1,), ("roam: HOSTS",)),
    RandomFault(1, "clients", (1,), ("nat-rebind: HOSTS",)),
    *_declared_by_verbs("clients"),
    RandomFault(1, "isolated peer", (2, 10, 40), ("isolate: HOSTS", "heal: ")),
    RandomFault(1, "isolated peer", (2, 10, 40), ("isolate: {hosts: HOSTS, receiving: yes}", "heal: ")),
    RandomFault(2, "one side", (1, 4, 12, 40, 90), ("partition: [HOSTS, rest]", "heal: ")),
    *_declared_by_verbs("network"),
    RandomFault(4, "exit", (3, 20), ("withdraw: HOSTS", "advertise: HOSTS")),
    RandomFault(2, "outsider", (15,), ("join: {hosts: HOSTS, mesh: MESH}",)),
    RandomFault(1, "member", (15,), ("leave: {hosts: HOSTS, mesh: MESH}",)),
    RandomFault(1, "member", (15,), ("evict: {hosts: HOSTS, mesh: MESH}",)),
    RandomFault(6, "most hosts", (1, 10, 60), ("power-off: HOSTS", "start: {hosts: of NAME, every: 0.5 s}")),
    RandomFault(6, "most hosts", (1, 10, 60), ("kill: HOSTS", "start: of NAME")),
)
CATASTROPHES = 0.1
"""The fraction of the scripts that may have a mass outage."""
GAPS = (0, 0, 1, 2, 3, 5, 8, 15, 30, 60)
"""The possible seconds between two faults."""
COOLDOWN = 10.0
"""Seconds after a fault in which its hosts get no other one."""
KNOWN_WITHIN = 15.0
"""Seconds allowed for all members to detect an isolated failure, in addition to five heartbeat intervals."""
MEMBERSHIP_KNOWN_WITHIN = 12.0
"""Seconds within which all members know who has joined or left."""
ALL = "all"
"""The key in `_busy_until` for all hosts. It is used if the affected hosts are not known by name."""


class FaultGenerator:
    """Builds a timeline one fault at a time, and tracks until when each host is affected."""

    def __init__(self, rng: Random, topology: Script, interval: float) -> None:
        """`interval`: seconds between two heartbeats."""
        self._rng = rng
        self._topology = topology
        self._interval = interval
        self.has_mass_outage = rng.random() < CATASTROPHES
        self.events: list[tuple[float, str, str]] = []
        """The seconds at which each event happens, its text, and its name."""
        self.expected: list[tuple[str, str, float]] = []
        """The `known-by-all` expectations: the event, the mesh, and the timeout in seconds."""
        self.left: set[str] = set()
        """The hosts that have left a mesh or were evicted."""
        self._outsiders = self._hosts(begins=Begins.OUTSIDE)
        self._now = 5.0
        self._busy_until: dict[str, float] = {}
        """By host or shared resource (`ALL`, "cut", "exits", or a network verb): when it is free for a new fault."""

    def add_random(self) -> None:
        """Add a random fault unless it is impossible now, and advance the time."""
        faults = [fault for fault in FAULTS if fault.target != "most hosts" or self.has_mass_outage]
        (fault,) = self._rng.choices(faults, [fault.weight for fault in faults])
        mesh = self._rng.choice(list(self._topology.meshes))
        hosts, busy = self._choose_hosts(fault, mesh)
        if busy:
            self._add(fault, mesh, hosts, busy)
        self._now = round(self._now + self._rng.choice(GAPS), 3)

    def quiet_at(self) -> float:
        """The time in seconds at which all faults are over."""
        return round(max([self._now, *self._busy_until.values()]) + 1.0, 3)

    def _add(self, fault: RandomFault, mesh: str, hosts: str, busy: list[str]) -> None:
        is_only_fault = self._has_no_active_fault()
        lasts = self._rng.choice(fault.lasts)
        verb = fault.events[0].partition(":")[0]
        name = f"{verb}-{len(self.events) + 1}"

        takes_peers_down = fault.target == "peers" and fault.lasts == DOWNTIMES
        if fault.target in ("outsider", "member"):
            self.expected.append((name, mesh, MEMBERSHIP_KNOWN_WITHIN))
        elif is_only_fault and takes_peers_down and mesh in self._meshes_of(hosts):
            within = KNOWN_WITHIN + 5 * self._interval
            self.expected.append((name, mesh, within))
            lasts = within + 5.0

        placeholders = {"HOSTS": hosts, "MESH": mesh, "SECONDS": f"{lasts:g} s", "NAME": name}
        last = len(fault.events) - 1
        for number, text in enumerate(fault.events):
            for word, value in placeholders.items():
                text = text.replace(word, value)
            ends_fault = number > 0 and number == last
            offset = lasts if ends_fault else 0.5 * number
            event_name = f"{name}-{number}" if number else name
            self.events.append((round(self._now + offset, 3), text, event_name))

        self._busy_until.update(dict.fromkeys(busy, self._now + lasts + COOLDOWN))
        if self.expected and self.expected[-1][0] == name:
            # Nothing else happens until all know it.
            self._now = round(self._now + lasts, 3)

    def _meshes_of(self, hosts: str) -> list[str]:
        """The meshes that certainly contain one of the hosts in this selector text."""
        names = set(hosts.strip("[]").split(", "))
        return [mesh for mesh in self._topology.meshes if hosts.endswith(f" of {mesh}") or names & self._members(mesh)]

    def _members(self, mesh: str) -> set[str]:
        return set(self._topology.first_members(mesh, self._topology.nodes))

    def _hosts(self, role: str = "", begins: Begins = Begins.MEMBER) -> list[str]:
        """The hosts with this initial state, and with this role if one is given."""
        hosts = self._topology.names(self._topology.nodes)
        return [name for name, group in hosts if group.begins is begins and role in ("", group.role)]

    def _choose_hosts(self, fault: RandomFault, mesh: str) -> tuple[str, list[str]]:
        """The selector text for a fault's hosts, and the keys of `_busy_until` that the fault occupies. There are no
        keys if the fault is impossible now."""
        peers = self._hosts("peer")
        # At most a third of the smallest mesh may be away.
        smallest = min(len(self._members(one).intersection(peers)) for one in self._topology.meshes)
        busy_peers = sum(not self._is_free(name) for name in peers)
        spare_peers = smallest // 3 - busy_peers

        match fault.target:
            case "peers" if spare_peers > 0 and self._has_no_active_fault() and self._rng.random() < 0.3:
                return self._rng.choice((f"leader of {mesh}", f"next 1 of {mesh}")), [ALL]
            case "peers":
                return self._sample_free(peers, spare_peers)
            case "clients":
                return self._sample_free(self._hosts("client"), 2)
            case "isolated peer" if self._is_free("cut"):
                hosts, busy = self._sample_free(peers, min(1, spare_peers))
                if busy:
                    return hosts, [*busy, "cut"]
                return hosts, []
            case "one side" if self._is_free("cut", ALL):
                # Clients without a peer reach nobody, not even each other, so only peers are cut off.
                count = self._rng.randint(1, len(peers) - 1)
                return _yaml_list(self._rng.sample(peers, count)), ["cut"]
            case "network":
                verb = fault.events[0].partition(":")[0]
                if self._is_free(verb):
                    return "", [verb]
            case "exit" if self._is_free("exits") and self._topology.has_exits:
                return f"exits-{self._rng.randint(1, 2)}", ["exits"]
            case "outsider" if self._has_no_active_fault() and self._outsiders:
                return _yaml_list([self._outsiders.pop()]), [ALL]
            case "member" if self._has_no_active_fault():
                return self._take_leaver(mesh)
            case "most hosts" if self._has_no_active_fault():
                return self._rng.choice(("everyone", "70 %")), [ALL, "cut"]
        return "", []

    def _is_free(self, *names: str) -> bool:
        return all(self._busy_until.get(name, 0.0) <= self._now for name in names)

    def _has_no_active_fault(self) -> bool:
        return self._is_free(*self._busy_until)

    def _sample_free(self, names: list[str], limit: int) -> tuple[str, list[str]]:
        free = [name for name in names if name not in self.left and self._is_free(name, ALL)]
        chosen: list[str] = []
        if limit > 0:
            count = min(len(free), self._rng.randint(1, limit))
            chosen = self._rng.sample(free, count)
        return _yaml_list(chosen), chosen

    def _take_leaver(self, mesh: str) -> tuple[str, list[str]]:
        """Choose a member to leave, and add it to `left`. Founders and the last two peers are never chosen."""
        founders = self._topology.founders(self._topology.nodes).values()
        members = [name for name in self._hosts() if group_of(name) in self._topology.meshes[mesh]]
        members = [name for name in members if name not in self.left and name not in founders]
        peers = [name for name in members if name in self._hosts("peer")]
        free = members if len(peers) > 2 else [name for name in members if name not in peers]
        if not free:
            return "", []
        leaver = self._rng.choice(free)
        self.left.add(leaver)
        return leaver, [ALL]


def _yaml_list(names: list[str]) -> str:
    return f"[{', '.join(names)}]"
