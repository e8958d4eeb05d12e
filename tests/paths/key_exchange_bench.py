"""Two members and the WireGuard tunnel between them, for tests of how their cores agree on preshared keys."""

import heapq
from collections.abc import Callable
from itertools import count
from random import Random

from actors.paths.core import Paths
from actors.paths.edges.installed_ml_kem import INSTALLED
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import Secret
from smeg.model.tunnels.interface import PeerStats
from tests.helpers.builders import WALL, MadeMesh, Node, NodeStore, grant

MESH = MadeMesh("home")
PEERS = sorted((MESH.founder(f"peer-{number}") for number in range(2)), key=lambda node: node.key)
CLIENT = MESH.founder("client", given=grant(Role.CLIENT))
POLL, PACKET, PACKET_BYTES = 2.0, 1.0, 288
"""Seconds between two polls of WireGuard, and between two packets, each with its answer."""
REKEY, RETRY, REJECT = 120.0, 5.0, 180.0
"""Seconds after which WireGuard makes new session keys, repeats a handshake, and rejects packets of an old session."""
SILENT = 2.0
"""Seconds without an answer after which a tunnel counts as silent."""


class End:
    """One of the two members: its core, and its end of the tunnel."""

    def __init__(self, couple: Couple, node: Node, other: Node, preshared: bool = True) -> None:
        self.couple, self.node, self.other, self.preshared = couple, node, other, preshared
        self.ml_kem = INSTALLED
        self.key: Secret | None = None
        """The preshared key in its WireGuard."""
        self.session: float | None = None
        """When it last completed a handshake."""
        self.silent_since: float | None = None
        self.gone = False
        """Whether it has no tunnel to the other member."""
        self.key_report = m.PresharedKeyStatuses(MESH.id)
        self.messages = 0
        self.tunnel_restarts = 0

    def start(self, interface_takes: float = 0.0) -> None:
        """Start the daemon, which finds the key that an earlier one has left in WireGuard. `interface_takes`: seconds
        until its interface is ready."""
        couple, node, random = self.couple, self.node, Random(self.couple.random.random())
        self.core = Paths(
            MESH.id,
            node.key,
            node.identity,
            node.curve,
            random,
            couple.wall,
            random.randbytes,
            self.preshared,
            self.ml_kem,
        )
        self._applied = 0
        self.send(m.MembersChanged(MESH.id, couple.members))
        if interface_takes:
            couple.later(interface_takes, self._apply)
        else:
            self._apply()

    def reboot(self, interface_takes: float = 0.0) -> None:
        """Restart the host, which loses its tunnel."""
        self.key = self.session = None
        self.start(interface_takes)

    def learn_daemon_down(self) -> None:
        """Learn that the daemon of the other member is down. The tunnel stays."""
        down = frozenset({self.other.key})
        self.send(m.LivenessChanged(MESH.id, None, frozenset(), down))

    def prune_other(self) -> None:
        """Think the other member dead, and remove the tunnel."""
        self.gone, self.session, self.silent_since = True, None, None
        self.send(m.LivenessChanged(MESH.id, None, frozenset({self.other.key})))
        self._apply()

    def learn_alive(self) -> None:
        """Learn that the other member is alive after all."""
        self.gone = False
        self.send(m.LivenessChanged(MESH.id, None, frozenset()))
        self._apply()
        self.couple.shake_hands()

    def send(self, message: object) -> None:
        couple, core = self.couple, self.core
        for out in [*core.handle(message, couple.now), *core.settle(couple.now)]:
            match out:
                case m.SendMember(mesh, channel, _, payload):
                    self.messages += 1
                    couple.post(self.other, m.Received(mesh, channel, self.node.key, b"", payload))
                case m.PresharedWanted():
                    couple.later(0.01, lambda core=core, wanted=out: self._take(core, wanted))
                case m.PresharedKeyStatuses():
                    self.key_report = out
                case m.RestartTunnel():
                    self.tunnel_restarts += 1
                    couple.later(0.01, couple.shake_hands)

    def _take(self, core: Paths, wanted: m.PresharedWanted) -> None:
        if core is self.core and wanted.version > self._applied:
            self.key, self._applied = wanted.keys.get(self.other.wireguard_key), wanted.version
            self._apply()

    def _apply(self) -> None:
        keys = {self.other.wireguard_key: self.key} if self.key is not None and not self.gone else {}
        self.send(m.PresharedApplied(MESH.id, keys, self._applied))

    def report_stats(self, seen: int) -> None:
        now, silent = self.couple.now, {}
        if self.silent_since is not None and now - self.silent_since >= SILENT and not self.gone:
            silent = {self.other.key: m.Silence(self.silent_since, ())}
        direct, relayed = ({}, frozenset(silent)) if self.couple.is_relayed else (silent, frozenset())
        self.send(m.TunnelsPolled(MESH.id, direct, silent_through_relay=relayed))
        age = now - self.session if self.session is not None else None
        tunnels = {} if self.gone else {self.other.wireguard_key: PeerStats(None, age, seen, seen)}
        self.send(m.PeerStatsRead(MESH.id, tunnels))


