"""Measures the paths that are in use: the round-trip time, the loss, and how large packets may be.

While this host exchanges packets with a member, it sends the member an echo request every few seconds. The member's
kernel answers, whatever else runs there.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import count
from math import inf

from smeg.documents.keys import NodeKey
from smeg.model.device import Quality
from smeg.tunnels.path_size import MIN_MTU, SMALL, PathSize

ECHO_INTERVAL = 5.0
"""Seconds between two echoes."""
ECHO_TIMEOUT = 5.0
"""Seconds after which an echo counts as lost."""
ECHOES_AVERAGED = 20
"""echoes from which the time and the loss are computed."""
OUTAGE_ECHOES = 5
"""echoes in a row without an answer after which a path counts as interrupted. When it works again, the earlier echoes
are forgotten, so they do not count as loss."""
USED_FOR = 30.0
"""Seconds after the last packet for which a path counts as in use."""
REMEMBER_SIZE_FOR = 600.0
"""Seconds after that for which the packet size of a path is remembered."""
MAX_MEASURED = 32
"""paths that are measured or remembered."""


@dataclass(frozen=True, slots=True)
class Echo:
    """An echo request to send."""

    to: NodeKey
    number: int
    size: int
    """Bytes of the whole packet."""


@dataclass(slots=True)
class _Path:
    size: PathSize
    used_at: float
    is_idle: bool = False
    """Whether the path is not in use at the moment."""
    echo_at: float = -inf
    waiting: dict[int, tuple[int, float]] = field(default_factory=dict)
    """Echoes without an answer so far: the size of each, and when it was sent."""
    times: deque[float | None] = field(default_factory=lambda: deque(maxlen=ECHOES_AVERAGED))
    """The round-trip times of the last small echoes in seconds. None for one that was lost."""

    def deadline(self) -> float:
        return (
            self.used_at + USED_FOR + REMEMBER_SIZE_FOR
            if self.is_idle
            else min(self.echo_at, self.size.next_deadline())
        )

    def restart(self) -> None:
        """Measure again: the path may be another one now."""
        self.size.restart()
        self.waiting.clear()
        self.times.clear()

    def expire(self, now: float) -> None:
        for number, (size, at) in list(self.waiting.items()):
            if now - at >= ECHO_TIMEOUT:
                del self.waiting[number]
                # Before the first answer the tunnel may not be ready yet.
                if size == SMALL and self.times:
                    self.times.append(None)


class MeasuredPaths:
    """The paths of one mesh. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._paths: dict[NodeKey, _Path] = {}
        self._mtu = 0
        self._numbers = count(1)

    def used(self, members: Iterable[NodeKey], mtu: int, now: float) -> None:
        """Packets are exchanged with these members. `mtu`: the largest packet that the interface takes, in bytes."""
        if mtu != self._mtu:
            self._mtu = mtu
            self._paths.clear()
        for key in members:
            path = self._paths.get(key)
            if path is None:
                if not self._has_room():
                    break
                self._paths[key] = _Path(PathSize(mtu), now)
                continue
            if path.is_idle:
                path.restart()
            path.is_idle, path.used_at = False, now

    def _has_room(self) -> bool:
        """Whether one more path can be measured. If necessary, forgets the path that has not been used for the longest
        time."""
        if len(self._paths) < MAX_MEASURED:
            return True
        oldest = min(self._paths, key=lambda key: self._paths[key].used_at)
        if not self._paths[oldest].is_idle:
            return False
        del self._paths[oldest]
        return True

    def restart(self) -> None:
        """Measure all paths again: they may be other ones now."""
        for path in self._paths.values():
            path.restart()

    def due(self, now: float) -> list[Echo]:
        """The echoes to send now."""
        out: list[Echo] = []
        for key, path in list(self._paths.items()):
            path.expire(now)
            path.is_idle = now - path.used_at >= USED_FOR
            if path.is_idle:
                if now - path.used_at >= USED_FOR + REMEMBER_SIZE_FOR:
                    del self._paths[key]
                continue
            sizes = path.size.due(now)
            if now >= path.echo_at or SMALL in sizes:
                path.echo_at = now + ECHO_INTERVAL
                sizes = [*(size for size in sizes if size != SMALL), SMALL]
            for size in sizes:
                echo = Echo(key, next(self._numbers), size)
                path.waiting[echo.number] = size, now
                out.append(echo)
        return out

    def answered(self, key: NodeKey, number: int, seconds: float) -> None:
        """A member has answered this echo after so many seconds."""
        path = self._paths.get(key)
        size, sent_at = path.waiting.pop(number, (0, 0.0)) if path is not None else (0, 0.0)
        if path is None or not size:
            return
        if size == SMALL:
            if [*path.times][-OUTAGE_ECHOES:] == [None] * OUTAGE_ECHOES:
                path.times.clear()
                path.waiting = {later: sent for later, sent in path.waiting.items() if later > number}
            path.times.append(seconds)
            path.size.round_trip = seconds
        path.size.answered(size, sent_at)

    def next_deadline(self) -> float:
        return min((path.deadline() for path in self._paths.values()), default=inf)

    def sizes(self) -> dict[NodeKey, int]:
        """The largest packet in bytes, for members where that is less than the interface takes."""
        return {key: max(path.size.size, MIN_MTU) for key, path in self._paths.items() if path.size.size < self._mtu}

    def small_packets_only(self) -> frozenset[NodeKey]:
        """The members in use to which only small packets get through."""
        return frozenset(key for key, path in self._paths.items() if path.size.size < MIN_MTU and not path.is_idle)

    def quality(self) -> Mapping[NodeKey, Quality]:
        """The quality of the paths in use. Members that answer no echo are missing."""
        found = {}
        for key, path in self._paths.items():
            came = sorted(time for time in path.times if time is not None)
            if came and not path.is_idle:
                found[key] = Quality(came[len(came) // 2], 1 - len(came) / len(path.times), path.size.size)
        return found
