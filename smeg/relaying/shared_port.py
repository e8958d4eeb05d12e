"""Shares the UDP port with WireGuard: relays packets between other members, and carries hole-punching probes.

`table.py` decides where a packet goes. The daemon forwards each handshake, and a session's data until it has offloaded
that session to the kernel (`smeg/edges/wireguard/relay_offload.py`), which it does in the background for busy ones.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Mapping
from math import inf
from typing import Protocol

from smeg.documents.endpoints import Endpoint
from smeg.errors import Problem
from smeg.model.tunnels.interface import PeerStats
from smeg.relaying.port import WireGuardPort
from smeg.relaying.table import COOKIE, DATA, INITIATION, MOVE_GRACE, RESPONSE, Flow, RelayTable
from smeg.replacing import replace
from smeg.schedule import Schedule

REFRESH_FOR_HANDSHAKE = 1.0
"""The age in seconds at which the peers' endpoints are read again before a handshake is forwarded."""
REFRESH_FOR_UNKNOWN_SOURCE = 0.05
"""The same when a packet comes from an unknown endpoint: a NAT may have changed the port of a peer."""
REFRESH_PAUSE_FACTOR = 5.0
"""The shortest pause after such a read, as a multiple of the time that it took. No packet is relayed during a read."""
OFFLOAD_PAUSE_FACTOR = 20.0
"""The pause after an offload to the kernel, as a multiple of the time that it took."""
MAX_OWN_RESPONSES = 64


class Probes(Protocol):
    """The receiver of the packets that are not WireGuard's."""

    answered: dict[bytes, Endpoint]

    def receive(self, packet: bytes, source: Endpoint) -> bytes | None:
        """Returns the answer to the packet, if it needs one."""


