"""The report of a run: one HTML page that a browser opens from a file.

Equal runs give equal pages. A page loads nothing. It is complete without its script, which only shows the values at
the pointer.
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
"""Samples that the script of the page gets at most."""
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
    """`name` is the name of the record's file."""
    title = f"{run.origin.script.name}: {_overall_verdict(run)[0]}"
    head = (
        '<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
        '<meta name="color-scheme" content="light dark">'
        + tag("title", escape(title))
        + tag("style", (PAGE / "report.css").read_text(encoding="utf-8"))
    )
    body = _head(run) + tag("main", "".join(_sections(run, name))) + tag("div", id="cursor", aria_live="polite")
    script = tag("script", _facts(run), type="application/json", id="facts")
    script += tag("script", (PAGE / "report.js").read_text(encoding="utf-8"))
    return f"<!DOCTYPE html>\n{tag('html', tag('head', head) + tag('body', body + script), lang='en')}\n"


def _head(run: RunData) -> str:
    words_of_all, colour = _overall_verdict(run)
    verdict = tag("p", words_of_all, class_=f"verdict {colour}")
    sent = sum(sample.volume for sample in run.series.samples)
    roles = Counter(group.role for _, group in run.origin.script.names(run.origin.nodes))
    facts = [
        ("world", run.origin.world),
        ("hosts", f"{len(run.play.hosts):,}" + (f", {roles['client']:,} of them clients" if roles["client"] else "")),
        ("meshes", str(len(run.series.meshes))),
        ("seed", str(run.origin.seed)),
        *([("patience", f"{run.origin.patience:g}")] if run.origin.patience != 1.0 else []),
        ("lasted", seconds(run.play.seconds)),
        ("each sent", f"{format_bytes(sent / max(1, len(run.play.hosts)) / run.span)}/s"),
        *([("trace", run.play.trace)] if run.play.trace else []),
    ]
    listed = "".join(tag("div", tag("dt", escape(name)) + tag("dd", escape(value))) for name, value in facts)
    return tag("header", tag("div", tag("h1", escape(run.origin.script.name)) + verdict, class_="title")
               + tag("p", escape(run.origin.script.about), class_="about") + tag("dl", listed))  # fmt: skip


def _overall_verdict(run: RunData) -> tuple[str, str]:
    """The verdict on the whole run, and its colour."""
    failed = sum(not one.held for one in run.play.verdicts)
    if failed:
        return f"✗ {failed} of {len(run.play.verdicts)} failed", "bad"
    if not run.play.verdicts:
        return "nothing was expected", "none"
    return f"✓ {'all ' if len(run.play.verdicts) > 1 else ''}{len(run.play.verdicts)} held", "good"


def _sections(run: RunData, name: str) -> list[str]:
    beliefs = raster(run)
    quiet, left_out = beliefs.quiet, run.play.observations.left_out
    kept = f" {quiet:,} others were up all the time, and no host thought them dead." if quiet else ""
    omitted = f" {left_out:,} later changes are left out." if left_out else ""
    alive = _figure(curves.alive(run), _legend(ALIVE_LEGEND))
    items = "".join(tag("li", escape(one)) for one in curves.detection_summaries(run))
    return [
        _section("What had to hold", _verdicts(run.play.verdicts) if run.play.verdicts else ""),
        _section("What happened", _figure(strips.event_strip(run), _legend(EVENT_LEGEND))),
        _section(
            "Who knew what when",
            tag("p", escape(f"Each row is a host, and each column a moment.{kept}{omitted}"), class_="note")
            + _figure(strips.liveness_strip(run, beliefs), _legend(RASTER_LEGEND)),
        ),
        _section("How fast it was known", tag("ul", items) if items else ""),
        _section("Leader and liveness", _figure(curves.leaders(run)) + alive),
        _section("What was sent", _figure(curves.traffic(run))),
        _section("Again", _again(run, name)),
    ]


def _section(title: str, inside: str) -> str:
    return tag("section", tag("h2", escape(title)) + inside) if inside else ""


def _figure(inside: str, legend: str = "") -> str:
    return tag("figure", tag("div", inside, class_="scroll") + legend) if inside else ""


def _verdicts(verdicts: Sequence[Verdict]) -> str:
    rows = "".join(
        tag(
            "tr",
            tag("td", "✓ holds" if one.held else "✗ fails", class_="sign")
            + tag(
                "td",
                tag("span", escape(one.when or "event"), class_="when")
                + escape(one.about.removeprefix(f"{one.when}: ")),
            )
            + tag("td", escape(one.what), class_="what")
            + tag("td", escape(seconds(one.at)), class_="at"),
            class_="good" if one.held else "bad",
        )
        for one in sorted(verdicts, key=lambda one: one.held)
    )
    head = "".join(tag("th", name, scope="col") for name in ("verdict", "what", "how", "at"))
    return tag("div", tag("table", tag("thead", tag("tr", head)) + tag("tbody", rows)), class_="scroll")


def _legend(text_by_class: dict[str, str]) -> str:
    entries = (tag("span", tag("i", class_=name) + escape(text)) for name, text in text_by_class.items())
    return tag("figcaption", "".join(entries), class_="keys")


def _again(run: RunData, name: str) -> str:
    origin, source = run.origin, Path(run.origin.script.source)
    library = LIBRARY / f"{source.stem}.yaml"
    in_library = library.exists() and library.read_text(encoding="utf-8") == run.origin.script.text
    play = again(source.stem if in_library else source.name, origin.nodes, origin.seed, origin.world, origin.patience)
    # The script may be in any folder, but the record is beside this page.
    replay = f"smeg-scenario replay {quote(printable_path(name))}"
    commands = tag("p", "In the folder of this page:", class_="note") + _command(replay)
    commands += tag("p", "Anywhere:" if in_library else "In the folder of the script:", class_="note") + _command(play)
    what = "The result is the same, byte for byte." if run.play.trace else "Two real runs are never identical."
    noticed = sorted(run.play.observations.note_counts.items())
    notes = "".join(tag("li", escape(f"{name} ({count:,} times)")) for name, count in noticed)
    unable = "".join(tag("li", escape(f"line {one.line}: {one.what} was not checked: {one.why}")) for one in run.limits)
    return (
        commands
        + tag("p", escape(what), class_="note")
        + (tag("h3", "What the daemons reported") + tag("ul", notes, class_="note") if notes else "")
        + (tag("h3", "What this world could not check") + tag("ul", unable, class_="note") if unable else "")
        + tag(
            "details",
            tag("summary", "The script") + tag("pre", tag("code", escape(run.origin.script.text)), tabindex=0),
        )
    )


def _command(line: str) -> str:
    return tag("pre", tag("code", escape(line)), class_="command", tabindex=0)


def _facts(run: RunData) -> str:
    """The values that the script of the page shows for each moment, as JSON."""
    every = ceil(len(run.series.samples) / MAX_HOVER_SAMPLES)
    samples = [
        [one.at, sum(mesh.running for mesh in one.meshes), sum(mesh.median_alive for mesh in one.meshes),
         ", ".join(dict.fromkeys(mesh.leader or "nobody" for mesh in one.meshes)),
         round(one.volume / max(1e-9, one.at - before.at))]
        for before, one in list(pairwise(run.series.samples))[::every]
    ]  # fmt: skip
    script_data = {
        "span": run.span,
        "left": strips.LEFT,
        "long": strips.AXIS_LENGTH,
        "wide": strips.WIDTH,
        "samples": samples,
    }
    # The text must not end the element that contains it.
    return orjson.dumps(script_data).decode().replace("<", "\\u003c")
