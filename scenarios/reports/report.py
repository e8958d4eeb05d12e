"""Renders the report of a run as one self-contained HTML page.

Equal runs give equal pages. The page is complete without its JavaScript, which only shows the values under the pointer.
"""

from __future__ import annotations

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
    title = f"{run.parameters.script.name}: {_overall_verdict(run)[0]}"
    head = (
        '<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
        '<meta name="color-scheme" content="light dark">'
        + tag("title", escape(title))
        + tag("style", (PAGE / "report.css").read_text(encoding="utf-8"))
    )
    body = _header(run) + tag("main", "".join(_sections(run, name))) + tag("div", id="cursor", aria_live="polite")
    script = tag("script", _hover_data(run), type="application/json", id="facts")
    script += tag("script", (PAGE / "report.js").read_text(encoding="utf-8"))
    return f"<!DOCTYPE html>\n{tag('html', tag('head', head) + tag('body', body + script), lang='en')}\n"


def _header(run: RunData) -> str:
    summary, colour = _overall_verdict(run)
    verdict = tag("p", summary, class_=f"verdict {colour}")
    sent = sum(sample.volume for sample in run.series.samples)
    roles = Counter(group.role for _, group in run.parameters.script.names(run.parameters.nodes))
    properties = [
        ("world", run.parameters.world),
        ("hosts", f"{len(run.result.hosts):,}" + (f", {roles['client']:,} of them clients" if roles["client"] else "")),
        ("meshes", str(len(run.series.meshes))),
        ("seed", str(run.parameters.seed)),
        *([("patience", f"{run.parameters.patience:g}")] if run.parameters.patience != 1.0 else []),
        ("lasted", seconds(run.result.seconds)),
        ("each sent", f"{format_bytes(sent / max(1, len(run.result.hosts)) / run.span)}/s"),
        *([("trace", run.result.trace)] if run.result.trace else []),
    ]
    listed = "".join(tag("div", tag("dt", escape(name)) + tag("dd", escape(value))) for name, value in properties)
    return tag("header", tag("div", tag("h1", escape(run.parameters.script.name)) + verdict, class_="title")
               + tag("p", escape(run.parameters.script.about), class_="about") + tag("dl", listed))  # fmt: skip


def _overall_verdict(run: RunData) -> tuple[str, str]:
    """The pass or fail summary of the whole run, and its CSS class."""
    failed = sum(not one.held for one in run.result.verdicts)
    if failed:
        return f"✗ {failed} of {len(run.result.verdicts)} failed", "bad"
    if not run.result.verdicts:
        return "nothing was expected", "none"
    return f"✓ {'all ' if len(run.result.verdicts) > 1 else ''}{len(run.result.verdicts)} held", "good"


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
    problem_counts = sorted(run.result.observations.note_counts.items())
    notes = "".join(tag("li", escape(f"{name} ({count:,} times)")) for name, count in problem_counts)
    gaps = "".join(tag("li", escape(f"line {one.line}: {one.what} was not checked: {one.why}")) for one in run.limits)
    code = tag("code", escape(parameters.script.text))
    return (
        commands
        + tag("p", escape(what), class_="note")
        + (tag("h3", "What the daemons reported") + tag("ul", notes, class_="note") if notes else "")
        + (tag("h3", "What this world could not check") + tag("ul", gaps, class_="note") if gaps else "")
        + tag("details", tag("summary", "The script") + tag("pre", code, tabindex=0))
    )


def _command(line: str) -> str:
    return tag("pre", tag("code", escape(line)), class_="command", tabindex=0)


def _hover_data(run: RunData) -> str:
    """The values that the page's JavaScript shows under the pointer, as JSON."""
    stride = ceil(len(run.series.samples) / MAX_HOVER_SAMPLES)
    samples = [
        [one.at, sum(mesh.running for mesh in one.meshes), sum(mesh.median_alive for mesh in one.meshes),
         ", ".join(dict.fromkeys(mesh.leader or "nobody" for mesh in one.meshes)),
         round(one.volume / max(1e-9, one.at - before.at))]
        for before, one in list(pairwise(run.series.samples))[::stride]
    ]  # fmt: skip
    script_data = {
        "span": run.span,
        "left": strips.LEFT,
        "long": strips.AXIS_LENGTH,
        "wide": strips.WIDTH,
        "samples": samples,
    }
    # Escape `<`, so that the JSON cannot close its `script` element.
    return orjson.dumps(script_data).decode().replace("<", "\\u003c")