class SharedPort:
    def __init__(
        self,
        own: bytes,
        probes: Probes,
        set_descriptors: Callable[[tuple[int, ...]], None],
        read_stats: Callable[[], Mapping[bytes, PeerStats]],
        clock: Callable[[], float],
    ) -> None:
        """`own`: the public key of the interface. `clock` gives monotonic seconds."""
        self._table = RelayTable(own)
        self._probes = probes
        self._set_descriptors = set_descriptors
        self._read_stats = read_stats
        self._clock = clock
        self._port: WireGuardPort | None = None
        self._relayed: frozenset[bytes] = frozenset()
        self._endpoints_read_at = -inf
        self._read_seconds = 0.0
        self._filtered_indexes: frozenset[int] = frozenset()
        """The receiver indexes of the sessions whose data packets the port receives."""
        self._flows: frozenset[Flow] = frozenset()
        """The sessions that the kernel forwards, as one *flow* for each direction."""
        self._offload_at = inf
        self._offloaded_at = -inf
        self._session_ends_at: deque[float] = deque()
        """When the sessions of each pair that has moved to a direct path end."""
        self._own_responses: deque[tuple[Endpoint, bytes]] = deque(maxlen=MAX_OWN_RESPONSES)
        self._awaited_initiations: frozenset[bytes] = frozenset()
        self.arrived_initiations: set[bytes] = set()
        """The awaited sender indexes with which a handshake has arrived."""

    @property
    def problems(self) -> tuple[Problem, ...]:
        """Why the kernel does not forward the packets that this host relays."""
        problem = self._port.last_offload.problem if self._port is not None else None
        return (problem,) if problem is not None else ()

    @property
    def is_usable(self) -> bool:
        """Whether this process can send and receive on the port. Otherwise it can neither relay nor probe."""
        return self._port is not None and self._port.is_usable

    @property
    def descriptors(self) -> frozenset[int]:
        return frozenset(self._port.descriptors if self._port is not None else ())

    def opened(self, port: WireGuardPort) -> None:
        """Take over the port of a newly opened interface, with the flows that the previous daemon has offloaded."""
        self.stop_relaying()
        self._port = port
        self._flows = frozenset(port.offloaded_flows())
        for flow in self._flows:
            port.local_addresses.note_arrival(flow.to, flow.local, in_session=True)
        if self._flows:
            self._table.set_endpoints(self._read_stats(), (), self._clock())
            self._table.resume(self._flows, self._clock())
        self._filtered_indexes = frozenset()
        self._update_filter(port, self._clock())
        self._set_descriptors(port.descriptors)

    def set_relayed(self, relayed: Collection[bytes]) -> None:
        """Set the WireGuard peers that this node itself reaches through other relays."""
        self._relayed = frozenset(relayed)
        self._endpoints_read_at = -inf

    def await_initiations(self, indexes: frozenset[bytes]) -> None:
        """Look for the handshakes with these sender indexes, and for no others."""
        self._awaited_initiations = indexes
        self.arrived_initiations &= indexes

    def receive(self, now: float) -> bool:
        """Handle the packets that have arrived. Returns whether this host's own tunnels need a poll, because a
        handshake or the reply to a probe was among them."""
        if self._port is None:
            return False
        addresses = self._port.local_addresses
        answered_before = len(self._probes.answered)
        changes_before = self._table.flow_changes, addresses.changes
        may_have_own_handshake = self._dispatch_packets(self._port, now)
        if (self._table.flow_changes, addresses.changes) != changes_before:
            self._offload_at = min(self._offload_at, now)
        addresses.trim(self._table.knows)
        return may_have_own_handshake or len(self._probes.answered) > answered_before

    def _dispatch_packets(self, port: WireGuardPort, now: float) -> bool:
        """Answer probes, and forward WireGuard packets. Returns whether any handshake packet was not forwarded."""
        responses: list[tuple[bytes, Endpoint]] = []
        has_unforwarded_handshake = False
        for source, packet in _newest_initiations_first(list(port.received())):
            kind = packet[:4]
            if kind not in (DATA, INITIATION, RESPONSE, COOKIE):
                if (answer := self._probes.receive(packet, source)) is not None:
                    _send_from_each_address(port, answer, source)
            elif (endpoint := self._route(port, source, packet, now)) is None:
                has_unforwarded_handshake |= kind != DATA
            elif kind == RESPONSE:
                responses.append((packet, endpoint))
            elif kind == DATA:
                port.send(packet, endpoint, port.local_addresses.latest(endpoint))
            else:
                _send_from_each_address(port, packet, endpoint)
        if responses:
            # The socket filter has to accept the new sessions before their responses let data follow.
            self._update_filter(port, now)
        for packet, endpoint in responses:
            _send_from_each_address(port, packet, endpoint)
        return has_unforwarded_handshake

    def _route(self, port: WireGuardPort, source: Endpoint, packet: bytes, now: float) -> Endpoint | None:
        """Where to forward a packet. None if it is invalid or for this host, whose own handshakes are recorded."""
        kind = packet[:4]
        if kind == INITIATION and packet[4:8] in self._awaited_initiations:
            self.arrived_initiations.add(packet[4:8])
        # A host that relays nothing needs no endpoints for its own handshakes.
        if self._filtered_indexes or not self._table.is_for_this_host(packet):
            if not self._table.knows(source):
                self._refresh_endpoints(port, REFRESH_FOR_UNKNOWN_SOURCE, now)
            elif kind != DATA:
                self._refresh_endpoints(port, REFRESH_FOR_HANDSHAKE, now)
        endpoint = self._table.route(packet, source, now)
        if endpoint is None and kind in (RESPONSE, COOKIE):
            self._own_responses.append((source, packet))
        return endpoint

    def _refresh_endpoints(self, port: WireGuardPort, max_age: float, now: float) -> None:
        if now - self._endpoints_read_at >= max(max_age, REFRESH_PAUSE_FACTOR * self._read_seconds):
            began = self._clock()
            self._table.set_endpoints(self._read_stats(), self._relayed, now)
            self._endpoints_read_at, self._read_seconds = now, self._clock() - began
            if self._flows:
                self._offload(port, now)

    def act(self, schedule: Schedule) -> None:
        if self._port is None:
            return
        if self._session_ends_at and schedule.is_due(self._session_ends_at[0]):
            self._session_ends_at.popleft()
            self._table.expire(schedule.now)
            self._update_filter(self._port, schedule.now)
            if self._flows:
                self._offload(self._port, schedule.now)
        paused_until = self._offloaded_at + (1 + OFFLOAD_PAUSE_FACTOR) * self._port.last_offload.seconds
        if schedule.is_due(max(self._offload_at, paused_until)):
            self._offload_at = self._table.next_offload(schedule.now)
            self._offload(self._port, schedule.now)

    def _offload(self, port: WireGuardPort, due_by: float) -> None:
        due_flows = self._table.flows(due_by)
        flows = frozenset(replace(flow, local=port.local_addresses.latest(flow.to)) for flow in due_flows)
        if flows != self._flows:
            self._flows, self._offloaded_at = flows, self._clock()
            port.offload(flows)

    def _update_filter(self, port: WireGuardPort, now: float) -> None:
        """Let the socket filter pass the data packets of the relayed sessions, and schedule their offload."""
        indexes = self._table.receiver_indexes()
        if indexes != self._filtered_indexes:
            self._offload_at = min(self._offload_at, self._table.next_offload(now))
            self._filtered_indexes = indexes
            port.set_session_filter(indexes)

    def end_sessions(self, one: bytes, other: bytes, now: float) -> None:
        """These two members have agreed on a direct path. Stop relaying their packets after `MOVE_GRACE`."""
        self._table.end(one, other, now + MOVE_GRACE)
        self._session_ends_at.append(now + MOVE_GRACE)

    def take_own_responses(self) -> list[tuple[Endpoint, bytes]]:
        """The responses to this node's own handshakes since the last call, each with its source."""
        return [self._own_responses.popleft() for _ in range(len(self._own_responses))]

    def send(self, packet: bytes, to: Endpoint) -> None:
        if self._port is not None:
            for address in self._port.local_addresses.for_own_packet(to):
                self._port.send(packet, to, address)

    def stop_relaying(self) -> None:
        """Close the port, and remove the offloaded flows from the kernel."""
        if self._port is not None:
            self._port.flush_flows()
            self._close_port(self._port)

    def close(self) -> None:
        """Close the port. All sessions are offloaded first, due or not, so the kernel goes on forwarding them."""
        if self._port is not None:
            self._offload(self._port, due_by=inf)
            self._close_port(self._port)

    def _close_port(self, port: WireGuardPort) -> None:
        self._set_descriptors(())
        port.close()
        self._port = None


def _send_from_each_address(port: WireGuardPort, packet: bytes, to: Endpoint) -> None:
    """Send a copy from each local address that the receiver may expect, because a NAT on its side drops the others."""
    for address in port.local_addresses.candidates(to):
        port.send(packet, to, address)


def _newest_initiations_first(packets: list[tuple[Endpoint, bytes]]) -> list[tuple[Endpoint, bytes]]:
    """Reverses the order of the initiations in a backlog. A sender accepts a response only to its newest one, and
    WireGuard ignores all but the first of a sender's burst."""
    initiations = [(source, packet) for source, packet in packets if packet[:4] == INITIATION]
    return [initiations.pop() if packet[:4] == INITIATION else (source, packet) for source, packet in packets]
