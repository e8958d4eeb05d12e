"""Sends periodic pings between hosts, and measures their loss, their RTT, and the longest time without a reply."""

from collections import deque
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile

Send = Callable[[str, str, Callable[[], None]], None]
"""Sends a ping from one host to another, and calls the callback when the reply arrives."""
CallLater = Callable[[float, Callable[[], None]], None]
HELD_BACK = 1.0
"""Seconds beyond the lowest RTT after which a ping has evidently waited, for example for a handshake."""
MAX_PINGS = 100_000
"""The pings of one pair that are remembered."""


@dataclass(frozen=True, slots=True)
class Window:
    """The latest pings of one pair."""

    sender: str
    receiver: str
    sent: int
    """0 if the pair has not had traffic for long enough."""
    round_trips: tuple[float, ...]
    """In seconds, for those that got a reply."""


@dataclass(slots=True)
class _Ping:
    sent_at: float
    round_trip: float | None = None


@dataclass(slots=True)
class _Stream:
    """The periodic pings from one host to another."""

    sender: str
    receiver: str
    interval: float
    last_answered_at: float
    """When the last answered ping was sent. Before the first reply: when the stream began."""
    lowest_rtt: float
    awaits_first_reply: bool = True
    ended: bool = False
    pings: deque[_Ping] = field(default_factory=lambda: deque(maxlen=MAX_PINGS))

    def silent_since(self) -> float:
        return self.last_answered_at if self.awaits_first_reply else self.last_answered_at + self.interval


class Traffic:
    """All ping streams of a run, and the longest outage among them."""

    def __init__(self, send: Send, call_later: CallLater, clock: Callable[[], float], timeout: float = 0.0) -> None:
        """`clock` returns the run's time in seconds. A ping counts as lost after `timeout` seconds."""
        self._call_later = call_later
        self._clock = clock
        self._send = send
        self._timeout = timeout
        self._streams: dict[Hashable, list[_Stream]] = {}
        self._latest: dict[tuple[str, str], _Stream] = {}
        """By pair: the stream that began last, even if it has ended."""
        self._longest: tuple[float, str] = (0.0, "there was no traffic")

    def begin(self, key: Hashable, pairs: Iterable[tuple[str, str]], interval: float) -> None:
        """Send packets until `end` is called with the same key."""
        self._streams[key] = [_Stream(*pair, interval, self._clock(), self._timeout) for pair in pairs]
        self._latest.update({(stream.sender, stream.receiver): stream for stream in self._streams[key]})
        longest_outage, _ = self._longest
        if self._streams[key] and not longest_outage:
            self._longest = (0.0, "there was no outage")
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

    def silent_pairs(self) -> dict[tuple[str, str], float]:
        """The pairs whose replies are overdue now, each with the time at which its outage began."""
        streams = (stream for stream in self._latest.values() if not stream.ended and self._is_overdue(stream))
        return {(stream.sender, stream.receiver): stream.silent_since() for stream in streams}

    def _is_overdue(self, stream: _Stream) -> bool:
        return self._clock() > stream.silent_since() + self._timeout

    def windows(self, seconds: float, since: float = 0.0) -> list[Window]:
        """For each pair, the last `seconds` of the pings whose fate is known. None was sent before `since`."""
        return [self._window(stream, seconds, since) for stream in self._latest.values()]

    def _window(self, stream: _Stream, seconds: float, since: float) -> Window:
        overdue_at = self._clock() - self._timeout
        decided = (ping for ping in reversed(stream.pings) if ping.round_trip is not None or ping.sent_at <= overdue_at)
        last = next(decided, None)
        too_short = Window(stream.sender, stream.receiver, 0, ())
        if last is None:
            return too_short
        measured_since = max(since, stream.pings[0].sent_at)
        if last.sent_at - seconds < measured_since - stream.interval:
            return too_short

        begins_at = max(since, last.sent_at - seconds + stream.interval / 2)
        begins_at = min(begins_at, last.sent_at)  # The window has at least the last ping.
        recent = takewhile(lambda ping: ping.sent_at >= begins_at, reversed(stream.pings))
        pings = [ping for ping in recent if ping.sent_at <= last.sent_at]
        round_trips = tuple(ping.round_trip for ping in pings if ping.round_trip is not None)
        return Window(stream.sender, stream.receiver, len(pings), round_trips)

    def _send_round(self, key: Hashable, interval: float) -> None:
        if key in self._streams:
            for stream in self._streams[key]:
                stream.pings.append(_Ping(self._clock()))
                self._send(stream.sender, stream.receiver, partial(self._on_reply, stream, stream.pings[-1]))
            self._call_later(interval, partial(self._send_round, key, interval))

    def _on_reply(self, stream: _Stream, ping: _Ping) -> None:
        ping.round_trip = self._clock() - ping.sent_at
        stream.lowest_rtt = min(stream.lowest_rtt, ping.round_trip)

        # The packets that a queue releases after an outage must not hide that outage.
        was_held_back = ping.round_trip > stream.lowest_rtt + HELD_BACK
        sent_at = self._clock() - stream.lowest_rtt if was_held_back else ping.sent_at
        if stream.ended or sent_at < stream.last_answered_at:
            return

        follows_gap = sent_at > stream.silent_since() + stream.interval / 2
        if follows_gap:
            self._record_outage(stream, sent_at)
        stream.last_answered_at = sent_at
        stream.awaits_first_reply = False

    def _record_ongoing_outage(self, stream: _Stream) -> None:
        """Record an ongoing outage. Pings that may still be answered do not count as lost."""
        if self._is_overdue(stream):
            self._record_outage(stream, self._clock())

    def _record_outage(self, stream: _Stream, until: float) -> None:
        duration = until - stream.silent_since()
        if duration > self._longest[0]:
            when = f"for {duration:.1f} s from {stream.silent_since():.1f} s on"
            self._longest = (duration, f"{stream.sender} had no answer from {stream.receiver} {when}")
