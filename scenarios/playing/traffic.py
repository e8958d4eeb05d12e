"""Sends packets between hosts at regular intervals, and measures for how long none was answered."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from scenarios.playing.stage import PlannedAct
from scenarios.script import actions as a

Pair = tuple[str, str]
Send = Callable[[str, str, Callable[[], None]], None]
"""Sends a packet from one host to another, and calls the function when the answer arrives."""
Later = Callable[[float, Callable[[], None]], None]
"""Calls a function after so many seconds."""
LEAST = 0.05
"""seconds between two packets of a pair, at least."""


@dataclass(slots=True)
class _Stream:
    each: float
    answered: float
    """When the last answered packet was sent. Before the first answer: when the stream began."""
    first: bool = True
    """Whether no packet has been answered yet."""
    ended: bool = False

    def silent_since(self) -> float:
        return self.answered if self.first else self.answered + self.each


class Traffic:
    def __init__(self, send: Send, later: Later, clock: Callable[[], float], patience: float = 0.0) -> None:
        """`clock` returns seconds as they are shown to people. `patience`: seconds after which a packet counts as
        lost."""
        self._later = later
        self._clock = clock
        self._send = send
        self._patience = patience
        self._streams: dict[int, dict[Pair, _Stream]] = {}
        self._worst: tuple[float, str] = (0.0, "there was no traffic")
        self._of_event: dict[int, int] = {}
        self._count = 0

    def do(self, act: PlannedAct, action: a.Traffic) -> None:
        """Begin or end the traffic of an event."""
        if act.undo:
            self.end(self._of_event.pop(id(action), 0))
        else:
            self._of_event[id(action)] = self.begin(tuple(zip(act.sides[0], act.sides[1], strict=True)), action.each)

    def begin(self, pairs: tuple[Pair, ...], each: float) -> int:
        self._count += 1
        every = max(each, LEAST)
        self._streams[self._count] = {pair: _Stream(every, self._clock()) for pair in pairs}
        self._send_round(self._count, every)
        return self._count

    def end(self, number: int) -> None:
        for pair, stream in self._streams.pop(number, {}).items():
            self._note_silence(pair, stream)
            stream.ended = True

    def longest(self) -> tuple[float, str]:
        """The longest outage in seconds, and a description of it."""
        for streams in self._streams.values():
            for pair, stream in streams.items():
                self._note_silence(pair, stream)
        return self._worst

    def _send_round(self, number: int, every: float) -> None:
        if number not in self._streams:
            return
        for pair, stream in self._streams[number].items():
            self._send(*pair, partial(self._answered, pair, stream, self._clock()))
        self._later(every, partial(self._send_round, number, every))

    def _answered(self, pair: Pair, stream: _Stream, sent: float) -> None:
        if stream.ended or sent < stream.answered:
            return
        if sent > stream.silent_since() + stream.each / 2:
            self._note(pair, stream, sent - stream.silent_since())
        stream.answered, stream.first = sent, False

    def _note_silence(self, pair: Pair, stream: _Stream) -> None:
        """Update the longest outage with one that is not over yet. Packets that can still be answered do not count as
        lost."""
        lasts = self._clock() - self._patience - stream.silent_since()
        if lasts > 0:
            self._note(pair, stream, lasts + self._patience)

    def _note(self, pair: Pair, stream: _Stream, lasts: float) -> None:
        if lasts > self._worst[0]:
            since = f"for {lasts:.1f} s from {stream.silent_since():.1f} s on"
            self._worst = (lasts, f"{pair[0]} had no answer from {pair[1]} {since}")
