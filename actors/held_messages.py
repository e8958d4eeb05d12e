"""Messages to members that are being dialled. They wait for the connection. If there are too many, the oldest are
dropped."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from smeg import messages as m
from smeg.documents.endpoints import Endpoint

HELD_MESSAGES = 64
HELD_BYTES = 512 * 1024
HELD_RECEIVERS = 1024
HELD_FOR = 5.0
"""The limits for messages that wait for a connection: messages and bytes for each receiver, receivers, and seconds. A
receiver gets more time once a host on a slow line has accepted the connection."""

Outgoing = m.SendMember | m.SendGuest


class Held:
    """The messages for one receiver, which wait until `until`. If there are too many, the oldest are dropped."""

    def __init__(self, endpoints: tuple[Endpoint, ...], until: float) -> None:
        self.endpoints = endpoints
        self.until = until
        self.messages: deque[Outgoing] = deque()
        self._bytes = 0

    def add(self, message: Outgoing) -> None:
        self.messages.append(message)
        self._bytes += len(message.payload)
        while len(self.messages) > HELD_MESSAGES or self._bytes > HELD_BYTES:
            self._bytes -= len(self.messages.popleft().payload)


class HeldMessages:
    """The messages for all receivers, by the CURVE key of the connection."""

    def __init__(self) -> None:
        self._held: dict[bytes, Held] = {}
        self.dropped = 0

    def add(self, curve: bytes, endpoints: tuple[Endpoint, ...], message: Outgoing, now: float) -> None:
        if len(self._held) < HELD_RECEIVERS or curve in self._held:
            self._held.setdefault(curve, Held(endpoints, now + HELD_FOR)).add(message)
        else:
            self.dropped += 1

    def wait(self, curve: bytes, until: float) -> None:
        """The connection is being made, and may take until this time. Keep its messages so long."""
        if held := self._held.get(curve):
            held.until = max(held.until, until)

    def take(self, curve: bytes) -> Iterable[Outgoing]:
        """There is a connection now. Returns the messages that have waited for it."""
        held = self._held.pop(curve, None)
        return held.messages if held is not None else ()

    def expire(self, now: float) -> None:
        for curve in [curve for curve, held in self._held.items() if now >= held.until]:
            self.dropped += len(self._held.pop(curve).messages)

    def endpoints(self) -> dict[bytes, tuple[Endpoint, ...]]:
        """The endpoints to dial for each CURVE key."""
        return {curve: held.endpoints for curve, held in self._held.items()}

    def next_deadline(self) -> float | None:
        return min((held.until for held in self._held.values()), default=None)
