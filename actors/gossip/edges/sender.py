"""Sends messages to nodes by ZeroMQ CURVE key (`curve`): picks the connection, and rate-limits each receiver.

An outbound connection is preferred to an inbound one. Sending never blocks: a message that cannot be queued is dropped,
and counted by reason.
"""

from collections import Counter
from collections.abc import Iterable
from enum import StrEnum

from actors.gossip.edges.connections import Connection, Connections
from actors.gossip.edges.dialler import Dialler
from actors.gossip.edges.frames import count_traffic, pack
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link import OutboundLink
from actors.gossip.edges.rate_limiter import MemberRateLimiter
from actors.gossip.edges.server import Server
from smeg.errors import RemoteError


class _DropReason(StrEnum):
    RECEIVER_RATE = "receiver-rate"
    NO_CONNECTION = "no-connection"
    QUEUE_FULL = "queue-full"


class Sender:
    """Traffic and drops are counted in `counts`. Times are monotonic seconds."""

    def __init__(
        self, server: Server, inbound: Connections, dialler: Dialler, limits: Limits, counts: Counter[str]
    ) -> None:
        self._server = server
        self._inbound = inbound
        self._dialler = dialler
        self._counts = counts
        # The same limit as the receiver applies. It also bounds amplification by small requests for large replies.
        self._rate_limiter = MemberRateLimiter(limits)

    def reaches(self, curve: bytes) -> bool:
        return self._inbound.is_connected(curve) or self._dialler.link(curve) is not None

    def send_to_many(self, curves: Iterable[bytes], mesh: str, channel: bytes, payload: bytes, now: float) -> int:
        """Send one message to several keys. Returns for how many it was queued."""
        try:
            parts = pack(mesh, channel, payload)
        except RemoteError as error:
            self._counts[f"dropped-unsendable-{error.problem.code}"] += sum(1 for _ in curves)
            return 0
        sent = sum(self._send(curve, self._best_connection(curve), parts, now) for curve in curves)
        count_traffic(self._counts, "out", channel, len(payload), sent)
        return sent

    def send_over_each(self, curve: bytes, mesh: str, channel: bytes, payload: bytes, now: float) -> None:
        """Send a message over every connection with `curve`. Raises `RemoteError` if the message is malformed, which
        would be a bug: callers send payloads of a fixed size."""
        parts = pack(mesh, channel, payload)
        link = self._dialler.link(curve)
        connections: list[OutboundLink | Connection] = [
            *self._inbound.of_key(curve),
            *([link] if link is not None else []),
        ]
        sent = sum(self._send(curve, connection, parts, now) for connection in connections)
        count_traffic(self._counts, "out", channel, len(payload), sent)

    def _best_connection(self, curve: bytes) -> OutboundLink | Connection | None:
        return self._dialler.link(curve) or next(reversed(self._inbound.of_key(curve)), None)

    def _send(self, curve: bytes, connection: OutboundLink | Connection | None, parts: list[bytes], now: float) -> bool:
        _, channel, payload = parts
        if connection is None:
            return self._drop(_DropReason.NO_CONNECTION)
        if not self._rate_limiter.take(curve, channel, len(payload), now):
            return self._drop(_DropReason.RECEIVER_RATE)
        if not isinstance(connection, Connection):
            self._dialler.mark_used(curve, now)
            return connection.send(parts) or self._drop(_DropReason.QUEUE_FULL)
        return self._server.send(connection, parts) or self._drop(_DropReason.QUEUE_FULL)

    def _drop(self, reason: _DropReason) -> bool:
        self._counts[f"dropped-{reason}"] += 1
        return False
