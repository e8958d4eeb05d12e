"""Renders the report of a run as one self-contained HTML page.

Equal runs give equal pages. The page is complete without its JavaScript, which only shows the values under the pointer.
"""

from collections import Counter
from collections.abc import Sequence
from html import escape
from itertools import pairwise
from math import ceil
from pathlib import Path
from shlex import quote

import orjson

from scenarios.reports import curves, strips
from scenarios.reports.liveness_raster import raster
from scenarios.reports.markup import format_bytes, seconds, tag
from scenarios.reports.run import RunData
from scenarios.runner.results import Verdict
from scenarios.runner.run_record import write_file
from scenarios.script.files import LIBRARY, again, printable_path

PAGE = Path(__file__).parent / "page"
MAX_HOVER_SAMPLES = 600
"""The limit on samples that are embedded for the page's JavaScript."""
EVENT_LEGEND = {"k-fault": "a fault", "k-mend": "undoes one, or adds somebody", "k-else": "anything else"}
RASTER_LEGEND = {
    "k-alive": "up, and known to be",
    "k-unknown": "down or paused, and no host knows it",
    "k-known": "down: few know … all know",
    "k-wrong": "up, but some … all think it dead",
    "k-outside": "no member",
}
ALIVE_LEGEND = {"k-up": "up", "k-thought": "thought alive: median of all members", "k-band": "lowest to highest"}


def write(record: Path, run: RunData) -> Path:
    """Write the page of a run beside its record. Returns the path of the page. Raises `LocalError`."""
    path = record.with_suffix(".html")
    write_file(path, page(run, record.name).encode())
    return path


def page(run: RunData, name: str) -> str:
    """`name` is the file name of the run's record."""
    summary, _ = _overall_verdict(run)
    title = f"{run.parameters.script.name}: {summary}"
    head = (
        '<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
        '<meta name="color-scheme" content="light dark">'
        + tag("title", escape(title))
        + tag("style", (PAGE / "report.css").read_text(encoding="utf-8"))
    )
    body = _header(run) + tag("main", "".join(_sections(run, name))) + tag("div", id="cursor", aria_live="polite")
    script = tag("script", _hover_data(run), type="application/json", id="facts")
    script += tag("script", (PAGE / "report.js").read_text(encoding="utf-8"))
    html = tag("html", tag("head", head) + tag("body", body + script), lang="en")
    return f"<!DOCTYPE html>\n{html}\n"


def _header(run: RunData) -> str:
    summary, colour = _overall_verdict(run)
    verdict = tag("p", summary, class_=f"verdict {colour}")
    title = tag("div", tag("h1", escape(run.parameters.script.name)) + verdict, class_="title")
    about = tag("p", escape(run.parameters.script.about), class_="about")
    listed = "".join(tag("div", tag("dt", escape(name)) + tag("dd", escape(value))) for name, value in _properties(run))
    return tag("header", title + about + tag("dl", listed))


def _properties(run: RunData) -> list[tuple[str, str]]:
    parameters = run.parameters
    roles = Counter(group.role for _, group in parameters.script.names(parameters.nodes))
    hosts = f"{len(run.result.hosts):,}"
    if roles["client"]:
        hosts += f", {roles['client']:,} of them clients"
    sent = sum(sample.volume for sample in run.series.samples)
    rate_per_host = sent / max(1, len(run.result.hosts)) / run.span

    properties = [
        ("world", parameters.world),
        ("hosts", hosts),
        ("meshes", str(len(run.series.meshes))),
        ("seed", str(parameters.seed)),
    ]
    if parameters.patience != 1.0:
        properties.append(("patience", f"{parameters.patience:g}"))
    properties.append(("lasted", seconds(run.result.seconds)))
    properties.append(("each sent", f"{format_bytes(rate_per_host)}/s"))
    if run.result.trace:
        properties.append(("trace", run.result.trace))
    return properties


def _overall_verdict(run: RunData) -> tuple[str, str]:
    """The pass or fail summary of the whole run, and its CSS class."""
    total = len(run.result.verdicts)
    failed = sum(not one.held for one in run.result.verdicts)
    if failed:
        return f"✗ {failed} of {total} failed", "bad"
    if total == 0:
        return "nothing was expected", "none"
    if total == 1:
        return "✓ 1 held", "good"
    return f"✓ all {total} held", "good"


