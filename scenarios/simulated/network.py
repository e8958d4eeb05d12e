"""Simulates the network for gossip messages: reachability, latency and faults. All randomness comes from the run's
seed.

Each message is lost, duplicated or delayed independently. Connections behave like TCP where it matters:
- A new connection needs both directions to be open, and its messages wait for the handshake.
- A host that cannot be dialled is reachable only over connections that it has initiated.
- If a host is up but its daemon is not, connections are reset and refused.

Hosts are identified by their ZeroMQ CURVE public keys (`curve`). A cloned host shares its key with the original.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum
from functools import cache
from math import exp
from random import Random
from statistics import NormalDist
from typing import Any, Protocol

from actors.runtimes.virtual import VirtualRuntime
from scenarios.simulated.wireguard_over_tcp import TcpTunnelTable
from smeg.documents.endpoints import Endpoint
from smeg.edges.gossip.heartbeat_format import KEY_ID_BYTES, MAC_KEY_BYTES, mesh_hash, seal
from smeg.liveness.heartbeat import BEAT_BYTES
from smeg.liveness.member_rtts import MIN_REPORTED_RTT
from smeg.messages import Channel
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.replacing import replace
from smeg.wire import PayloadKind

MEDIAN_LATENCY = 0.040
SIGMA = 0.5
"""One-way latency is lognormal: its median in seconds, and the standard deviation of its logarithm."""
OVERHEAD = 80
"""Bytes of TCP, IP, CURVE and ZMTP that a message needs in addition to its payload."""
HEARTBEAT_KIND = PayloadKind.BEAT.value
HEARTBEAT_BYTES = 28 + len(
    seal(bytes(KEY_ID_BYTES), bytes(MAC_KEY_BYTES), 0, [(mesh_hash(""), HEARTBEAT_KIND + bytes(BEAT_BYTES - 1))])
)
"""The size of a heartbeat, including the IP and UDP headers."""
HANDSHAKE_TRIPS = 4.0
"""The one-way trips of the TCP and CURVE handshakes, before the first message is sent."""
MAX_REORDER_FACTOR = 20.0
"""A reordered message is delayed by up to this multiple of its latency."""
_QUANTILES = 1 << 14


class State(Enum):
    """The state of a host's gossip port."""

    LISTENING = "listening"
    REFUSING = "refusing"
    """The host is up, but its daemon is not."""
    OFF = "off"


class Receiver(Protocol):
    """Gets everything that arrives at a station."""

    def arrive(self, curve: bytes, mesh: str, channel: Channel, payload: bytes) -> None: ...

    def connection_measured(self, curve: bytes, rtt: RoundTrip) -> None:
        """The round-trip time of a new connection with this key was measured."""

    def connection_reset(self, curve: bytes) -> None:
        """A connection with this key was reset by the other host."""


@dataclass(slots=True)
class Link:
    """The faults of one host's link."""

    own_delay: float = 0.0
    own_loss: float = 0.0
    """Permanent properties in both directions: the extra seconds for each message, and the loss probability."""
    added_delay: float = 0.0
    added_loss: float = 0.0
    """Temporary faults, in addition to the permanent ones."""
    cut: bool = False
    mute: bool = False
    """Whether all messages from the host are dropped."""
    deaf: bool = False
    """Whether all messages to the host are dropped."""

    @property
    def delay(self) -> float:
        return self.own_delay + self.added_delay

    @property
    def loss(self) -> float:
        return self.own_loss + self.added_loss - self.own_loss * self.added_loss


