"""Random small networks with the daemons' own actors, and an oracle that knows which hosts can reach each other.

The oracle never looks at packets. From the kinds of two hosts it knows whether the NATs and firewalls between them let
a tunnel through. All other pairs use a relay or TCP: a host that reaches one peer reaches everybody.
"""

from collections import Counter
from collections.abc import Mapping
from itertools import combinations, permutations, product
from random import Random
from typing import Any

from scenarios.script.expectations import ByPath
from scenarios.script.model import Expectation, Group, Script, When
from scenarios.simulated.testbed import SimulatedTestbed

TIMEOUT = 180.0
"""Seconds until all paths have to be right."""
STABLE_FOR = 5.0
"""Seconds for which they have to stay so."""
PEERS: dict[str, dict[str, Any]] = {"open": {}, "old": {"families": "ipv4"}, "new": {"families": "ipv6"}}
CLIENTS: dict[str, dict[str, Any]] = {
    "home": {"nat": True},
    "office": {"nat": True, "lan": "shared"},
    "phone": {"nat": True, "ports": "random"},
    "walled": {"firewall": True},
    "mobile": {"firewall": True, "families": "ipv6"},
    "hotel": {"nat": True, "udp": False},
}
BY_PATH = Expectation(1, When.AT_END, ByPath("direct"), "")
"""This expectation makes the stage simulate the handshakes of tunnels."""


class Nobody:
    """An observer that ignores all reports."""

    def report_liveness(self, *report: object) -> None: ...
    def report_loop(self, *report: object) -> None: ...
    def report_problem(self, *report: object) -> None: ...


def new_stage(counts: Mapping[str, int], seed: int) -> SimulatedTestbed:
    """A mesh with so many hosts of each kind. The hosts of an office share a NAT."""
    groups = tuple(
        Group(kind, count, "peer" if kind in PEERS else "client", **(PEERS | CLIENTS)[kind])
        for kind, count in counts.items()
    )
    hosts = sum(counts.values())
    return SimulatedTestbed(Script("drawn", "", hosts, groups, {"demo": tuple(counts)}, expect=(BY_PATH,)), hosts, seed)


def started_stage(counts: Mapping[str, int], seed: int) -> SimulatedTestbed:
    stage = new_stage(counts, seed)
    stage.set_up(Nobody())
    return stage


class RandomNetwork:
    def __init__(self, seed: int) -> None:
        random = Random(f"network {seed}")
        kinds = ["open", *random.choices(list(PEERS), [4, 1, 1], k=random.randint(1, 3))]
        kinds += random.choices(list(CLIENTS), k=random.randint(0, 3))
        self.stage = new_stage(Counter(kinds), seed)
        self.hosts = list(self.stage.hosts)
        pairs = [frozenset(pair) for pair in combinations(self.hosts, 2)]
        self.cut = {pair for pair in pairs if random.random() < 0.15}
        """Pairs of hosts between which all UDP packets are lost."""
        self.decrypting: frozenset[str] = frozenset()
        """Hosts without `NET_RAW`."""
        while not self.has_relays():
            self.cut = {pair for pair in pairs if random.random() < 0.15}

    def run(self) -> list[str]:
        """All hosts talk to each other until all paths are what the oracle says, or the time is over. Returns the
        remaining mistakes."""
        self.stage.set_up(Nobody())
        assert self.stage.internet is not None
        self.stage.internet.blocked |= self.cut
        end, right_since = self.stage.now + TIMEOUT, self.stage.now
        while True:
            self.stage.run(1.0)
            mistakes = self.mistakes(list(permutations(self.hosts, 2)))
            right_since = self.stage.now if mistakes else right_since
            if self.stage.now >= (end if mistakes else right_since + STABLE_FOR):
                return mistakes

    # The oracle.

    def kind(self, host: str) -> str:
        return host.rpartition("-")[0]

    def is_direct(self, one: str, other: str) -> bool:
        """Whether two hosts can have a direct tunnel."""
        kinds = {self.kind(one), self.kind(other)}
        if frozenset((one, other)) in self.cut or "hotel" in kinds:
            return False
        old, new = kinds & {"old", "home", "office", "phone", "hotel"}, kinds & {"new", "mobile"}
        if old and new:
            return False
        draws = "phone" in kinds
        return not draws or bool(kinds & PEERS.keys())

    def has_relays(self) -> bool:
        """Whether every two hosts without a common address family have a third peer that reaches both. They have no
        other path."""
        sides = [[host for host in self.hosts if self.kind(host) == kind] for kind in ("old", "new")]
        thirds = [host for host in self.hosts if self.kind(host) == "open"]
        return all(
            any(self.is_direct(one, third) and self.is_direct(third, other) for third in thirds)
            for one, other in product(*sides)
        )

    def _may_fail(self, one: str, other: str) -> bool:
        """Whether one host is a peer and the other a client whose relay the first may reach only through a third peer.
        If some of them decrypt, these relays may not agree on the path."""
        if not self.decrypting or self.kind(one) not in PEERS or self.kind(other) in PEERS:
            return False
        peers = [host for host in self.hosts if self.kind(host) in PEERS and host != one]
        return not all(self.is_direct(one, peer) for peer in peers)

    def mistakes(self, pairs: list[tuple[str, str]]) -> list[str]:
        """The paths that differ from what the oracle says."""
        found = []
        for (one, other), path in zip(pairs, self.stage.ping_pairs(pairs), strict=True):
            if self._may_fail(one, other) or self._may_fail(other, one):
                continue
            reported, direct = self.stage.path(one, other), self.is_direct(one, other)
            right = {"direct"} if direct else {"tcp", "relay"}
            if not path.arrived or reported not in right:
                how = f"{path.end}, by {' '.join(path.hosts)}"
                found.append(f"{one} reports for {other} {reported} ({how}) instead of {' or '.join(sorted(right))}")
        return found
