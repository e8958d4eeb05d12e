"""Plots the detection times of a simulated run as SVG: one cumulative distribution for each failure."""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from html import escape
from math import ceil
from pathlib import Path

from scenarios.reports.liveness_raster import detection_delays
from scenarios.reports.markup import tag
from scenarios.reports.run import RunData

FOLDER = Path(__file__).parents[2] / "build"
WIDTH, HEIGHT = 760, 330
LEFT, RIGHT, TOP, BOTTOM = 60, 520, 44, 280
"""The edges of the plot area."""
COLOURS = ("#0072b2", "#e69f00", "#009e73", "#cc79a7", "#d55e00")


def draw(name: str, run: RunData) -> Iterator[tuple[str, str]]:
    """Write `build/NAME.svg` if hosts have failed in the run, and yield the bench's row for it."""
    # A large run records only its first observations, so its later curves would end too low.
    is_cut = run.result.observations.left_out > 0
    curves = [
        (event, pairs, times) for event, pairs, times in detection_delays(run) if len(times) >= pairs or not is_cut
    ]
    if curves:
        FOLDER.mkdir(exist_ok=True)
        title = (
            f"Failures detected, as a share of all pairs of survivor and failed host ({len(run.result.hosts):,} hosts)"
        )
        (FOLDER / f"{name}.svg").write_text(_svg(title, curves))
        yield "plot of the detection times", f"build/{name}.svg"


def _svg(title: str, curves: Sequence[tuple[str, int, list[float]]]) -> str:
    span = max(1, ceil(max(times[-1] for _, _, times in curves)))
    parts = [
        tag("title", escape(title)),
        tag("rect", width=WIDTH, height=HEIGHT, fill="white"),
        tag("text", escape(title), x=LEFT, y=24, font_weight="bold"),
        *_axes(span),
    ]
    for index, (event, pairs, times) in enumerate(curves):
        colour, y = COLOURS[index % len(COLOURS)], TOP + 10 + 24 * index
        parts += [
            tag("path", d=_stairs(times, pairs, span), stroke=colour, stroke_width=2, fill="none"),
            tag("path", d=f"M{RIGHT + 20} {y}h20", stroke=colour, stroke_width=3),
            tag("text", escape(event.replace("-", " ")), x=RIGHT + 48, y=y + 4),
        ]
    style = "font: 13px sans-serif; fill: #222"
    size = f"0 0 {WIDTH} {HEIGHT}"
    return tag("svg", "\n".join(parts), xmlns="http://www.w3.org/2000/svg", viewBox=size, style=style) + "\n"


def _axes(span: int) -> Iterator[str]:
    for percent in range(0, 101, 25):
        y = BOTTOM - (BOTTOM - TOP) * percent / 100
        yield tag("path", d=f"M{LEFT} {y}H{RIGHT}", stroke="#ddd")
        yield tag("text", f"{percent} %", x=LEFT - 8, y=y + 4, text_anchor="end")
    for second in range(0, span + 1, ceil(span / 10)):
        x = LEFT + (RIGHT - LEFT) * second / span
        yield tag("path", d=f"M{x:.1f} {TOP}V{BOTTOM}", stroke="#ddd")
        yield tag("text", str(second), x=x, y=BOTTOM + 18, text_anchor="middle")
    yield tag("text", "seconds after the failure", x=(LEFT + RIGHT) / 2, y=BOTTOM + 38, text_anchor="middle")


def _stairs(times: Sequence[float], pairs: int, span: int) -> str:
    """The path of one curve, with at most one step for each pixel."""
    path, before = f"M{LEFT} {BOTTOM}", 0
    for x in range(LEFT, RIGHT + 1):
        known = bisect_right(times, span * (x - LEFT) / (RIGHT - LEFT))
        if known != before:
            path, before = f"{path}H{x}V{BOTTOM - (BOTTOM - TOP) * known / pairs:.1f}", known
    return f"{path}H{RIGHT}"
