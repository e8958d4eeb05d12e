"""Draws the SVG charts of a run's report: the leader, the number of live members, and the traffic over time."""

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
_LEADER_COLOURS = 6
Point = tuple[float, float]


def leaders(run: RunData) -> str:
    """A row for each mesh, with a bar for each leader's term."""
    rows = "".join(_leader_row(run, mesh, row) for row, mesh in enumerate(run.series.meshes[:MAX_MESHES]))
    height = LEADER_ROW_HEIGHT * min(MAX_MESHES, len(run.series.meshes)) + 4
    return strip(run, "leaders", height, rows, "The leader of each mesh")


def _leader_row(run: RunData, mesh: str, row: int) -> str:
    colours: dict[str, int] = {}
    found = tag("text", escape(mesh), x=LEFT - 8, y=LEADER_ROW_HEIGHT * row + 17, class_="tick end")
    for leader, begin, end in _terms(run, row):
        left = x_of(run, begin)
        right = x_of(run, end)
        name = leader or "nobody"
        kind = "reign none"
        if leader:
            colour = colours.setdefault(name, len(colours)) % _LEADER_COLOURS
            kind = f"reign r{colour}"
        content = tag("title", escape(f"{mesh}: {name} from {seconds(begin)} to {seconds(end)}"))
        top = LEADER_ROW_HEIGHT * row + 3
        width = max(1.0, right - left)
        content += tag("rect", x=left, y=top, width=width, height=LEADER_ROW_HEIGHT - 5, rx=4, class_=kind)
        name_fits = right - left > 7 * len(name) + 8
        if name_fits:
            content += tag("text", escape(name), x=left + 8, y=LEADER_ROW_HEIGHT * row + 17.5, class_="reigns")
        found += tag("g", content)
    return found


def _terms(run: RunData, mesh: int) -> Iterable[tuple[str | None, float, float]]:
    """Yield the leader, start and end of each term in the mesh with this index."""
    since = 0.0
    leader = run.series.samples[0].meshes[mesh].leader
    for sample in run.series.samples[1:]:
        if sample.meshes[mesh].leader != leader:
            yield leader, since, sample.at
            since = sample.at
            leader = sample.meshes[mesh].leader
    yield leader, since, run.span


def alive(run: RunData) -> str:
    """Plot the number of running members against the number that they consider alive: the median and the range."""

    def total(of: Callable[[MeshSample], int]) -> list[Point]:
        return [(sample.at, float(sum(map(of, sample.meshes)))) for sample in run.series.samples]

    up = total(lambda mesh: mesh.running)
    least = total(lambda mesh: mesh.least_alive)
    most = total(lambda mesh: mesh.most_alive)
    values = [value for line in (up, least, most) for _, value in line]
    low = min(values)
    high = max(values)
    # If most members are alive, the axis does not start at 0, so that one failure among a thousand is visible.
    bottom = max(0.0, low - max(1.0, (high - low) * 0.25)) if low > high / 2 else 0.0
    scale = _Scale(run, bottom, high + max(0.5, (high - bottom) * 0.06))

    # The outline of the range goes forward along the maximum, and back along the minimum.
    way_back = scale.path(reversed(least)).removeprefix("M")
    band = f"{scale.path(most)}L{way_back}Z"
    content = scale.grid_lines(number)
    content += tag("path", d=band, class_="band")
    content += tag("path", d=scale.path(total(lambda mesh: mesh.median_alive)), class_="thought")
    content += tag("path", d=scale.step_path(up), class_="up")
    return strip(run, "alive", PLOT_HEIGHT, content, "How many members were up, and how many were thought alive")


def traffic(run: RunData) -> str:
    """Plot bytes and messages per second: in total, for the average host, and for the busiest host."""
    intervals = [(one.at - before.at, one) for before, one in pairwise(run.series.samples)]
    intervals = [(duration, one) for duration, one in intervals if duration > 0]
    if not intervals:
        return ""
    hosts = max(1, len(run.result.hosts))
    volumes = [(one.at, one.volume / duration) for duration, one in intervals]
    counts = [(one.at, one.messages / duration) for duration, one in intervals]
    busiest = [(one.at, float(one.busiest)) for _, one in intervals]
    return "".join((
        _rate_chart(run, "volume", volumes, format_bytes, f"bytes a second of all {hosts} hosts"),
        _rate_chart(run, "each", [(at, value / hosts) for at, value in volumes], format_bytes,
                 "bytes a second of one host, and of the one that sent most", busiest),
        _rate_chart(run, "count", counts, lambda value: f"{value:,.0f}", "messages a second of all hosts"),
    ))  # fmt: skip


def _rate_chart(
    run: RunData,
    name: str,
    line: Sequence[Point],
    label: Callable[[float], str],
    caption: str,
    other: Sequence[Point] = (),
) -> str:
    most = max(value for _, value in (*line, *other))
    scale = _Scale(run, 0.0, max(1.0, most * 1.08))

    # The outline of the area rises from the time axis, follows the line, and drops back to the axis.
    first_at, _ = line[0]
    along_line = scale.path(line).removeprefix("M")
    area = f"M{x_of(run, first_at):.1f} {PLOT_HEIGHT}L{along_line}V{PLOT_HEIGHT}Z"
    content = scale.grid_lines(label) + tag("path", d=area, class_="area")
    content += tag("path", d=scale.path(line), class_="sent")
    if other:
        content += tag("path", d=scale.path(other), class_="busiest")
    return tag("figcaption", escape(caption)) + strip(run, name, PLOT_HEIGHT, content, caption)


class _Scale:
    """Converts times and values to positions in a chart."""

    def __init__(self, run: RunData, low: float, high: float) -> None:
        self._run = run
        self._low = low
        self._high = high

    def y(self, value: float) -> float:
        return PLOT_HEIGHT * (1 - (value - self._low) / (self._high - self._low))

    def path(self, points: Iterable[Point]) -> str:
        return "M" + "L".join(f"{x_of(self._run, at):.1f} {self.y(value):.1f}" for at, value in points)

    def step_path(self, points: Sequence[Point]) -> str:
        first, *others = points
        start = f"M{x_of(self._run, first[0]):.1f} {self.y(first[1]):.1f}"
        return start + "".join(f"H{x_of(self._run, at):.1f}V{self.y(value):.1f}" for at, value in others)

    def grid_lines(self, label: Callable[[float], str]) -> str:
        step = tick_values(self._high - self._low, 4)[1]
        begin = ceil(self._low / step)
        values = [step * k for k in range(begin, floor(self._high / step) + 1) if self.y(step * k) > 6]
        return "".join(
            tag("line", x1=LEFT, x2=LEFT + AXIS_LENGTH, y1=self.y(value), y2=self.y(value), class_="rule")
            + tag("text", escape(label(value)), x=LEFT - 8, y=self.y(value) + 4, class_="tick end")
            for value in values
        )


def detection_summaries(run: RunData) -> list[str]:
    """A line for each event that took hosts down, with the median and the longest detection time."""
    lines = []
    for name, pairs, times in detection_delays(run)[:MAX_EVENTS]:
        known = len(times) / pairs
        text = f"{name}: "
        if known > 0.5:
            text += f"half of the members knew it after {number(times[pairs // 2])} s, "
        if known >= 1:
            text += f"the last after {number(times[-1])} s"
        else:
            text += f"{known:.0%} in the end"
        if pairs > 1:
            text += f" ({pairs:,} had to learn of it)"
        lines.append(text)
    return lines
