"""The report of a run: a browser shows what happened, and the page loads nothing else."""

import zlib
from base64 import b64decode
from pathlib import Path
from struct import unpack
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scenarios.planned_runs import Run
from scenarios.reports import report
from scenarios.reports.liveness_raster import ALIVE, COLUMNS, KNOWN, OUTSIDE, SHADES, UNKNOWN, WRONG, raster
from scenarios.reports.markup import png_data_url
from scenarios.reports.run import RunData
from scenarios.run import play
from scenarios.script.reading import parse
from smeg.util.replacing import replace

pytestmark = pytest.mark.slow

if TYPE_CHECKING:
    from playwright.sync_api import Browser

SCRIPT = """
about: <b>one</b> dies & returns; too much is asked
hosts:
  peers: {count: rest}
  laptops: {count: 2, role: client, nat: yes}
  guests: {count: 1, begins: outside}
timeline:
  - at: 4 s
    power-off: peers-2
    as: blackout
  - wait: 8 s
    start: of blackout
    as: return
  - wait: 3 s
    join: guests
expect:
  always: [no-live-node-pruned]
  eventually:
    - known-by-all: blackout
      within: 1 s
      after: blackout
    - known-by-all: return
      within: 10 s
      after: return
"""


def run_data(text: str = SCRIPT, nodes: int = 9, seed: int = 1) -> RunData:
    run = Run(parse(text, "made.yaml"), nodes, seed, "simulated")
    done, limits = play(run, quiet=True)
    return RunData(run, limits, done)


@pytest.fixture(scope="module")
def run() -> RunData:
    return run_data()


def moments(row: bytes, begin: float, end: float, span: float) -> set[int]:
    """The values in a row of the raster between two times."""
    return set(row[int(begin / span * COLUMNS) : int(end / span * COLUMNS)])


@pytest.mark.parametrize("scheme", ["light", pytest.param("dark", marks=pytest.mark.long)])
def test_a_browser_shows_the_run_from_a_file_and_asks_for_nothing_else(
    browser: Browser, run: RunData, scheme: Any, tmp_path: Path
) -> None:
    written = report.write(tmp_path / "made.json", run)
    context = browser.new_context(color_scheme=scheme)
    page = context.new_page()
    wrong: list[str] = []
    page.on("pageerror", lambda error: wrong.append(str(error)))
    page.on("console", lambda said: wrong.append(said.text))
    page.on("request", lambda asked: wrong.append(asked.url) if asked.url.startswith("http") else None)
    page.goto(written.as_uri())
    text = page.inner_text("body")
    assert "<b>one</b> dies & returns" in text
    assert "✗ 1 of 3 failed" in text
    assert "smeg-scenario run made.yaml --nodes 9 --seed 1" in text
    for name in ("What had to hold", "Who knew what when", "Leader and liveness", "What was sent"):
        assert name in text
    drawn = page.text_content(".faults") or ""
    assert "blackout: power-off peers-2" in drawn
    assert page.locator(f".raster.{scheme}").is_visible()
    page.focus(".strip.faults")
    page.keyboard.press("Shift+ArrowRight")
    assert "thought alive" in page.inner_text("#cursor")
    context.close()
    assert wrong == []


def test_a_page_is_whole_without_its_script_and_names_no_other_place(run: RunData) -> None:
    page = report.page(run, "made.json")
    marked, _, _ = page.partition("<script")
    for verdict in run.result.verdicts:
        assert verdict.about.partition(": ")[2] in marked
    assert "<b>one" not in page
    assert not any(f'{key}="http' in page or f"{key}='http" in page for key in ("src", "href"))
    assert "url(" not in page


def test_the_raster_shows_hosts_that_were_down_when_that_was_known_and_late_observers(run: RunData) -> None:
    seen = raster(run)
    rows = {names[0]: row for names, row in zip(seen.hosts, seen.rows, strict=True)}
    dead = rows["peers-2"]
    assert moments(dead, 0.5, 3.8, run.span) == {ALIVE}
    assert moments(dead, 4.1, 5.5, run.span) == {UNKNOWN}
    assert moments(dead, 9.0, 11.8, run.span) == {KNOWN + SHADES - 1}
    assert dead[-1] == ALIVE
    assert moments(rows["guests-1"], 0.5, 14.5, run.span) == {OUTSIDE}
    assert set(rows["peers-1"]) == {ALIVE}
    assert not any(value >= WRONG for value in rows["guests-1"])


