"""Sends packets between hosts at regular intervals, and measures for how long none was answered."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from functools import partial

Send = Callable[[str, str, Callable[[], None]], None]
"""Sends a packet from one host to another, and calls the function when the answer arrives."""
CallLater = Callable[[float, Callable[[], None]], None]


@dataclass(slots=True)
class _Stream:
    sender: str
    receiver: str
    interval: float
    answered: float
    """When the last answered packet was sent. Before the first answer: when the stream began."""
    first: bool = True
    """Whether no packet has been answered yet."""
    ended: bool = False

    def silent_since(self) -> float:
        return self.answered if self.first else self.answered + self.interval


class Traffic:
    def __init__(self, send: Send, call_later: CallLater, clock: Callable[[], float], timeout: float = 0.0) -> None:
        """`clock` returns seconds as they are shown to people. `timeout`: seconds after which a packet counts as
        lost."""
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
            self._note_silence(stream)
            stream.ended = True

    def longest_outage(self) -> tuple[float, str]:
        """Its seconds, and a description."""
        for streams in self._streams.values():
            for stream in streams:
                self._note_silence(stream)
        return self._longest

    def _send_round(self, key: Hashable, interval: float) -> None:
        if key in self._streams:
            for stream in self._streams[key]:
                self._send(stream.sender, stream.receiver, partial(self._answered, stream, self._clock()))
            self._call_later(interval, partial(self._send_round, key, interval))

    def _answered(self, stream: _Stream, sent: float) -> None:
        if stream.ended or sent < stream.answered:
            return
        if sent > stream.silent_since() + stream.interval / 2:
            self._note_outage(stream, sent)
        stream.answered, stream.first = sent, False

    def _note_silence(self, stream: _Stream) -> None:
        """Note an outage that is not over yet. Packets that can still be answered do not count as lost."""
        if self._clock() > stream.silent_since() + self._timeout:
            self._note_outage(stream, self._clock())

    def _note_outage(self, stream: _Stream, until: float) -> None:
        lasts = until - stream.silent_since()
        if lasts > self._longest[0]:
            when = f"for {lasts:.1f} s from {stream.silent_since():.1f} s on"
            self._longest = (lasts, f"{stream.sender} had no answer from {stream.receiver} {when}")
