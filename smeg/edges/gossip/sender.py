"""Sends messages to nodes by ZeroMQ CURVE key (`curve`): picks the connection, and rate-limits each receiver.

An outbound connection is preferred to an inbound one. Sending never blocks: a message that cannot be queued is dropped,
and counted by reason.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Iterable, Sequence
from enum import StrEnum
from functools import partial

import zmq

from smeg.edges.gossip.dialler import Dialler
from smeg.edges.gossip.frames import count_traffic, pack
from smeg.edges.gossip.limits import Limits
from smeg.edges.gossip.link import Link
from smeg.edges.gossip.rate_limiter import MemberRateLimiter
from smeg.edges.gossip.zmq_sockets import NO_WAIT
from smeg.errors import RemoteError

_MORE_FOLLOWS = NO_WAIT | int(zmq.SNDMORE)


class _DropReason(StrEnum):
    RECEIVER_RATE = "receiver-rate"
    NO_CONNECTION = "no-connection"
    QUEUE_FULL = "queue-full"


class Sender:
    """`server` is the listening socket. Traffic and drops are counted in `counts`. Times are monotonic seconds."""

    def __init__(self, server: zmq.Socket[bytes], dialler: Dialler, limits: Limits, counts: Counter[str]) -> None:
        self._server = server
        self._dialler = dialler
        self._limits = limits
        self._counts = counts
        self._inbound: OrderedDict[bytes, bytes] = OrderedDict()
        """The routing id of each key's newest inbound connection."""
        # The same limit as the receiver applies. It also bounds amplification by small requests for large replies.
        self._rate_limiter = MemberRateLimiter(limits)

    def reaches(self, curve: bytes) -> bool:
        return curve in self._inbound or self._dialler.link(curve) is not None

    def use_inbound(self, curve: bytes, routing_id: bytes) -> None:
        if self._inbound.get(curve) == routing_id:
            return
        self._inbound[curve] = routing_id
        self._inbound.move_to_end(curve)
        if len(self._inbound) > self._limits.max_inbound:
            self._inbound.popitem(last=False)

    def drop_inbound(self, curve: bytes, routing_id: bytes) -> None:
        if self._inbound.get(curve) == routing_id:
            del self._inbound[curve]

    def use_inbound_if_none(self, curve: bytes, routing_id: bytes) -> None:
        if curve not in self._inbound:
            self.use_inbound(curve, routing_id)

    def send_to_many(self, curves: Iterable[bytes], mesh: str, channel: bytes, payload: bytes, now: float) -> int:
        """Send one message to several keys. Returns for how many it was queued."""
        try:
            parts = pack(mesh, channel, payload)
        except RemoteError as error:
            self._counts[f"dropped-unsendable-{error.problem.code}"] += sum(1 for _ in curves)
            return 0
        sent = 0
        for curve in curves:
            if drop_reason := self._send(curve, parts, now):
                self._counts[f"dropped-{drop_reason}"] += 1
            else:
                sent += 1
        count_traffic(self._counts, "out", channel, len(payload), sent)
        return sent

    def send_over_each(
        self, curve: bytes, inbound: Iterable[bytes], mesh: str, channel: bytes, payload: bytes, now: float
    ) -> None:
        """Send a message over the outbound connection to `curve` and over each routing id in `inbound`. Raises
        `RemoteError` if the message is malformed, which would be a bug: callers send payloads of a fixed size."""
        senders = [partial(_try_send, self._server, routing_id) for routing_id in inbound]
        if (link := self._dialler.link(curve)) is not None:
            self._dialler.mark_used(curve, now)
            senders.append(partial(_send_outbound, link))
        parts = pack(mesh, channel, payload)
        for send in senders:
            is_within_rate = self._rate_limiter.take(curve, channel, len(payload), now)
            drop_reason = send(parts) if is_within_rate else _DropReason.RECEIVER_RATE
            if drop_reason:
                self._counts[f"dropped-{drop_reason}"] += 1
            else:
                count_traffic(self._counts, "out", channel, len(payload))

    def answer(self, routing_id: bytes, parts: Sequence[bytes]) -> None:
        """Reply on an inbound connection, ignoring errors."""
        _try_send(self._server, routing_id, parts)

    def _send(self, curve: bytes, parts: list[bytes], now: float) -> _DropReason | None:
        _, channel, payload = parts
        if not self._rate_limiter.take(curve, channel, len(payload), now):
            return _DropReason.RECEIVER_RATE
        if (link := self._dialler.link(curve)) is not None:
            self._dialler.mark_used(curve, now)
            return _send_outbound(link, parts)
        if (routing_id := self._inbound.get(curve)) is None:
            return _DropReason.NO_CONNECTION
        drop_reason = _try_send(self._server, routing_id, parts)
        if drop_reason is _DropReason.NO_CONNECTION:
            del self._inbound[curve]
        return drop_reason


def _send_outbound(link: Link, parts: Sequence[bytes]) -> _DropReason | None:
    return None if link.send(parts) else _DropReason.QUEUE_FULL


def _try_send(socket: zmq.Socket[bytes], routing_id: bytes, parts: Sequence[bytes]) -> _DropReason | None:
    mesh, channel, payload = parts
    try:
        # A ROUTER refuses a message at its first frame, or not at all.
        socket.send(routing_id, _MORE_FOLLOWS)
        socket.send(mesh, _MORE_FOLLOWS)
        socket.send(channel, _MORE_FOLLOWS)
        socket.send(payload, NO_WAIT)
    except zmq.Again:
        return _DropReason.QUEUE_FULL
    except zmq.ZMQError:
        # EHOSTUNREACH: the connection behind this routing id is gone.
        return _DropReason.NO_CONNECTION
    return None
