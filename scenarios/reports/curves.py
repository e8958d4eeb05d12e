"""Charts over time: who leads, how many members are thought alive, and how much is sent."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from html import escape
from itertools import pairwise
from math import ceil, floor

from scenarios.reports.liveness_raster import detection_delays
from scenarios.reports.markup import format_bytes, number, seconds, tag
from scenarios.reports.run import RunData
from scenarios.reports.strips import AXIS_LENGTH, LEFT, strip, tick_values, x_of
from scenarios.runner.time_series import MeshSample

LEADER_ROW_HEIGHT = 24
PLOT_HEIGHT = 96
MAX_MESHES = 6
MAX_EVENTS = 6
Point = tuple[float, float]


def leaders(run: RunData) -> str:
    """A row for each mesh, with a bar for each time in which the same host leads."""
    ribbons = "".join(_ribbon(run, mesh, row) for row, mesh in enumerate(run.series.meshes[:MAX_MESHES]))
    height = LEADER_ROW_HEIGHT * min(MAX_MESHES, len(run.series.meshes)) + 4
    return strip(run, "leaders", height, ribbons, "The leader of each mesh")


def _ribbon(run: RunData, mesh: str, row: int) -> str:
    colours: dict[str, int] = {}
    found = tag("text", escape(mesh), x=LEFT - 8, y=LEADER_ROW_HEIGHT * row + 17, class_="tick end")
    for leader, begin, end in _terms(run, row):
        left, right = x_of(run, begin), x_of(run, end)
        name = leader or "nobody"
        kind = f"reign r{colours.setdefault(name, len(colours)) % 6}" if leader else "reign none"
        inside = tag("title", escape(f"{mesh}: {name} from {seconds(begin)} to {seconds(end)}"))
        inside += tag("rect", x=left, y=LEADER_ROW_HEIGHT * row + 3, width=max(1.0, right - left), height=LEADER_ROW_HEIGHT - 5, rx=4,
                      class_=kind)  # fmt: skip
        if right - left > 7 * len(name) + 8:
            inside += tag("text", escape(name), x=left + 8, y=LEADER_ROW_HEIGHT * row + 17.5, class_="reigns")
        found += tag("g", inside)
    return found


def _terms(run: RunData, mesh: int) -> Iterable[tuple[str | None, float, float]]:
    since, leader = 0.0, run.series.samples[0].meshes[mesh].leader
    for sample in run.series.samples[1:]:
        if sample.meshes[mesh].leader != leader:
            yield leader, since, sample.at
            since, leader = sample.at, sample.meshes[mesh].leader
    yield leader, since, run.span


def alive(run: RunData) -> str:
    """How many members are up, and how many are thought alive by the members that are up."""

    def total(of: Callable[[MeshSample], int]) -> list[Point]:
        return [(sample.at, float(sum(map(of, sample.meshes)))) for sample in run.series.samples]

    up = total(lambda mesh: mesh.running)
    least = total(lambda mesh: mesh.least_alive)
    most = total(lambda mesh: mesh.most_alive)
    values = [value for line in (up, least, most) for _, value in line]
    low, high = min(values), max(values)
    # If most members are alive, the axis does not begin at 0. Then one lost member of a thousand can be seen.
    bottom = max(0.0, low - max(1.0, (high - low) * 0.25)) if low > high / 2 else 0.0
    scale = _Scale(run, bottom, high + max(0.5, (high - bottom) * 0.06))
    band = scale.path(most) + "L" + scale.path(list(reversed(least)))[1:] + "Z"
    inside = scale.rules(number)
    inside += tag("path", d=band, class_="band") + tag(
        "path", d=scale.path(total(lambda mesh: mesh.median_alive)), class_="thought"
    )
    inside += tag("path", d=scale.stairs(up), class_="up")
    return strip(run, "alive", PLOT_HEIGHT, inside, "How many members were up, and how many were thought alive")


def traffic(run: RunData) -> str:
    """Bytes and messages per second: of all hosts, of an average one, and of the one that sent most."""
    lasted = [(one.at - before.at, one) for before, one in pairwise(run.series.samples)]
    lasted = [(took, one) for took, one in lasted if took > 0]
    if not lasted:
        return ""
    hosts = max(1, len(run.play.hosts))
    volumes = [(one.at, one.volume / took) for took, one in lasted]
    counts = [(one.at, one.messages / took) for took, one in lasted]
    busiest = [(one.at, float(one.busiest)) for _, one in lasted]
    return "".join((
        _amounts(run, "volume", volumes, format_bytes, f"bytes a second of all {hosts} hosts"),
        _amounts(run, "each", [(at, value / hosts) for at, value in volumes], format_bytes,
                 "bytes a second of one host, and of the one that sent most", busiest),
        _amounts(run, "count", counts, lambda value: f"{value:,.0f}", "messages a second of all hosts"),
    ))  # fmt: skip


def _amounts(
    run: RunData,
    name: str,
    line: Sequence[Point],
    label: Callable[[float], str],
    what: str,
    other: Sequence[Point] = (),
) -> str:
    most = max(value for _, value in (*line, *other))
    scale = _Scale(run, 0.0, max(1.0, most * 1.08))
    area = f"M{x_of(run, line[0][0]):.1f} {PLOT_HEIGHT}L{scale.path(line)[1:]}V{PLOT_HEIGHT}Z"
    inside = scale.rules(label) + tag("path", d=area, class_="area") + tag("path", d=scale.path(line), class_="sent")
    if other:
        inside += tag("path", d=scale.path(other), class_="busiest")
    return tag("figcaption", escape(what)) + strip(run, name, PLOT_HEIGHT, inside, what)


class _Scale:
    """Converts times and values to positions in a chart."""

    def __init__(self, run: RunData, low: float, high: float) -> None:
        self._run, self._low, self._high = run, low, high

    def y(self, value: float) -> float:
        return PLOT_HEIGHT * (1 - (value - self._low) / (self._high - self._low))

    def path(self, points: Iterable[Point]) -> str:
        return "M" + "L".join(f"{x_of(self._run, at):.1f} {self.y(value):.1f}" for at, value in points)

    def stairs(self, points: Sequence[Point]) -> str:
        first, *others = points
        begun = f"M{x_of(self._run, first[0]):.1f} {self.y(first[1]):.1f}"
        return begun + "".join(f"H{x_of(self._run, at):.1f}V{self.y(value):.1f}" for at, value in others)

    def rules(self, label: Callable[[float], str]) -> str:
        step = tick_values(self._high - self._low, 4)[1]
        begin = ceil(self._low / step)
        values = [step * k for k in range(begin, floor(self._high / step) + 1) if self.y(step * k) > 6]
        return "".join(
            tag("line", x1=LEFT, x2=LEFT + AXIS_LENGTH, y1=self.y(value), y2=self.y(value), class_="rule")
            + tag("text", escape(label(value)), x=LEFT - 8, y=self.y(value) + 4, class_="tick end")
            for value in values
        )


def detection_summaries(run: RunData) -> list[str]:
    """For each event in which hosts went down: how soon the other members knew of it."""
    lines = []
    for name, pairs, times in detection_delays(run)[:MAX_EVENTS]:
        known = len(times) / pairs
        words = f"half of the members knew it after {number(times[pairs // 2])} s, " if known > 0.5 else ""
        words += f"the last after {number(times[-1])} s" if known >= 1 else f"{known:.0%} in the end"
        lines.append(f"{name}: {words}" + (f" ({pairs:,} had to learn of it)" if pairs > 1 else ""))
    return lines
