"""Sends heartbeats as datagrams. They take a third of the bytes, and neither side has to acknowledge anything.

1. A node that gets a member's heartbeats over a connection offers it a number and a key.
2. The member then sends its next heartbeats as datagrams, too, to every endpoint at which the node may be.
3. The node reports over the connection which of them have arrived. From then on the heartbeats go only there.

If no datagrams arrive, because a firewall lets in only TCP, the heartbeats stay on the connection. If datagrams stop
arriving later, the node pings the member again and again over the connection. So the member notices that it has to
return to the connection, and its pongs keep it alive meanwhile.

A client has no endpoint, so its peer tries the *way back*: the source of the client's own datagrams. The peer keeps a
way that the client has confirmed, so nobody can redirect heartbeats by sending the copy of a datagram from elsewhere.
Only a few of the client's datagrams use the port of the way back. If all did, they would at once reopen a NAT that has
forgotten the client, and the client would not notice that its tunnels and connections are forgotten, too.

Heartbeats that have not changed are left out of a datagram if the receiver understands that. It says so with its offer.

One datagram serves all meshes that two nodes share.
"""

from __future__ import annotations

import os
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable

from msgspec import Struct, field

from smeg.documents.endpoints import Endpoint
from smeg.edges.gossip.beat_sockets import BeatSockets, Origin
from smeg.edges.gossip.frames import count_traffic
from smeg.edges.gossip.lost_beats import LostBeats
from smeg.edges.gossip.sealed_beats import KEY_ID_BYTES, MAC_KEY_BYTES, MAX_BEATS, key_id_of, mesh_hash, seal, unseal
from smeg.errors import RemoteError
from smeg.liveness.beat import BEAT_EVERY, Beat
from smeg.messages import Channel
from smeg.wire import PayloadKind, expect, pack

MAX_SENDERS = 4096
"""Members that may send datagrams to this node. Above this number, those with the oldest offers go back to
connections."""
MAX_ENDPOINTS = 4
"""Endpoints of a member that are tried."""
MAX_ATTEMPTS = 3 * MAX_ENDPOINTS
"""Datagrams that are sent before one of them is known to have arrived."""
OFFER_FIRST_WAIT = 5.0
OFFER_MAX_WAIT = 600.0
"""Seconds until the next offer to a member whose datagrams do not arrive. The wait begins with `OFFER_FIRST_WAIT` and
doubles each time, up to `OFFER_MAX_WAIT`."""
RETURN_PATH_KEEPALIVE_EVERY = 20
"""Every so many datagrams, one keeps the way back open. Many NATs count only outgoing packets as use. Both ends have to
agree on this number."""
FULL_REPEATS = 3
"""Times that a heartbeat is sent in full before it is left out, because some datagrams may be lost. A member that pings
this node may have got none of them, so the count starts again."""
PIGGYBACK_TIME = 0.6 * BEAT_EVERY
"""Seconds for which a heartbeat is not sent again if it has already gone along with one of another mesh."""

Destination = Endpoint | Origin
"""Where datagrams go: to an endpoint of the member, or back to where its own datagram came from."""


class Arrival(Struct, frozen=True):
    """A valid datagram."""

    curve: bytes
    beats: list[tuple[bytes, bytes]]
    """The heartbeats, each after the name of its mesh."""
    answer: bytes | None
    """The message to send over the connection."""
    age: float
    """The seconds for which the datagram has waited, by the wall clock."""


class _Inbound(Struct):
    """The state for receiving datagrams from one member."""

    curve: bytes
    key: bytes
    offered_at: float
    wait: float
    """Seconds until the next offer."""
    newest: int = 0
    """The highest counter received so far."""
    contents: bytes = b""
    """The contents of the datagram with that counter."""
    way_back: Origin | None = None


