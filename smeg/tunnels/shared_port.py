"""Shares WireGuard's UDP port with WireGuard: relays packets between other members, and sends and answers probes."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Mapping
from math import inf

from smeg.device.descriptors import Watch
from smeg.documents.endpoints import Endpoint
from smeg.model.device import PeerStats
from smeg.tunnels.path_probes import MAGIC, PathProbes
from smeg.tunnels.relaying import COOKIE, DATA, RESPONSE, Flow, RelayTable
from smeg.tunnels.underlay import WireGuardPort

READ_AGAIN, READ_SOON = 1.0, 0.05
"""Seconds after which the endpoints of members are read again when a handshake is to be passed on, and when a packet
comes from an unknown endpoint."""
OFFLOAD_DELAY, PAUSE_FACTOR = 0.3, 20.0
"""Seconds from a new session until the kernel is told, and the pause after that, as a multiple of the time it took."""
MOST_ANSWERS = 64


class SharedPort:
    def __init__(
        self,
        own: bytes,
        probes: PathProbes,
        watch: Watch,
        tunnels: Callable[[], Mapping[bytes, PeerStats] | None],
        clock: Callable[[], float],
    ) -> None:
        """`own`: the public key of the interface. `tunnels` reads the state of all its peers. `clock`: monotonic
        seconds."""
        self._table = RelayTable(own)
        self._probes = probes
        self._watch = watch
        self._read_stats = tunnels
        self._clock = clock
        self._port: WireGuardPort | None = None
        self._relayed: frozenset[bytes] = frozenset()
        self._read_at = -inf
        self._sessions: frozenset[int] = frozenset()
        self._offload_at: float | None = None
        """When to tell the kernel about new sessions. It goes on passing on their packets while the daemon is down."""
        self._flows: frozenset[Flow] = frozenset()
        """The packets that the kernel passes on."""
        self._paused_until = -inf
        self._answers: deque[tuple[Endpoint, bytes]] = deque(maxlen=MOST_ANSWERS)

    @property
    def can_pass_on(self) -> bool:
        """Whether this host can pass on packets between other members."""
        return self._port is not None and self._port.opened

    def opened(self, port: WireGuardPort) -> None:
        """The interface has this port."""
        self.forget()
        self._port = port
        self._flows = frozenset(port.offloaded_flows())
        if self._flows:
            self._table.set_endpoints(self._read_stats() or {}, (), self._clock())
            self._table.resume(self._flows, self._clock())
        self._sessions = frozenset()
        self._update_filter(port)
        self._watch(port.descriptors)

    def planned(self, relayed: Collection[bytes]) -> None:
        """The interface has new peers. Packets to `relayed` ones take other relays."""
        self._relayed = frozenset(relayed)
        self._read_at = -inf

    def receive(self, now: float) -> bool:
        """Take in the packets that have arrived. Returns whether a direct path was found."""
        port, before = self._port, len(self._probes.answered)
        if port is None:
            return False
        for source, packet in port.received():
            if packet[: len(MAGIC)] == MAGIC:
                answer = self._probes.receive(packet, source)
                if answer is not None:
                    port.send(answer, source)
                continue
            # The data of a session may come from a new endpoint, because a NAT has changed the port.
            known = self._table.knows(source)
            if not (known and packet[:4] == DATA) and now - self._read_at >= (READ_AGAIN if known else READ_SOON):
                self._table.set_endpoints(self._read_stats() or {}, self._relayed, now)
                self._read_at = now
                if self._flows:
                    self._offload(port)
            endpoints = self._table.pass_on(packet, source, now)
            if not endpoints and packet[:4] in (RESPONSE, COOKIE):
                self._answers.append((source, packet))
            if endpoints and packet[:4] != DATA:
                self._update_filter(port)
            for endpoint in endpoints:
                port.send(packet, endpoint)
        if self._offload_at is not None and now >= self._offload_at:
            began, self._offload_at = self._clock(), None
            self._offload(port)
            ended = self._clock()
            self._paused_until = ended + PAUSE_FACTOR * (ended - began)
        return len(self._probes.answered) > before

    def _offload(self, port: WireGuardPort) -> None:
        flows = frozenset(self._table.flows())
        if flows != self._flows:
            self._flows = flows
            port.offload(flows)

    def _update_filter(self, port: WireGuardPort) -> None:
        """Receive the data of new sessions, before the ends know that they have one."""
        sessions = self._table.session_numbers()
        if sessions != self._sessions:
            self._offload_at = self._offload_at or max(self._clock() + OFFLOAD_DELAY, self._paused_until)
            self._sessions = sessions
            port.receive_sessions(sessions)

    def end_sessions(self, one: bytes, other: bytes) -> None:
        """The packets between these two members take another path from now on."""
        self._table.end(one, other)
        if self._port is not None:
            self._update_filter(self._port)
            if self._flows:
                self._offload(self._port)

    def next_poll(self) -> float:
        return inf if self._offload_at is None else self._offload_at

    def take_answers(self) -> list[tuple[Endpoint, bytes]]:
        """The answers to this node's own handshakes since the last call, each with its source."""
        return [self._answers.popleft() for _ in range(len(self._answers))]

    def send(self, packet: bytes, to: Endpoint) -> None:
        if self._port is not None:
            self._port.send(packet, to)

    def forget(self) -> None:
        """The interface is gone, or has another port."""
        if self._port is not None:
            self._port.forget()
        self.close()

    def close(self) -> None:
        """The kernel goes on passing on packets."""
        if self._port is not None:
            self._watch(())
            self._port.close()
        self._port = None
