"""Chooses the connection by which a message reaches a key, and limits how much is sent to one key.

A connection that this node made is preferred to one that was made to it. Nothing waits: a message that cannot be handed
over is dropped, and counted by reason.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Iterable, Sequence

import zmq

from smeg.edges.gossip.budget import MemberRateLimiter
from smeg.edges.gossip.dialler import Dialler
from smeg.edges.gossip.frames import count_traffic, pack
from smeg.edges.gossip.zmq_sockets import NO_WAIT, Limits
from smeg.errors import RemoteError

_MORE_FOLLOWS = NO_WAIT | int(zmq.SNDMORE)


class Sender:
    """`bound` is the socket that others connect to. Counts go to `counts`; times are monotonic seconds."""

    def __init__(self, bound: zmq.Socket[bytes], dialler: Dialler, limits: Limits, counts: Counter[str]) -> None:
        self._bound = bound
        self._dialler = dialler
        self._limits = limits
        self._counts = counts
        self._inbound: OrderedDict[bytes, bytes] = OrderedDict()
        """The routing id of the newest connection that the holder of each key made to this node."""
        # The same budget as the other end has for receiving. It also limits members that make small requests for large
        # answers.
        self._budget = MemberRateLimiter(limits)

    def reaches(self, curve: bytes) -> bool:
        """Whether there is a connection to this key."""
        return curve in self._inbound or self._dialler.routing_id(curve) is not None

    def remember(self, curve: bytes, routing_id: bytes) -> None:
        """Send to this key over this connection from now on. It is the newest that its holder made."""
        if self._inbound.get(curve) == routing_id:
            return
        self._inbound[curve] = routing_id
        self._inbound.move_to_end(curve)
        if len(self._inbound) > self._limits.max_inbound:
            self._inbound.popitem(last=False)

    def forget(self, curve: bytes, routing_id: bytes) -> None:
        """This connection has ended."""
        if self._inbound.get(curve) == routing_id:
            del self._inbound[curve]

    def fall_back(self, curve: bytes, routing_id: bytes) -> None:
        """Send to this key over this connection, unless a newer one is still open."""
        if curve not in self._inbound:
            self.remember(curve, routing_id)

    def spread(self, curves: Iterable[bytes], mesh: str, channel: bytes, payload: bytes, now: float) -> int:
        """Hand the same message to the connections that reach these keys. Returns how many took it."""
        try:
            parts = pack(mesh, channel, payload)
        except RemoteError as error:
            self._counts[f"dropped-unsendable-{error.problem.code}"] += sum(1 for _ in curves)
            return 0
        sent = 0
        for curve in curves:
            if reason := self._send(curve, parts, len(payload), now):
                self._counts[f"dropped-{reason}"] += 1
            else:
                sent += 1
        count_traffic(self._counts, "out", channel, len(payload), sent)
        return sent

    def send_over_each(
        self, curve: bytes, inbound: Iterable[bytes], mesh: str, channel: bytes, payload: bytes, now: float
    ) -> None:
        """Hand a message to the connection that this node made to a key, and to the connections that were made with
        this key. `inbound` are their routing ids."""
        connections = [(self._bound, routing_id) for routing_id in inbound]
        if (dialled := self._dialler.routing_id(curve)) is not None:
            self._dialler.used(dialled, now)
            connections.append((self._dialler.socket, dialled))
        parts = pack(mesh, channel, payload)
        for socket, routing_id in connections:
            has_budget = self._budget.take(curve, channel, len(payload), now)
            if reason := _try_send(socket, routing_id, parts) if has_budget else "receiver-rate":
                self._counts[f"dropped-{reason}"] += 1
            else:
                count_traffic(self._counts, "out", channel, len(payload))

    def answer(self, routing_id: bytes, parts: Sequence[bytes]) -> None:
        """Answer on the connection by which the request came. If it has ended, there is no answer."""
        _try_send(self._bound, routing_id, parts)

    def _send(self, curve: bytes, parts: list[bytes], size: int, now: float) -> str:
        """Returns the reason why a message was not handed over, or an empty string."""
        if not self._budget.take(curve, parts[1], size, now):
            return "receiver-rate"
        if (routing_id := self._dialler.routing_id(curve)) is not None:
            self._dialler.used(routing_id, now)
            return _try_send(self._dialler.socket, routing_id, parts)
        routing_id = self._inbound.get(curve)
        if routing_id is None:
            return "no-connection"
        outcome = _try_send(self._bound, routing_id, parts)
        if outcome == "no-connection":
            del self._inbound[curve]
        return outcome


def _try_send(socket: zmq.Socket[bytes], routing_id: bytes, parts: Sequence[bytes]) -> str:
    """Returns the reason why the socket did not take the message, or an empty string."""
    mesh, channel, payload = parts
    try:
        # A ROUTER refuses a message at its first frame, or not at all.
        socket.send(routing_id, _MORE_FOLLOWS)
        socket.send(mesh, _MORE_FOLLOWS)
        socket.send(channel, _MORE_FOLLOWS)
        socket.send(payload, NO_WAIT)
    except zmq.Again:
        return "queue-full"
    except zmq.ZMQError:
        # EHOSTUNREACH: the connection behind this routing id is gone.
        return "no-connection"
    return ""
