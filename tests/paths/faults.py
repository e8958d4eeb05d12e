"""A random network in which one fault follows another, while some pairs of hosts exchange packets."""

from itertools import combinations
from random import Random

from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.script.selectors import Everyone
from tests.paths.random_networks import CLIENTS, Nobody, RandomNetwork

WORKS_WITHIN = 90.0
"""Seconds after the last fault. Silent tunnels are tried at least once a minute."""
BEST_WITHIN = 700.0
"""The same for the best kind of path. The pauses between attempts double with each failure."""
STABLE_FOR = 5.0
FAULTS = 5


class TroubledNetwork(RandomNetwork):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self._random = Random(f"mishaps {seed}")
        self.story: list[str] = []
        self._one_way: dict[frozenset[str], tuple[str, str]] = {}
        everybody = list(combinations(self.hosts, 2))
        # Some tunnels stay idle, because only packets show a tunnel's fault.
        talking = self._random.sample(everybody, min(len(everybody), self._random.randint(1, 3)))
        self.pairs = [pair if self._random.random() < 0.5 else pair[::-1] for pair in talking]

    def run(self) -> list[str]:
        """Returns what is wrong after the time limits."""
        self.stage.set_up(Nobody())
        self.stage.internet.blocked |= self.cut
        weights = {
            self._boot: 4, self._restart: 2, self._rebind: 3, self._move: 2, self._unplug: 2, self._cut: 2,
            self._cut_one_way: 2, self._repair: 2, self._set_clock_back: 1, self._leave: 1,
        }  # fmt: skip
        for fault in self._random.choices(list(weights), list(weights.values()), k=FAULTS):
            self._talk(self._random.choice((0, 1, 3, 10, 30)))
            fault()
        return self._remaining(self._lost, WORKS_WITHIN) or self._remaining(self.mistakes, BEST_WITHIN)

    def _remaining(self, mistakes, seconds: float) -> list[str]:
        end, right_since = self.stage.now + seconds, self.stage.now
        while True:
            self.stage.run(1.0)
            found = mistakes(self.pairs)
            right_since = self.stage.now if found else right_since
            if self.stage.now >= (end if found else right_since + STABLE_FOR):
                return found

    def _lost(self, pairs) -> list[str]:
        paths = zip(pairs, self.stage.ping_pairs(pairs), strict=True)
        return [f"{one} does not reach {other}: {path.end}" for (one, other), path in paths if not path.arrived]

    def _talk(self, seconds: int) -> None:
        for _ in range(seconds):
            self.stage.ping_pairs(self.pairs)
            self.stage.run(1.0)

    def _do(self, action: a.Action, *hosts: str, undo: bool = False) -> None:
        self.story.append(f"{self.stage.now:.0f} s: {type(action).__name__} {' '.join(hosts)}")
        self.stage.do(ResolvedAction(action, hosts, undo=undo))

    def _some_hosts(self) -> list[str]:
        return self._random.sample(self.hosts, self._random.choice((1, 1, 2, len(self.hosts))))

    def _boot(self) -> None:
        hosts = self._some_hosts()
        self._do(a.PowerOff(Everyone()), *hosts)
        self._talk(self._random.choice((0, 2, 20)))
        for host in hosts:
            self._do(a.Start(Everyone()), host)
            self.stage.run(self._random.choice((0.0, 0.1, 1.0)))

    def _restart(self) -> None:
        host = self._random.choice(self.hosts)
        self._do(self._random.choice((a.Kill, a.Stop))(Everyone()), host)
        self._talk(self._random.choice((1, 5)))
        self._do(a.Start(Everyone()), host)

    def _rebind(self) -> None:
        if natted := [host for host in self.hosts if CLIENTS.get(self.kind(host), {}).get("nat")]:
            # The hosts of an office share their NAT.
            host = self._random.choice(natted)
            office = [each for each in natted if self.kind(each) == "office"]
            self._do(a.NatRebind(Everyone()), *(office if host in office else [host]))

    def _move(self) -> None:
        """A peer gets another IPv4 address. Another peer has to keep its address, or nobody would be found again."""
        movable = [host for host in self.hosts if self.kind(host) in ("open", "old") and host != "open-1"]
        if movable:
            self._do(a.Roam(Everyone()), self._random.choice(movable))

    def _unplug(self) -> None:
        host, flap = self._random.choice(self.hosts), a.Flap(Everyone(), 1.0, 1.0)
        self._do(flap, host)
        self._talk(self._random.choice((2, 8, 40)))
        self._do(flap, host, undo=True)

    def _cut_one_way(self) -> None:
        sender, receiver = self._random.sample(self.hosts, 2)
        pair = frozenset((sender, receiver))
        if pair not in self.cut:
            self._one_way[pair] = sender, receiver
        self._set_cut(self.cut | {pair})

    def _cut(self) -> None:
        self._set_cut(self.cut | {frozenset(self._random.sample(self.hosts, 2))})

    def _repair(self) -> None:
        self._set_cut(set())

    def _set_cut(self, cut: set[frozenset[str]]) -> None:
        before, self.cut = self.cut, cut
        if not self.has_relays():
            self.cut = before
        self._one_way = {pair: way for pair, way in self._one_way.items() if pair in self.cut}
        internet = self.stage.internet
        internet.blocked, internet.blocked_one_way = self.cut - self._one_way.keys(), set(self._one_way.values())
        both_ways, one_way = sorted(map(sorted, internet.blocked)), sorted(internet.blocked_one_way)
        self.story.append(f"{self.stage.now:.0f} s: no UDP between {both_ways}, nor from and to {one_way}")

    def _set_clock_back(self) -> None:
        host = self._random.choice(self.hosts)
        self._do(a.PowerOff(Everyone()), host)
        self._do(a.Clock(Everyone(), -3600.0), host)
        self._do(a.Start(Everyone()), host)

    def _leave(self) -> None:
        """A member that is in no pair leaves. One peer with both address families stays."""
        idle = set(self.hosts) - {host for pair in self.pairs for host in pair} - {"open-1"}
        host = self._random.choice(sorted(idle)) if idle else None
        if host is None:
            return
        self.hosts.remove(host)
        if self.has_relays():
            self._talk(3)
            self._do(a.Leave(Everyone(), "demo"), host)
        else:
            self.hosts.append(host)
