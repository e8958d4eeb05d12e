"""Schedules the echo requests for each path in use, and computes its RTT, loss and MTU from the replies."""

from collections.abc import Container, Iterable, Mapping
from itertools import count, groupby
from math import inf
from statistics import median_high

from msgspec import Struct, field

from actors.wireguard_device.probing.path_mtu import SMALL_PROBE, PathMtuSearch
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import MIN_MTU, Quality
from smeg.util.schedule import Schedule

ECHO_INTERVAL = 5.0
"""Seconds between two echo requests."""
RELAYED_DELAY = 1.5
"""Seconds before a new path through a relay is measured. Most are replaced by a direct path before that."""
ECHO_TIMEOUT = 5.0
"""Seconds after which an echo request counts as lost."""
ECHOES_AVERAGED = 20
"""The number of echo requests from which the loss is computed."""
ROUND_TRIPS_AVERAGED = 5
"""The number of replies from which the round-trip time is computed. With more, it would lag behind a change."""
OUTAGE_ECHOES = 5
"""So many lost requests in a row are an outage. Once the path works again, they count only if it is lossy."""
LOSSY_ECHOES = 4
"""A path becomes *lossy* when so many of `ECHOES_AVERAGED` requests are lost, in at least `LOSSY_GAPS` gaps."""
LOSSY_GAPS = 3
"""A *gap* is a series of lost requests. An outage is one gap, however long it lasts, and a stray loss may add one."""
RECOVERED_ECHOES = 1
"""A lossy path has recovered when at most so many requests are lost."""
USED_FOR = 30.0
"""Seconds after the last packet for which a path's results are reported. Measuring pauses after `ECHO_INTERVAL`."""
REMEMBER_MTU_FOR = 600.0
"""Seconds after `USED_FOR` for which the MTU of a path is remembered."""
MAX_MEASURED = 32
"""The most paths that are measured or remembered."""


class Echo(Struct, frozen=True):
    to: NodeKey
    number: int
    size: int
    """Bytes of the whole packet."""


class _EchoHistory:
    """The results of the last small requests on one path."""

    def __init__(self) -> None:
        self._by_number: dict[int, float | None] = {}
        """The seconds until each reply, or None for a lost request. They are in the order of the requests: a loss is
        known later than a reply, so the end of an outage would otherwise look like several gaps."""
        self._is_lossy = False

    def add(self, number: int, seconds: float | None) -> None:
        # Before the first answer the tunnel may not be ready yet.
        if seconds is None and number < min(self._by_number, default=inf):
            return
        in_order = sorted({**self._by_number, number: seconds}.items())
        self._by_number = dict(in_order[-ECHOES_AVERAGED:])

        losses = [each is None for each in self._by_number.values()]
        gaps = sum(is_gap for is_gap, _ in groupby(losses))
        lost = sum(losses)
        if lost <= RECOVERED_ECHOES or all(losses):
            self._is_lossy = False
        elif lost >= LOSSY_ECHOES and gaps >= LOSSY_GAPS:
            self._is_lossy = True

    def quality(self, size: int) -> Quality | None:
        """None if no request was answered."""
        results = [*self._by_number.values()]
        if not self._is_lossy:
            results = _since_last_outage(results)
        times = [each for each in results if each is not None]
        if not times:
            return None
        round_trip = median_high(times[-ROUND_TRIPS_AVERAGED:])
        is_silent = _ends_in_outage(results)
        loss = 1 - len(times) / len(results)
        return Quality(round_trip, loss, size, self._is_lossy, is_silent)


def _since_last_outage(results: list[float | None]) -> list[float | None]:
    """The results from the reply that has ended the last outage, or all of them."""
    for index in reversed(range(OUTAGE_ECHOES, len(results))):
        if results[index] is not None and _ends_in_outage(results[:index]):
            return results[index:]
    return results


def _ends_in_outage(results: list[float | None]) -> bool:
    return results[-OUTAGE_ECHOES:] == [None] * OUTAGE_ECHOES