class _Outbound(Struct):
    """The state for sending datagrams to one member."""

    number: bytes
    key: bytes
    counter: int = 0
    tried: dict[int, Destination] = field(default_factory=dict)
    """The way that each datagram took, by its counter."""
    way: Destination | None = None
    """The way by which datagrams arrive, once it is known."""
    beats: dict[bytes, tuple[bytes, float]] = field(default_factory=dict)
    """The newest heartbeat of each mesh and when it was handed in, by the name of the mesh."""
    sent_at: float = 0.0
    brief: bool = False
    """Whether the member understands datagrams without the heartbeats that it knows already."""
    last: list[tuple[bytes, bytes]] = field(default_factory=list)
    repeats: int = 0
    """`last` is what was sent last, and `repeats` how often in a row."""
    lag: float = 0.0
    """The longest stall that the heartbeats in `last` report, in seconds."""
    lost: LostBeats = field(default_factory=LostBeats)


class BeatDatagrams:
    """For one daemon. Belongs to one thread. Times are monotonic seconds, and members are named by their CURVE keys."""

    def __init__(self) -> None:
        self._sockets = BeatSockets()
        self._inbound: OrderedDict[bytes, _Inbound] = OrderedDict()
        """By the number that was offered."""
        self._offered: dict[bytes, bytes] = {}
        """The number that was last offered to each member."""
        self._outbound: dict[bytes, _Outbound] = {}
        self.counts: Counter[str] = Counter()

    @property
    def descriptor(self) -> int:
        """Readable when datagrams have come."""
        return self._sockets.descriptor

    def set_polling_enabled(self, is_reported: bool) -> None:
        """Set whether `descriptor` reports the datagrams that wait."""
        self._sockets.set_polling_enabled(is_reported)

    def close(self) -> None:
        self._sockets.close()

    # Incoming.

    def offer(self, curve: bytes, at: tuple[str, int], now: float) -> list[bytes]:
        """A member's heartbeat came over a connection. Returns the messages that offer it to send datagrams, if it is
        time for an offer. `at` is the address and the port on which this daemon listens."""
        offered = self._offered.get(curve, b"")
        before = self._inbound.get(offered)
        if before is not None and now < before.offered_at + before.wait:
            return []
        # The socket is not opened earlier, because this port may belong to a WireGuard interface. By now these have
        # their ports.
        if not self._sockets.listen(at):
            return []
        wait = OFFER_FIRST_WAIT if before is None or before.newest else min(OFFER_MAX_WAIT, 2 * before.wait)
        if before is not None:
            del self._inbound[offered]
        number = os.urandom(KEY_ID_BYTES)
        inbound = self._inbound[number] = _Inbound(curve, os.urandom(MAC_KEY_BYTES), now, wait)
        self._offered[curve] = number
        if len(self._inbound) > MAX_SENDERS:
            _, oldest = self._inbound.popitem(last=False)
            del self._offered[oldest.curve]
        return [pack(PayloadKind.UDP_BEAT_OFFER, [number, inbound.key]), pack(PayloadKind.UDP_BEAT_SHORT, [])]

    def receive(self) -> list[Arrival]:
        """The newest valid datagram of each member. So a node that is behind has less work for each datagram."""
        found: dict[bytes, Arrival] = {}
        for datagram, origin, age in reversed(list(self._sockets.read())):
            if (number := key_id_of(datagram)) in found:
                continue
            if (inbound := self._inbound.get(number)) is None:
                self.counts["dropped-datagram"] += 1
                continue
            try:
                counter, contents, beats = unseal(datagram, inbound.key, inbound.contents)
            except RemoteError:
                self.counts["dropped-datagram"] += 1
                continue
            if counter <= inbound.newest:
                continue
            inbound.newest, inbound.contents = counter, contents
            if origin is not None and _opens_way_back(counter):
                inbound.way_back = origin.for_answers()
            count_traffic(self.counts, "in", Channel.HEARTBEAT.value, len(datagram))
            acknowledgement = (
                pack(PayloadKind.UDP_BEAT_ACK, [counter.to_bytes(4, "big")]) if counter <= MAX_ATTEMPTS else None
            )
            found[number] = Arrival(inbound.curve, beats, acknowledgement, age)
        return list(reversed(found.values()))

    def return_paths(self, curve: bytes) -> list[Destination]:
        """The way back to a member, if its datagrams have opened any."""
        inbound = self._inbound.get(self._offered.get(curve, b""))
        return [] if inbound is None or inbound.way_back is None else [inbound.way_back]

    # Outgoing.

    def negotiate(self, curve: bytes, kind: PayloadKind, items: list[bytes]) -> None:
        """A member offers to receive datagrams, reports which one has arrived, or says that it understands brief ones.
        Raises `RemoteError`."""
        if kind is PayloadKind.UDP_BEAT_OFFER:
            number, key = expect(items, KEY_ID_BYTES, MAC_KEY_BYTES)
            self._outbound[curve] = _Outbound(number, key)
            return
        outbound = self._outbound.get(curve)
        if kind is PayloadKind.UDP_BEAT_SHORT:
            if outbound is not None:
                outbound.brief = True
            return
        (counter,) = expect(items, 4)
        if outbound is not None and outbound.way is None:
            outbound.way = outbound.tried.get(int.from_bytes(counter, "big"))
            outbound.counter, outbound.repeats = MAX_ATTEMPTS, 0

    def send(self, curve: bytes, mesh: str, beat: bytes, ways: Callable[[], Iterable[Destination]], now: float) -> bool:
        """Send a heartbeat to a member that receives datagrams. Returns whether it need not go over the connection.
        `ways` gives the ways to try while none is known to work."""
        outbound = self._outbound.get(curve)
        if outbound is None:
            return False
        name = mesh_hash(mesh)
        if outbound.way is None:
            if outbound.counter >= MAX_ATTEMPTS:
                return False
            for way in list(ways())[:MAX_ENDPOINTS]:
                self._send(outbound, way, [(name, beat)])
                outbound.tried[outbound.counter] = way
            return False
        before = outbound.beats.get(name)
        outbound.beats[name] = beat, now
        was_sent = before is not None and before[0] == beat and before[1] <= outbound.sent_at
        if was_sent and len(outbound.beats) > 1 and outbound.sent_at > now - PIGGYBACK_TIME:
            return True
        outbound.beats = {name: last for name, last in outbound.beats.items() if last[1] > now - 2 * BEAT_EVERY}
        beats = [(name, beat) for name, (beat, _) in outbound.beats.items()]
        self._send(outbound, outbound.way, beats[-MAX_BEATS:])
        outbound.sent_at = now
        outbound.lost.sent(outbound.lag, now)
        return True

    def pinged(self, curve: bytes, now: float) -> None:
        """A member has pinged this node, so it may not get the datagrams."""
        outbound = self._outbound.get(curve)
        if outbound is None:
            return
        outbound.repeats = 0
        if outbound.lost.pinged(now):
            self.forget(curve)

    def forget(self, curve: bytes) -> None:
        """A connection with this member has ended. Its daemon may have ended, too, and then no longer knows its
        offer."""
        self._outbound.pop(curve, None)

    def _send(self, outbound: _Outbound, way: Destination, beats: list[tuple[bytes, bytes]]) -> None:
        outbound.counter += 1
        if beats != outbound.last:
            outbound.last, outbound.repeats = beats, 0
            outbound.lag = max(Beat.unpack(beat).lag for _, beat in beats)
        outbound.repeats += 1
        brief = outbound.brief and outbound.way is not None and outbound.repeats > FULL_REPEATS
        datagram = seal(outbound.number, outbound.key, outbound.counter, beats, brief)
        if isinstance(way, Origin):
            self._sockets.send_back(datagram, way)
        elif _opens_way_back(outbound.counter):
            self._sockets.send_and_open_way_back(datagram, way)
        else:
            self._sockets.send(datagram, way)
        count_traffic(self.counts, "out", Channel.HEARTBEAT.value, len(datagram))


def _opens_way_back(counter: int) -> bool:
    return counter <= MAX_ATTEMPTS or counter % RETURN_PATH_KEEPALIVE_EVERY == 0
