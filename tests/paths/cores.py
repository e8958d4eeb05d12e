"""The Paths cores of some nodes in virtual time. Their gossip always arrives."""

import heapq
from collections.abc import Iterable
from itertools import count
from math import inf
from random import Random

from actors.paths.core import Paths
from actors.paths.edges.installed_ml_kem import INSTALLED
from smeg import messages as m
from smeg.documents.keys import NodeKey
from tests.helpers.builders import WALL, MadeMesh, Node, NodeStore

MESH = MadeMesh("home")
NODES = sorted((MESH.founder(f"node-{number}") for number in range(6)), key=lambda node: node.key)
KEYS = [node.key for node in NODES]
DELAY = 0.02
"""Seconds that a message takes."""


def store_of(nodes: Iterable[Node]) -> NodeStore:
    store = NodeStore(MESH.id)
    for node in nodes:
        store.take(node.documents())
    return store


class Cores:
    """A subclass emulates the WireGuard device actors."""

    def __init__(self, nodes: Iterable[Node], store: NodeStore, seed: int) -> None:
        self.nodes = {node.key: node for node in nodes}
        self.now = 0.0
        self._order = count(1)
        self.messages = 0
        self.dead: frozenset[NodeKey] = frozenset()
        self.cores: dict[NodeKey, Paths] = {}
        self.reports: dict[NodeKey, m.PathsChanged] = {}
        self._seed = seed
        self._agenda: list[tuple[float, int, NodeKey, object]] = []
        for key in self.nodes:
            self.start(key)
        self.send_all(m.MembersChanged(MESH.id, store.members))

    def start(self, key: NodeKey) -> None:
        """Give a node a new core."""
        node, random = self.nodes[key], Random(self._seed)
        self.cores[key] = Paths(
            MESH.id,
            key,
            node.identity,
            node.curve,
            random,
            lambda: WALL + int(self.now),
            random.randbytes,
            True,
            INSTALLED,
        )
        self.reports[key] = m.PathsChanged(MESH.id)

    def kill(self, *keys: NodeKey) -> None:
        """These members are dead, and all others know it."""
        self.dead = frozenset(keys)
        self.send_all(m.LivenessChanged(MESH.id, None, self.dead))

    def send_all(self, message: object) -> None:
        for key in self.nodes:
            self.send(key, message)

    def send(self, key: NodeKey, message: object) -> None:
        if key not in self.dead:
            core = self.cores[key]
            for out in [*core.handle(message, self.now), *core.settle(self.now)]:
                self.emitted(key, out)

    def send_later(self, seconds: float, key: NodeKey, message: object) -> None:
        heapq.heappush(self._agenda, (self.now + seconds, next(self._order), key, message))

    def emitted(self, key: NodeKey, message: object) -> None:
        match message:
            case m.SendMember(mesh, channel, to, payload):
                self.messages += 1
                self.send_later(DELAY, to, m.Received(mesh, channel, key, b"", payload))
            case m.PathsChanged():
                self.reports[key] = message

    def run(self, seconds: float) -> None:
        end = self.now + seconds
        while True:
            deadlines = {key: core.next_deadline() for key, core in self.cores.items() if key not in self.dead}
            tick_at, ticking = min(((at, key) for key, at in deadlines.items() if at is not None), default=(inf, None))
            if self._agenda and self._agenda[0][0] <= min(tick_at, end):
                self.now, _, key, message = heapq.heappop(self._agenda)
                self.send(key, message)
            elif tick_at < end:
                self.now = max(self.now, tick_at)
                self.send(ticking, m.Tick())
            else:
                self.now = end
                return
