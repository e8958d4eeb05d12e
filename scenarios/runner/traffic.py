"""Sends periodic pings between hosts, and measures the longest outage: the time for which no ping got a reply."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from functools import partial

Send = Callable[[str, str, Callable[[], None]], None]
"""Sends a ping from one host to another, and calls the callback when the reply arrives."""
CallLater = Callable[[float, Callable[[], None]], None]


@dataclass(slots=True)
class _Stream:
    sender: str
    receiver: str
    interval: float
    last_answered_at: float
    """When the last answered ping was sent. Before the first reply: when the stream began."""
    awaits_first_reply: bool = True
    ended: bool = False

    def silent_since(self) -> float:
        return self.last_answered_at if self.awaits_first_reply else self.last_answered_at + self.interval


class Traffic:
    def __init__(self, send: Send, call_later: CallLater, clock: Callable[[], float], timeout: float = 0.0) -> None:
        """`clock` returns the run's time in seconds. A ping counts as lost after `timeout` seconds."""
        self._call_later = call_later
        self._clock = clock
        self._send = send
        self._timeout = timeout
        self._streams: dict[Hashable, list[_Stream]] = {}
        self._longest: tuple[float, str] = (0.0, "there was no traffic")

    def begin(self, key: Hashable, pairs: Iterable[tuple[str, str]], interval: float) -> None:
        """Send packets until `end` is called with the same key."""
        self._streams[key] = [_Stream(*pair, interval, self._clock()) for pair in pairs]
        self._send_round(key, interval)

    def end(self, key: Hashable) -> None:
        for stream in self._streams.pop(key, ()):
            self._record_ongoing_outage(stream)
            stream.ended = True

    def longest_outage(self) -> tuple[float, str]:
        """The longest outage so far, including ongoing ones: its length in seconds, and a description."""
        for streams in self._streams.values():
            for stream in streams:
                self._record_ongoing_outage(stream)
        return self._longest

    def _send_round(self, key: Hashable, interval: float) -> None:
        if key in self._streams:
            for stream in self._streams[key]:
                self._send(stream.sender, stream.receiver, partial(self._on_reply, stream, self._clock()))
            self._call_later(interval, partial(self._send_round, key, interval))

    def _on_reply(self, stream: _Stream, sent_at: float) -> None:
        if stream.ended or sent_at < stream.last_answered_at:
            return
        if sent_at > stream.silent_since() + stream.interval / 2:
            self._record_outage(stream, sent_at)
        stream.last_answered_at, stream.awaits_first_reply = sent_at, False

    def _record_ongoing_outage(self, stream: _Stream) -> None:
        """Record an ongoing outage. Pings that may still be answered do not count as lost."""
        if self._clock() > stream.silent_since() + self._timeout:
            self._record_outage(stream, self._clock())

    def _record_outage(self, stream: _Stream, until: float) -> None:
        duration = until - stream.silent_since()
        if duration > self._longest[0]:
            when = f"for {duration:.1f} s from {stream.silent_since():.1f} s on"
            self._longest = (duration, f"{stream.sender} had no answer from {stream.receiver} {when}")