class Couple:
    """Two members that send each other a packet every second while `talks` is true."""

    def __init__(self, seed: int = 0, client: bool = False, able: tuple[bool, bool] = (True, True)) -> None:
        self.now = 0.0
        self.random = Random(seed)
        self.numbers = count(1)
        self.loss = self.repetition = 0.0
        """The probabilities that a message is lost, and that it arrives twice."""
        self.delay = 0.02
        """Seconds that a message takes at most."""
        self.talks = True
        self.is_relayed = False
        """Whether the tunnel leads through a relay. Its silence is then reported in another way."""
        self.lost = 0
        """The number of lost packets."""
        self.sent: list[tuple[End, m.Received]] = []
        """All messages, each with its receiver."""
        self._bytes = 0
        self._tried_at = -REJECT
        self._agenda: list[tuple[float, int, Callable[[], None]]] = []
        one, two = (CLIENT, PEERS[0]) if client else PEERS
        store = NodeStore(MESH.id)
        for node in (one, two):
            store.take(node.documents())
        self.members = store.members
        self.ends = End(self, one, two, able[0]), End(self, two, one, able[1])
        for end in self.ends:
            end.start()
        self.later(PACKET, self._talk)
        self.later(POLL, self._poll)

    def wall(self) -> int:
        return WALL + int(self.now)

    def later(self, seconds: float, what: Callable[[], None]) -> None:
        heapq.heappush(self._agenda, (self.now + seconds, next(self.numbers), what))

    def post(self, to: Node, message: m.Received) -> None:
        (end,) = (end for end in self.ends if end.node is to)
        self.sent.append((end, message))
        for _ in range(2 if self.random.random() < self.repetition else 1):
            if self.random.random() >= self.loss:
                self.later(self.random.uniform(0.001, self.delay), lambda: end.send(message))

    def run(self, seconds: float) -> None:
        until = self.now + seconds
        while True:
            timers = [(at, end) for end in self.ends if (at := end.core.next_deadline()) is not None]
            at, end = min(timers, key=lambda timer: timer[0], default=(until, self.ends[0]))
            if min(at, self._agenda[0][0]) >= until:
                break
            if self._agenda[0][0] <= at:
                self.now, _, what = heapq.heappop(self._agenda)
                what()
            else:
                assert at > self.now - 1.0, "a deadline that nothing moves"
                self.now = max(self.now, at)
                end.send(m.Tick())
        self.now = until

    def shake_hands(self) -> None:
        """A handshake succeeds if both ends have the same preshared key. Otherwise an existing session goes on."""
        self._tried_at = self.now
        if self.ends[0].key == self.ends[1].key and not any(end.gone for end in self.ends):
            for end in self.ends:
                end.session, end.silent_since = self.now, None

    def _talk(self) -> None:
        self.later(PACKET, self._talk)
        if not self.talks:
            return
        one, two = (end.session for end in self.ends)
        age = self.now - one if one is not None and one == two else REJECT
        if age >= REKEY and self.now >= self._tried_at + RETRY:
            self.shake_hands()
            age = 0.0 if self.ends[0].session == self.now else age
        if age < REJECT:
            self._bytes += PACKET_BYTES
            return
        self.lost += 1
        for end in self.ends:
            end.silent_since = self.now if end.silent_since is None else end.silent_since

    def _poll(self) -> None:
        self.later(POLL, self._poll)
        for end in self.ends:
            end.report_stats(self._bytes)

    def common(self) -> Secret | None:
        """The preshared key of both ends, which have to agree."""
        one, two = self.ends
        assert one.key == two.key
        return one.key