@dataclass(slots=True, eq=False)
class Station:
    """One host's attachment to the network: its gossip port, connections and counters."""

    name: str
    curve: bytes
    state: State = State.OFF
    receiver: Receiver | None = None
    link: Link | None = None
    side: int = 0
    """Its side of a partition."""
    starts: int = 0
    """The daemon's incarnation: how often one has started to listen here."""
    connections: dict[bytes, int] = field(default_factory=dict)
    """By key of the other end: the value of `starts` there when the connection was made."""
    opening: dict[bytes, float] = field(default_factory=dict)
    """By key of the other end: when the connection's handshake completes, in virtual seconds."""
    last_sender: dict[bytes, Station] = field(default_factory=dict)
    """For keys that several hosts share: the host that sent something last."""
    linked: dict[bytes, tuple[Station, int]] = field(default_factory=dict)
    """For shared keys: the host to which this one is connected, and its `starts` at that time."""
    watchers: dict[str, Receiver] = field(default_factory=dict)
    """By host: the receivers that are notified when connections with this host are reset."""
    messages: int = 0
    volume: int = 0
    """The messages and bytes that were sent from here so far."""

    def is_connected(self, other: Station) -> bool:
        return self.connections.get(other.curve) == other.starts


class Network:
    def __init__(self, runtime: VirtualRuntime, median: float = MEDIAN_LATENCY, sigma: float = SIGMA) -> None:
        self.runtime = runtime
        self.slow = False
        """Whether any link has a high latency. Only then are round-trip times reported."""
        self.loss = 0.0
        """The fraction of all messages that never arrive."""
        self.duplicate = 0.0
        """The fraction of all messages that arrive twice."""
        self.reordered = 0.0
        """The fraction of all messages that are delayed so much that later ones overtake them."""
        self.blocked: set[tuple[str, str]] = set()
        """Pairs of host names, each blocked in one direction."""
        self.apart: frozenset[tuple[str, str]] = frozenset()
        """Pairs without a common address family, which stay blocked after `heal`."""
        self.recorder: Callable[[str, str, bytes], None] | None = None
        """Receives the sender, the receiver and the payload of every message."""
        self._random = Random(f"{runtime.seed}/network").random
        self._latencies = _quantiles(median, sigma)
        self._by_key: dict[bytes, Station] = {}
        self._by_name: dict[str, Station] = {}
        self._by_address: dict[str, Station] = {}
        self.shared: set[bytes] = set()
        """Keys that several hosts share."""
        self.tcp = TcpTunnelTable()
        self.endpoints_change = False
        """Whether keys are shared or a host has moved, so that the result of `find` must not be cached."""

    @property
    def stations(self) -> Iterable[Station]:
        return self._by_name.values()

    @property
    def messages(self) -> int:
        return sum(station.messages for station in self._by_name.values())

    def station(self, curve: bytes, name: str, address: str) -> Station:
        """Get or create the station of the host with this key."""
        found = self._by_key.get(curve)
        if found is None:
            found = self._by_key[curve] = self._by_name[name] = Station(name, curve)
            self._by_address[address] = found
        return found

    def set_addresses(self, station: Station, addresses: Iterable[str]) -> None:
        """This host can be dialled at these addresses only."""
        self._by_address = {address: one for address, one in self._by_address.items() if one is not station}
        self._by_address.update(dict.fromkeys(addresses, station))

    def share_key(self, station: Station, curve: bytes) -> None:
        """From now on, this host has the same key as another one."""
        self._by_key = {key: one for key, one in self._by_key.items() if one is not station}
        station.curve = curve
        self.endpoints_change = True
        if curve not in self.shared:
            self.shared.add(curve)
            first = self._by_key[curve]
            for other in self._by_name.values():
                if other.is_connected(first):
                    other.linked[curve] = first, first.starts

    def find(self, curve: bytes, endpoints: tuple[Endpoint, ...] = (), source: Station | None = None) -> Station | None:
        """The host that a message to this key reaches. If several share the key, it is the one to which `source` is
        connected, else the one at the endpoints, else the last sender. A choice with endpoints is remembered."""
        first = self._by_key.get(curve)
        if curve not in self.shared or source is None:
            return first
        linked, starts = source.linked.get(curve, (None, 0))
        if linked is not None and linked.state is State.LISTENING and linked.starts == starts:
            return linked
        dialled = [
            station for station in map(self._by_address.get, (one.host for one in endpoints)) if station is not None
        ]
        candidates = [
            one for one in (*dialled, source.last_sender.get(curve), first) if one is not None and one.curve == curve
        ]
        found = next((one for one in candidates if one.state is State.LISTENING), None)
        if found is not None and endpoints:
            source.linked[curve] = found, found.starts
        return found or first

    def holders(self, curve: bytes, endpoints: tuple[Endpoint, ...], source: Station) -> list[Station]:
        """All other hosts with this key that have a connection with `source`, or else the host at the endpoints."""
        if curve in self.shared:
            with_key = (one for one in self._by_name.values() if one.curve == curve)
            connected = [one for one in with_key if one.is_connected(source)]
        else:
            connected = [one for one in (self._by_key.get(curve),) if one is not None and source.is_connected(one)]
        dialled = (self._by_address.get(endpoint.host) for endpoint in endpoints)
        found = connected or [one for one in dialled if one is not None and one.curve == curve][:1]
        return [one for one in found if one is not source]

    def listen(self, station: Station, receiver: Receiver) -> None:
        station.state, station.receiver = State.LISTENING, receiver
        station.starts += 1
        station.connections.clear()

    def refuse(self, station: Station) -> None:
        """The daemon is down and its host is up: the host resets connections, and refuses new ones."""
        station.state, station.receiver = State.REFUSING, None
        for name in sorted(station.watchers):
            watcher = station.watchers[name]
            if (other := self._by_name.get(name)) is not None and not self._is_blocked(station, other):
                self.runtime.call(self.runtime.time + self.latency(), watcher.connection_reset, station.curve)
        station.connections.clear()

    def power_off(self, station: Station) -> None:
        """Unlike `refuse`, this sends no resets."""
        station.state, station.receiver = State.OFF, None
        station.connections.clear()

    def forget(self, station: Station) -> None:
        """Drop a host's connections silently, as a NAT rebinding does. The next message reconnects if it can."""
        for other in self._by_name.values():
            other.connections.pop(station.curve, None)
        station.connections.clear()

    def move(self, station: Station, address: str | None = None, *addresses: str) -> None:
        """Give a host new addresses, and drop its connections."""
        self.set_addresses(station, () if address is None else (address, *addresses))
        self.endpoints_change = True
        self.forget(station)

    def leads(self, endpoints: tuple[Endpoint, ...], station: Station) -> bool:
        """Whether dialling one of these endpoints reaches this host."""
        return any(self._by_address.get(endpoint.host) is station for endpoint in endpoints)

    def host_at(self, endpoint: Endpoint) -> str | None:
        found = self._by_address.get(endpoint.host)
        return found.name if found is not None else None

    def key_of(self, name: str) -> bytes:
        return self._by_name[name].curve

    def partition(self, *groups: Iterable[bytes]) -> None:
        """Partition the network into these groups of CURVE keys. All remaining hosts form one more group."""
        for station in self._by_name.values():
            station.side = 0
        for number, group in enumerate(groups, start=1):
            for curve in group:
                self._by_key[curve].side = number

    def set_link(self, station: Station, **faults: Any) -> None:
        """Change these fields of a host's `Link`."""
        link = replace(station.link or Link(), **faults)
        station.link = link if link != Link() else None
        self.slow |= 2 * link.delay >= MIN_REPORTED_RTT

    def separate(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Block these pairs permanently, because they have no address family in common."""
        self.apart = frozenset(direction for one, other in pairs for direction in ((one, other), (other, one)))
        self.blocked |= self.apart

    def heal(self) -> None:
        """Undo `partition`, and everything in `blocked`."""
        self.partition()
        self.blocked = set(self.apart)

    def _is_blocked(self, source: Station, target: Station) -> bool:
        if source.link is not None and (source.link.cut or source.link.mute):
            return True
        if target.link is not None and (target.link.cut or target.link.deaf):
            return True
        if source.side != target.side:
            return True
        return bool(self.blocked) and (source.name, target.name) in self.blocked

    def connects(self, name: str, other: str) -> bool:
        """Whether packets between two hosts pass in both directions, even if nothing listens there."""
        source, target = self._by_name[name], self._by_name[other]
        if State.OFF in (source.state, target.state):
            return False
        if (source.link and source.link.loss >= 1) or (target.link and target.link.loss >= 1):
            return False
        return not self._is_blocked(source, target) and not self._is_blocked(target, source)

    def latency(self) -> float:
        """Sample a one-way latency, in seconds."""
        return self._latencies[int(self._random() * _QUANTILES)]

    def probe(self, source: Station, curve: bytes, endpoints: tuple[Endpoint, ...]) -> State:
        """The result of dialling a host. A host that cannot be reached in both directions seems to be off."""
        target = self.find(curve, endpoints, source)
        stations = [self._by_address.get(endpoint.host) for endpoint in endpoints]
        if target is None or not any(station is not None and station.curve == curve for station in stations):
            return State.OFF
        if self._is_blocked(source, target) or self._is_blocked(target, source):
            return State.OFF
        return target.state

    def send(self, source: Station, target: Station, mesh: str, channel: Channel, payload: bytes) -> None:
        """Send one message, subject to the current faults."""
        source.messages += 1
        source.volume += HEARTBEAT_BYTES if payload[:1] == HEARTBEAT_KIND else len(payload) + OVERHEAD
        if self.recorder is not None:
            self.recorder(source.name, target.name, payload)
        if self.shared and source.curve in self.shared:
            target.last_sender[source.curve] = source
            if source.is_connected(target):
                # A connection from another host with the same key does not replace this one.
                target.connections[source.curve] = source.starts
        if target.receiver is None or self._is_blocked(source, target):
            return
        random = self._random
        if self.loss and random() < self.loss:
            return
        delay = self._latencies[int(random() * _QUANTILES)]
        for link in (source.link, target.link):
            if link is not None:
                if link.loss and random() < link.loss:
                    return
                delay += link.delay
        time = self.runtime.time
        if not source.is_connected(target):
            if self._is_blocked(target, source):
                return
            self._connect(source, target, delay)
        if source.opening and (opened := source.opening.get(target.curve)) is not None:
            if opened > time:
                delay += opened - time
            else:
                del source.opening[target.curve]
        if self.reordered and random() < self.reordered:
            delay *= 1.0 + random() * MAX_REORDER_FACTOR
        self.runtime.call(time + delay, _arrive, (target, source.curve, mesh, channel, payload))
        if self.duplicate and random() < self.duplicate:
            self.runtime.call(time + delay + self.latency(), _arrive, (target, source.curve, mesh, channel, payload))

    def _connect(self, source: Station, target: Station, delay: float) -> None:
        source.connections[target.curve] = target.starts
        target.connections[source.curve] = source.starts
        source.opening[target.curve] = target.opening[source.curve] = self.runtime.time + delay * HANDSHAKE_TRIPS
        if self.slow:
            for one, other in ((source, target), (target, source)):
                if one.receiver is not None:
                    one.receiver.connection_measured(other.curve, RoundTrip(2 * delay))


@cache
def _quantiles(median: float, sigma: float) -> tuple[float, ...]:
    """Quantiles of a lognormal distribution. Choosing one at random is faster than drawing from the distribution."""
    quantile = NormalDist().inv_cdf
    return tuple(median * exp(sigma * quantile((k + 0.5) / _QUANTILES)) for k in range(_QUANTILES))


def _arrive(arrival: tuple[Station, bytes, str, Channel, bytes]) -> None:
    target, curve, mesh, channel, payload = arrival
    if target.receiver is not None:
        target.receiver.arrive(curve, mesh, channel, payload)
