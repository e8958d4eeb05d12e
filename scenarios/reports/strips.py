"""Draws the SVG strips of a run's report, which share one time axis: the events and the liveness heat map."""

from collections.abc import Sequence
from html import escape
from math import floor, log10

from scenarios.reports.liveness_raster import MAX_NAMED, SHADES, Raster
from scenarios.reports.markup import Colour, png_data_url, seconds, tag
from scenarios.reports.run import EventSpan, RunData
from scenarios.script.actions import WORDS, Heal
from scenarios.script.model import group_of
from scenarios.script.verb import Category

WIDTH = 1100
LEFT = 122
"""The x coordinate of time 0. Lengths are in SVG user units."""
AXIS_LENGTH = 960
LANE_HEIGHT = 22
MAX_LANES = 24
_MAX_EVENT_LINES = 200
_MAX_HOSTS_IN_TOOLTIP = 12
_CHARACTER_WIDTH = 6.7
_MIN_NAMED_HEIGHT = 9
"""The height from which a row or a group of rows has room for its name."""
_LONG_TICK_STEPS = (60, 120, 300, 600, 1800, 3600, 7200, 21600, 86400, 604800)
"""Seconds between the ticks of a long run, from a minute to a week."""
_MAX_TICK_STEPS = 10


def _gradient(first: tuple[int, int, int], last: tuple[int, int, int]) -> list[Colour]:
    """`SHADES` opaque colours, evenly spaced between two RGB colours."""
    colours: list[Colour] = []
    for shade in range(SHADES):
        channels = zip(first, last, strict=True)
        red, green, blue = (round(begin + (end - begin) * shade / (SHADES - 1)) for begin, end in channels)
        colours.append((red, green, blue, 255))
    return colours


LIGHT: tuple[Colour, ...] = (
    (0, 0, 0, 0),  # Not a member.
    (226, 236, 233, 255),  # Up, and considered alive.
    *_gradient((158, 202, 235), (8, 48, 115)),  # Down, and detected by ever more members.
    (204, 121, 167, 255),  # Down, and detected by nobody.
    *_gradient((250, 205, 120), (195, 62, 5)),  # Up, but considered dead by ever more members.
)
DARK: tuple[Colour, ...] = (
    (0, 0, 0, 0),
    (29, 49, 50, 255),
    *_gradient((38, 78, 118), (141, 204, 250)),
    (226, 121, 178, 255),
    *_gradient((110, 62, 24), (255, 162, 54)),
)
"""The RGBA palettes of the heat map for the two colour schemes, indexed by the cell values of `liveness_raster`."""


def x_of(run: RunData, at: float) -> float:
    return LEFT + AXIS_LENGTH * min(1.0, max(0.0, at / run.span))


def strip(run: RunData, name: str, height: float, inside: str, title: str) -> str:
    """Wrap SVG content in a chart with the time axis below it, and a vertical line at each event."""
    lines = "".join(
        tag("line", x1=x_of(run, at), x2=x_of(run, at), y1=0, y2=height, class_="moment")
        for at in sorted({event.at for event in run.events})[:_MAX_EVENT_LINES]
    )
    return tag(
        "svg",
        tag("title", escape(title)) + lines + inside + _axis(run, height),
        viewBox=f"0 0 {WIDTH} {height + 22:g}", role="img", class_=f"strip {name}", tabindex=0,
    )  # fmt: skip


def tick_values(largest: float, wanted: int) -> list[float]:
    """Round numbers from 0 to `largest`, about `wanted` of them."""
    # The small constants guard against a logarithm of 0 and against rounding errors.
    rough = max(largest, 1e-9) / wanted
    power = 10 ** floor(log10(rough))
    step = next(power * k for k in (1, 2, 5, 10) if power * k >= rough * 0.99)
    return [step * k for k in range(int(largest / step + 1e-6) + 1)]


def _axis(run: RunData, height: float) -> str:
    svg = tag("line", x1=LEFT, x2=LEFT + AXIS_LENGTH, y1=height, y2=height, class_="axis")
    for at in _time_ticks(run.span):
        x = x_of(run, at)
        svg += tag("line", x1=x, x2=x, y1=height, y2=height + 4, class_="axis")
        svg += tag("text", escape(seconds(at)), x=x, y=height + 16, class_="tick middle")
    return svg


def _time_ticks(span: float) -> list[float]:
    if span <= 300:
        return tick_values(span, wanted=9)
    long_enough = [step for step in _LONG_TICK_STEPS if span / step <= _MAX_TICK_STEPS]
    step = min(long_enough, default=_LONG_TICK_STEPS[-1])
    return [step * k for k in range(int(span / step) + 1)]