class _Path(Struct):
    """The state of the measurement of one path: its MTU search, and its open and past echo requests."""

    search: PathMtuSearch
    used_at: float
    begins_at: float
    is_idle: bool = False
    echo_at: float = -inf
    unanswered: dict[int, tuple[int, float]] = field(default_factory=dict)
    """By the number of the request: its size, and when it was sent."""
    history: _EchoHistory = field(default_factory=_EchoHistory)

    def restart(self) -> None:
        self.begins_at = self.echo_at = -inf
        self.search.restart()
        self.unanswered.clear()
        self.history = _EchoHistory()

    def expire(self, now: float) -> None:
        for number, (size, sent_at) in list(self.unanswered.items()):
            if now - sent_at >= ECHO_TIMEOUT:
                del self.unanswered[number]
                if size == SMALL_PROBE:
                    self.history.add(number, None)

    def take_due_sizes(self, schedule: Schedule) -> list[int]:
        if schedule.now < self.begins_at:
            schedule.wake_at(self.begins_at)
            return []
        if schedule.now >= self.used_at + ECHO_INTERVAL and not self.search.is_searching:
            return []

        sizes = self.search.take_due(schedule)
        if schedule.is_due(self.echo_at) or SMALL_PROBE in sizes:
            # All paths share these times, so that one wake-up serves them.
            self.echo_at = round(schedule.now / ECHO_INTERVAL + 1) * ECHO_INTERVAL
            return [*(size for size in sizes if size != SMALL_PROBE), SMALL_PROBE]
        return sizes


class MeasuredPaths:
    """The measurements of one mesh. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._paths: dict[NodeKey, _Path] = {}
        self._mtu = 0
        self._numbers = count(1)

    def note_traffic(
        self, members: Iterable[NodeKey], mtu: int, now: float, relayed: Container[NodeKey] = (), delay: float = 0.0
    ) -> None:
        """Note traffic with these members. `mtu` is the interface's. A new `relayed` path waits `delay` longer."""
        if mtu != self._mtu:
            self._mtu = mtu
            self._paths.clear()
        for key in members:
            path = self._paths.get(key)
            if path is not None:
                if path.is_idle:
                    path.restart()
                path.is_idle = False
                path.used_at = now
            elif self._try_make_room():
                begins_at = now + RELAYED_DELAY + delay if key in relayed else -inf
                self._paths[key] = _Path(PathMtuSearch(mtu), now, begins_at)

    def _try_make_room(self) -> bool:
        """If necessary, forget the path that has been idle for the longest time. Returns whether there is room."""
        if len(self._paths) < MAX_MEASURED:
            return True
        oldest = min(self._paths, key=lambda key: self._paths[key].used_at)
        if not self._paths[oldest].is_idle:
            return False
        del self._paths[oldest]
        return True

    def restart(self, members: Container[NodeKey] | None = None) -> None:
        """Measure the paths to these members again, by default all paths: their routes may have changed."""
        for key, path in self._paths.items():
            if members is None or key in members:
                path.restart()

    def take_due(self, schedule: Schedule) -> list[Echo]:
        echoes = []
        for key, path in list(self._paths.items()):
            path.expire(schedule.now)
            path.is_idle = path.is_idle or schedule.is_due(path.used_at + USED_FOR, slack=USED_FOR / 2)  # Timer slack.
            if path.is_idle:
                if schedule.is_due(path.used_at + USED_FOR + REMEMBER_MTU_FOR):
                    del self._paths[key]
                continue
            for size in path.take_due_sizes(schedule):
                echo = Echo(key, next(self._numbers), size)
                path.unanswered[echo.number] = size, schedule.now
                echoes.append(echo)
        return echoes

    def record_reply(self, key: NodeKey, number: int, seconds: float) -> None:
        """Record a reply. `seconds` is computed from a timestamp in the reply, and so cannot be trusted."""
        path = self._paths.get(key)
        if path is None or number not in path.unanswered or seconds > ECHO_TIMEOUT:
            return
        size, sent_at = path.unanswered.pop(number)
        if size == SMALL_PROBE:
            path.history.add(number, seconds)
            path.search.round_trip = seconds
        path.search.note_answer(size, sent_at)

    def mtus(self) -> dict[NodeKey, int]:
        """The MTU for each member for which it is less than that of the interface."""
        mtus = {key: path.search.size for key, path in self._paths.items()}
        return {key: max(mtu, MIN_MTU) for key, mtu in mtus.items() if mtu < self._mtu}

    def small_packets_only(self) -> frozenset[NodeKey]:
        """The members whose paths are in use, but carry only small packets."""
        return frozenset(key for key, path in self._paths.items() if path.search.size < MIN_MTU and not path.is_idle)

    def quality(self) -> Mapping[NodeKey, Quality]:
        """The quality of the paths in use. Members that answer no request are missing."""
        qualities = {}
        for key, path in self._paths.items():
            if path.is_idle:
                continue
            quality = path.history.quality(path.search.size)
            if quality is not None:
                qualities[key] = quality
        return qualities