CALM = """
hosts: {peers: {count: rest}}
timeline:
  - {at: 1 s, loss: 5 %, as: rain}
  - {at: 9 s, loss: 0 %, as: sun}
  - {at: 12 s, delay: 0, as: ease}
  - {at: 14 s, duplicate: 0 %, as: once}
lasts: 20 s
"""


def test_the_end_of_a_fault_is_drawn_as_a_moment_and_not_as_a_fault() -> None:
    run = run_data(CALM, nodes=4)
    assert [(event.name, event.at, event.until, event.action.only_ends) for event in run.events] == [
        ("rain", 1.0, 9.0, False), ("sun", 9.0, 9.0, True), ("ease", 12.0, 12.0, True), ("once", 14.0, 14.0, True),
    ]  # fmt: skip
    drawn = report.page(run, "calm.json")
    assert "sun: loss ends for everyone" in drawn
    assert "once: duplicate ends<" in drawn


def test_a_fault_is_drawn_until_it_ends_for_one_of_its_hosts() -> None:
    text = """
hosts: {peers: {count: 3}}
timeline:
  - {at: 1 s, block: {hosts: peers-1, to: peers-2}}
  - {at: 2 s, pause: peers-2}
  - {at: 3 s, kill: peers-3}
  - {at: 4 s, heal: }
  - {at: 5 s, resume: peers-2}
lasts: 1 s
"""
    block, pause, *_ = run_data(text, 3).events
    assert (block.until, pause.until) == (4.0, 5.0)


def test_of_a_run_of_which_nothing_was_expected_no_success_is_claimed() -> None:
    page = report.page(run_data(CALM, nodes=4), "calm.json")
    assert 'class="verdict none">nothing was expected<' in page
    assert "✓" not in page
    assert "What had to hold" not in page


def test_a_page_says_how_its_run_is_repeated_whatever_its_names_are(run: RunData) -> None:
    origin = replace(run.parameters, script=replace(run.parameters.script, source="folder/my case.yaml"), patience=2.5)
    page = report.page(RunData(origin, run.limits, run.result), "my case-simulated-9-1.json")
    assert "smeg-scenario replay &#x27;my case-simulated-9-1.json&#x27;<" in page
    assert "smeg-scenario run &#x27;my case.yaml&#x27; --nodes 9 --seed 1 --patience 2.5<" in page


def test_two_events_of_one_verb_are_two_each_with_its_own_time() -> None:
    text = """
hosts: {peers: {count: 5}}
timeline: [{at: 1 s, pause: {hosts: peers-2, lasts: 5 s}}, {at: 20 s, pause: {hosts: peers-3, lasts: 2 s}}]
"""
    first, second = run_data(text, 5).events
    assert (first.hosts, second.hosts) == (("peers-2",), ("peers-3",))
    assert (first.at, first.until, second.at, second.until) == pytest.approx((1.0, 6.0, 20.0, 22.0), abs=0.2)


def test_a_long_run_has_fewer_samples_with_the_same_sums(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scenarios.runner.time_series.MAX_SAMPLES", 4)
    done = run_data("hosts: {peers: {count: 3}}\nlasts: 16 s\n", 3).result
    assert [sample.at for sample in done.series.samples] == [0.0, 8.0, 16.0]
    assert sum(sample.volume for sample in done.series.samples) == sum(volume for _, volume in done.sent.values())


ROWS = st.integers(1, 40).flatmap(lambda wide: st.lists(st.binary(min_size=wide, max_size=wide), min_size=1))


@given(ROWS)
def test_a_picture_holds_its_rows(rows: list[bytes]) -> None:
    image = b64decode(png_data_url(rows, [(value, value, value, 255) for value in range(256)]).partition(",")[2])
    assert unpack(">II", image[16:24]) == (len(rows[0]), len(rows))
    at = image.index(b"IDAT")
    length = unpack(">I", image[at - 4 : at])[0]
    assert zlib.decompress(image[at + 4 : at + 4 + length]) == b"".join(b"\0" + row for row in rows)