def _sections(run: RunData, name: str) -> list[str]:
    heat_map = raster(run)
    quiet = heat_map.quiet
    left_out = run.result.observations.left_out
    quiet_note = f" {quiet:,} others were up all the time, and no host thought them dead." if quiet else ""
    omitted = f" {left_out:,} later changes are left out." if left_out else ""
    alive = _figure(curves.alive(run), _legend(ALIVE_LEGEND))
    items = "".join(tag("li", escape(one)) for one in curves.detection_summaries(run))
    return [
        _section("What had to hold", _verdicts(run.result.verdicts) if run.result.verdicts else ""),
        _section("What happened", _figure(strips.event_strip(run), _legend(EVENT_LEGEND))),
        _section(
            "Who knew what when",
            tag("p", escape(f"Each row is a host, and each column a moment.{quiet_note}{omitted}"), class_="note")
            + _figure(strips.liveness_strip(run, heat_map), _legend(RASTER_LEGEND)),
        ),
        _section("How fast it was known", tag("ul", items) if items else ""),
        _section("Leader and liveness", _figure(curves.leaders(run)) + alive),
        _section("What was sent", _figure(curves.traffic(run))),
        _section("Again", _reproduction_section(run, name)),
    ]


def _section(title: str, content: str) -> str:
    return tag("section", tag("h2", escape(title)) + content) if content else ""


def _figure(content: str, legend: str = "") -> str:
    return tag("figure", tag("div", content, class_="scroll") + legend) if content else ""


def _verdicts(verdicts: Sequence[Verdict]) -> str:
    rows = "".join(map(_verdict_row, sorted(verdicts, key=lambda verdict: verdict.held)))
    head = "".join(tag("th", name, scope="col") for name in ("verdict", "what", "how", "at"))
    return tag("div", tag("table", tag("thead", tag("tr", head)) + tag("tbody", rows)), class_="scroll")


def _verdict_row(verdict: Verdict) -> str:
    section = tag("span", escape(verdict.when or "event"), class_="when")
    cells = tag("td", "✓ holds" if verdict.held else "✗ fails", class_="sign")
    cells += tag("td", section + escape(verdict.about.removeprefix(f"{verdict.when}: ")))
    cells += tag("td", escape(verdict.what), class_="what") + tag("td", escape(seconds(verdict.at)), class_="at")
    return tag("tr", cells, class_="good" if verdict.held else "bad")


def _legend(text_by_class: dict[str, str]) -> str:
    entries = (tag("span", tag("i", class_=name) + escape(text)) for name, text in text_by_class.items())
    return tag("figcaption", "".join(entries), class_="keys")


def _reproduction_section(run: RunData, name: str) -> str:
    """The last section: commands that reproduce the run, reported problems, the testbed's limitations, the script."""
    parameters = run.parameters
    source = Path(run.parameters.script.source)
    library = LIBRARY / f"{source.stem}.yaml"
    in_library = library.exists() and library.read_text(encoding="utf-8") == run.parameters.script.text
    script = source.stem if in_library else source.name
    rerun = again(script, parameters.nodes, parameters.seed, parameters.world, parameters.patience)
    # The script may be in any folder, but the record is beside this page.
    replay = f"smeg-scenario replay {quote(printable_path(name))}"
    commands = tag("p", "In the folder of this page:", class_="note") + _command(replay)
    commands += tag("p", "Anywhere:" if in_library else "In the folder of the script:", class_="note") + _command(rerun)
    what = "The result is the same, byte for byte." if run.result.trace else "Two real runs are never identical."
    content = commands + tag("p", escape(what), class_="note")

    problem_counts = sorted(run.result.observations.note_counts.items())
    problems = [f"{problem} ({count:,} times)" for problem, count in problem_counts]
    content += _titled_list("What the daemons reported", problems)
    gaps = [f"line {one.line}: {one.what} was not checked: {one.why}" for one in run.limits]
    content += _titled_list("What this world could not check", gaps)

    code = tag("code", escape(parameters.script.text))
    return content + tag("details", tag("summary", "The script") + tag("pre", code, tabindex=0))


def _titled_list(title: str, items: list[str]) -> str:
    if not items:
        return ""
    entries = "".join(tag("li", escape(item)) for item in items)
    return tag("h3", title) + tag("ul", entries, class_="note")


def _command(line: str) -> str:
    return tag("pre", tag("code", escape(line)), class_="command", tabindex=0)


def _hover_data(run: RunData) -> str:
    """The values that the page's JavaScript shows under the pointer, as JSON."""
    stride = ceil(len(run.series.samples) / MAX_HOVER_SAMPLES)
    samples = []
    for before, sample in list(pairwise(run.series.samples))[::stride]:
        running = sum(mesh.running for mesh in sample.meshes)
        considered_alive = sum(mesh.median_alive for mesh in sample.meshes)
        leaders = dict.fromkeys(mesh.leader or "nobody" for mesh in sample.meshes)
        bytes_per_second = round(sample.volume / max(1e-9, sample.at - before.at))
        samples.append([sample.at, running, considered_alive, ", ".join(leaders), bytes_per_second])

    script_data = {
        "span": run.span,
        "left": strips.LEFT,
        "long": strips.AXIS_LENGTH,
        "wide": strips.WIDTH,
        "samples": samples,
    }
    # Escape `<`, so that the JSON cannot close its `script` element.
    return orjson.dumps(script_data).decode().replace("<", "\\u003c")
