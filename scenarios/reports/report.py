"""The report of a run: one HTML page that a browser opens from a file. It is made only from the record of the run.

Equal records give equal pages. A page loads nothing. It is complete without its script, which only shows the values at
the pointer.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from shlex import quote
from typing import Any

import orjson

from scenarios.playing.run_record import put
from scenarios.playing.verdicts import Verdict
from scenarios.reports import curves as curves
from scenarios.reports import strips as strips
from scenarios.reports.markup import seconds, tag, volume, words
from scenarios.reports.run import RunData, told
from scenarios.script.files import LIBRARY, again, legible
from smeg.errors import LocalError

PAGE = Path(__file__).parent / "page"
MOST_FACTS = 600
"""samples that the script of the page gets at most."""


def write(record: Path) -> Path:
    """Write the page of a record beside the record. Returns the path of the page. Raises `LocalError`."""
    path = record.with_suffix(".html")
    try:
        made = page(orjson.loads(record.read_bytes()), record.name)
        put(path, made.encode())
    except OSError as error:
        raise LocalError("report-unwritable", f"cannot write {path}: {error}", "name another folder") from error
    return path


def page(record: Mapping[str, Any], name: str) -> str:
    """The page of a record. `name` is the name of the record's file. Raises `LocalError` if it is not the record of a
    run."""
    run = told(record)
    title = f"{run.script.name}: {_whole(run)[0]}"
    head = (
        '<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
        '<meta name="color-scheme" content="light dark">'
        + tag("title", words(title))
        + tag("style", (PAGE / "report.css").read_text(encoding="utf-8"))
    )
    body = _head(run) + tag("main", "".join(_sections(run, name))) + tag("div", id="cursor", aria_live="polite")
    script = tag("script", _facts(run), type="application/json", id="facts")
    script += tag("script", (PAGE / "report.js").read_text(encoding="utf-8"))
    return f"<!DOCTYPE html>\n{tag('html', tag('head', head) + tag('body', body + script), lang='en')}\n"


def _head(run: RunData) -> str:
    words_of_all, colour = _whole(run)
    verdict = tag("p", words_of_all, class_=f"verdict {colour}")
    sent = sum(sample.volume for sample in run.samples)
    roles = Counter(site.role for site in run.before)
    facts = [
        ("world", run.world),
        ("hosts", f"{len(run.hosts):,}" + (f", {roles['client']:,} of them clients" if roles["client"] else "")),
        ("meshes", str(len(run.meshes))),
        ("seed", str(run.seed)),
        *([("patience", f"{run.patience:g}")] if run.patience != 1.0 else []),
        ("lasted", seconds(run.seconds)),
        ("each sent", f"{volume(sent / max(1, len(run.hosts)) / run.span)}/s"),
        *([("trace", run.trace)] if run.trace else []),
    ]
    listed = "".join(tag("div", tag("dt", words(name)) + tag("dd", words(value))) for name, value in facts)
    return tag("header", tag("div", tag("h1", words(run.script.name)) + verdict, class_="title")
               + tag("p", words(run.script.about), class_="about") + tag("dl", listed))  # fmt: skip


def _whole(run: RunData) -> tuple[str, str]:
    """The verdict on the whole run, and its colour."""
    failed = sum(not one.held for one in run.verdicts)
    if failed:
        return f"✗ {failed} of {len(run.verdicts)} failed", "bad"
    if not run.verdicts:
        return "nothing was expected", "none"
    return f"✓ {'all ' if len(run.verdicts) > 1 else ''}{len(run.verdicts)} held", "good"


def _sections(run: RunData, name: str) -> list[str]:
    quiet = strips.quiet_hosts(run)
    kept = f" {quiet:,} others were up all the time, and no host thought them dead." if quiet else ""
    unsaid = f" {run.left_out:,} later changes are left out." if run.left_out else ""
    items = "".join(tag("li", words(one)) for one in curves.spread(run))
    return [
        _section("What had to hold", _verdicts(run.verdicts) if run.verdicts else ""),
        _section("What happened", _figure(strips.faults(run), _kinds())),
        _section(
            "Who knew what when",
            tag("p", words(f"Each row is a host, and each column a moment.{kept}{unsaid}"), class_="note")
            + _figure(strips.knowledge(run), _legend()),
        ),
        _section("How fast it was known", tag("ul", items) if items else ""),
        _section("Leader and liveness", _figure(curves.leaders(run)) + _figure(curves.alive(run), _lines())),
        _section("What was sent", _figure(curves.traffic(run))),
        _section("Again", _again(run, name)),
    ]


def _section(title: str, inside: str) -> str:
    return tag("section", tag("h2", words(title)) + inside) if inside else ""


def _figure(inside: str, legend: str = "") -> str:
    return tag("figure", tag("div", inside, class_="scroll") + legend) if inside else ""


def _verdicts(verdicts: Sequence[Verdict]) -> str:
    rows = "".join(
        tag(
            "tr",
            tag("td", "✓ holds" if one.held else "✗ fails", class_="sign")
            + tag(
                "td",
                tag("span", words(one.when or "event"), class_="when") + words(one.about.removeprefix(f"{one.when}: ")),
            )
            + tag("td", words(one.what), class_="what")
            + tag("td", words(seconds(one.at)), class_="at"),
            class_="good" if one.held else "bad",
        )
        for one in sorted(verdicts, key=lambda one: one.held)
    )
    head = "".join(tag("th", name, scope="col") for name in ("verdict", "what", "how", "at"))
    return tag("div", tag("table", tag("thead", tag("tr", head)) + tag("tbody", rows)), class_="scroll")


def _keys(*keys: tuple[str, str]) -> str:
    return tag(
        "figcaption", "".join(tag("span", tag("i", class_=kind) + words(text)) for kind, text in keys), class_="keys"
    )


def _kinds() -> str:
    return _keys(("k-fault", "a fault"), ("k-mend", "undoes one, or adds somebody"), ("k-else", "anything else"))


def _legend() -> str:
    return _keys(
        ("k-alive", "up, and known to be"), ("k-unknown", "down or paused, and no host knows it"),
        ("k-known", "down: few know … all know"), ("k-wrong", "up, but some … all think it dead"),
        ("k-outside", "no member"),
    )  # fmt: skip


def _lines() -> str:
    return _keys(("k-up", "up"), ("k-thought", "thought alive: median of all members"), ("k-band", "lowest to highest"))


def _again(run: RunData, name: str) -> str:
    stem = Path(run.source).stem
    library = LIBRARY / f"{stem}.yaml"
    known = library.exists() and library.read_text(encoding="utf-8") == run.text
    play = again(stem if known else run.source, run.nodes, run.seed, run.world, run.patience)
    # The script may be in any folder, but the record is beside this page.
    replay = f"smeg-scenario replay {quote(legible(name))}"
    commands = tag("p", "In the folder of this page:", class_="note") + _command(replay)
    commands += tag("p", "Anywhere:" if known else "In the folder of the script:", class_="note") + _command(play)
    what = "The result is the same, byte for byte." if run.trace else "Two real runs are never identical."
    notes = "".join(tag("li", words(f"{name} ({count:,} times)")) for name, count in run.noticed.items())
    unable = "".join(tag("li", words(f"line {line}: {name} was not checked: {why}")) for line, name, why in run.limits)
    return (
        commands
        + tag("p", words(what), class_="note")
        + (tag("h3", "What the daemons reported") + tag("ul", notes, class_="note") if notes else "")
        + (tag("h3", "What this world could not check") + tag("ul", unable, class_="note") if unable else "")
        + tag("details", tag("summary", "The script") + tag("pre", tag("code", words(run.text)), tabindex=0))
    )


def _command(line: str) -> str:
    return tag("pre", tag("code", words(line)), class_="command", tabindex=0)


def _facts(run: RunData) -> str:
    """The values that the script of the page shows for each moment, as JSON."""
    every = -(-len(run.samples) // MOST_FACTS)
    samples = [
        [one.at, sum(mesh.running for mesh in one.meshes), sum(mesh.middle for mesh in one.meshes),
         ", ".join(dict.fromkeys(mesh.leader or "nobody" for mesh in one.meshes)),
         round(one.volume / max(1e-9, one.at - before.at))]
        for before, one in list(zip(run.samples, run.samples[1:], strict=False))[::every]
    ]  # fmt: skip
    script_data = {"span": run.span, "left": strips.LEFT, "long": strips.LONG, "wide": strips.WIDE, "samples": samples}
    # The text must not end the element that contains it.
    return orjson.dumps(script_data).decode().replace("<", "\\u003c")