def event_strip(run: RunData) -> str:
    """Draw each event with its label in the first lane (row) that has room for it."""
    lanes: list[float] = []  # The x coordinate up to which each lane is used.
    elements = []
    left_out = 0
    for event in run.events:
        text = _event_label(event, len(run.result.hosts))
        begin = x_of(run, event.at)
        end = x_of(run, event.until)
        width = 14 + _CHARACTER_WIDTH * len(text)
        right_edge = end + width if end + width < WIDTH else max(end, begin + 8)
        left_edge = _left_edge(begin, end, width)

        lane = next((number for number, used_to in enumerate(lanes) if used_to + 14 < left_edge), len(lanes))
        if lane >= MAX_LANES:
            left_out += 1
            continue
        if lane == len(lanes):
            lanes.append(right_edge)
        else:
            lanes[lane] = right_edge
        elements.append(_event(event, begin, end, width, lane, text))

    bottom = LANE_HEIGHT * len(lanes)
    more = tag("text", f"and {left_out} more", x=LEFT, y=bottom + 14, class_="tick") if left_out else ""
    height = max(LANE_HEIGHT, bottom) + (LANE_HEIGHT if left_out else 4)
    return strip(run, "faults", height, "".join(elements) + more, "What was done, and when")


def _left_edge(begin: float, end: float, width: float) -> float:
    """The left edge of an event including its label, which is on the left if it does not fit on the right."""
    return begin - 8 if end + width < WIDTH else begin - width


def _event_label(event: EventSpan, all_hosts: int) -> str:
    count = len(event.hosts)
    subjects = "".join(event.hosts[:1])
    if count > 1:
        subjects = f"{count} hosts" if count < all_hosts else "everyone"
    if event.action.only_ends:
        subjects = f"ends for {subjects}" if subjects else "ends"

    verb = WORDS[type(event.action)]
    is_named_after_verb = event.name == verb or event.name.startswith(f"{verb}-")
    prefix = "" if is_named_after_verb else f"{event.name}: "
    if isinstance(event.action, Heal):
        return f"{prefix}{verb}"
    return f"{prefix}{verb} {subjects}".strip()


def _event(event: EventSpan, begin: float, end: float, width: float, lane: int, text: str) -> str:
    """A mark at the event's start (a circle for a repair, else a diamond), a bar for its duration, and its label."""
    middle = lane * LANE_HEIGHT + LANE_HEIGHT / 2 + 2
    category = Category.REPAIR if event.action.only_ends else event.action.category
    kind = category.value
    bar = tag("rect", x=begin, y=middle - 4, width=end - begin, height=8, rx=4, class_=f"bar {kind}")
    if category is Category.REPAIR:
        shape = tag("circle", cx=begin, cy=middle, r=5.5, class_=f"mark {kind}")
    else:
        shape = tag("path", d=f"M{begin:.1f} {middle - 7:g}l7 7l-7 7l-7-7z", class_=f"mark {kind}")

    label_fits_right = end + width < WIDTH
    if label_fits_right:
        label = tag("text", escape(text), x=max(end, begin + 4) + 8, y=middle + 4.2, class_="label")
    else:
        label = tag("text", escape(text), x=begin - 11, y=middle + 4.2, class_="label end")

    names_text = ", ".join(event.hosts[:_MAX_HOSTS_IN_TOOLTIP])
    if len(event.hosts) > _MAX_HOSTS_IN_TOOLTIP:
        names_text += f" and {len(event.hosts) - _MAX_HOSTS_IN_TOOLTIP} more"
    title = tag("title", escape(f"{seconds(event.at)}: {text}; {names_text}"))
    return tag("g", title + (bar if end > begin + 1 else "") + shape + label)


def liveness_strip(run: RunData, raster: Raster) -> str:
    """Draw the heat map, as one image for each colour scheme, with the names of hosts or groups beside it."""
    if not raster.rows:
        return ""
    min_height = 14.0 if len(raster.rows) <= MAX_NAMED else 1.0
    row_height = max(min_height, min(18.0, 420 / len(raster.rows)))
    height = row_height * len(raster.rows)

    images = "".join(
        tag("image", href=png_data_url(raster.rows, palette), x=LEFT, y=0, width=AXIS_LENGTH, height=height,
            preserveAspectRatio="none", class_=f"raster {scheme}")
        for scheme, palette in (("light", LIGHT), ("dark", DARK))
    )  # fmt: skip
    separators = "".join(
        tag("line", x1=LEFT, x2=LEFT + AXIS_LENGTH, y1=row_height * row, y2=row_height * row, class_="seam")
        for row in range(1, len(raster.rows))
        if row_height >= 6
    )

    if row_height >= _MIN_NAMED_HEIGHT:
        names = "".join(
            tag("text", escape(row[0]), x=LEFT - 8, y=row_height * (number + 0.5) + 4, class_="tick end")
            for number, row in enumerate(raster.hosts)
        )
    else:
        names = _group_brackets(raster.hosts, row_height)
    title = "Who was up, and who was thought dead, by how many of those who should know"
    return strip(run, "minds", height, images + separators + names, title)


def _group_brackets(rows: Sequence[Sequence[str]], row_height: float) -> str:
    """A bracket beside the rows of each group, with the name of the group if there is room."""
    groups = [group_of(row[0]) for row in rows]
    svg = ""
    begin = 0
    for number in range(1, len(groups) + 1):
        if number == len(groups) or groups[number] != groups[begin]:
            top = row_height * begin + 1
            bottom = row_height * number - 1
            svg += tag("path", d=f"M{LEFT - 4} {top:.1f}h-5V{bottom:.1f}h5", class_="bracket")
            if bottom - top >= _MIN_NAMED_HEIGHT:
                svg += tag("text", escape(groups[begin]), x=LEFT - 15, y=(top + bottom) / 2 + 4, class_="tick end")
            begin = number
    return svg
