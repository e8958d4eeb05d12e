"""Scripts that are drawn at random, and scripts that are written to text: each reads the same again, and the simulated
world can run every drawn script."""

import subprocess
import sys
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scenarios.script.actions import VERBS
from scenarios.script.files import library
from scenarios.script.model import Script
from scenarios.script.reading import parse, read
from scenarios.script.values import offset, seconds
from scenarios.script.writing import duration, write
from scenarios.searching.random_scripts import RECOVERY_EVENT, draw
from scenarios.simulated.testbed import limits
from smeg.util.replacing import replace
from tests.scenarios.scripts import drawn_scripts

ROOT = Path(__file__).parents[2]


def bare(script: Script) -> Script:
    """The script without its line numbers and without the texts of its expectations."""
    timeline = tuple(replace(event, line=0) for event in script.timeline)
    expect = tuple(replace(one, line=0, text="") for one in script.expect)
    return replace(script, timeline=timeline, expect=expect)


@pytest.mark.slow_variations
@pytest.mark.parametrize("path", library(), ids=lambda path: path.stem)
def test_a_written_script_is_read_back_unchanged(path: Path) -> None:
    script, _ = read(path)
    text = write(script, ["as it was", "before"])
    assert text.startswith("# as it was\n# before\n")
    assert bare(parse(text, path.name)) == bare(script)


@pytest.mark.slow
def test_every_drawn_script_is_right_and_this_world_can_run_it() -> None:
    for seed, script in enumerate(drawn_scripts()):
        assert bare(parse(write(script), script.name)) == bare(script)
        assert script.name == f"drawn-{seed}"
        assert sum(script.counts(script.nodes).values()) == script.nodes <= 40
        assert not any(limit.fatal for limit in limits(script))


@pytest.mark.slow
def test_in_the_end_everything_is_fixed_and_something_is_expected_of_it() -> None:
    for script in drawn_scripts():
        last = script.timeline[-1]
        assert last.name == RECOVERY_EVENT
        end = float(last.at or 0.0)
        for event in script.timeline:
            assert float(event.at or 0.0) + event.action.duration <= end
        assert any(one.after == RECOVERY_EVENT for one in script.expect)
        names = [event.name for event in script.timeline]
        assert len(set(names)) == len(names)


@pytest.mark.slow
def test_all_verbs_that_this_world_knows_are_drawn() -> None:
    drawn = {type(event.action) for script in drawn_scripts() for event in script.timeline}
    # Some verbs are not drawn: hosts that are down at the end are started, no host may run with a copied state, and not
    # every world has processors.
    assert {word for word, kind in VERBS.items() if kind not in drawn} <= {
        "resume",
        "invite",
        "copy-state",
        "rules",
        "make-admin",
        "recover",
        "serve",
        "throttle",
    }


@pytest.mark.slow
def test_a_seed_gives_one_script_in_every_process() -> None:
    code = (
        "from scenarios.searching.random_scripts import draw; from scenarios.script.writing import write;"
        "print(write(draw(11)), end='')"
    )
    # Another process has another seed for hashes.
    other = subprocess.run([sys.executable, "-c", code], cwd=ROOT, env={}, capture_output=True, check=True)
    assert other.stdout == write(draw(11)).encode()


@given(st.integers(0, 30 * 24 * 3600 * 1000))
def test_durations_are_read_as_they_were_written(milliseconds: int) -> None:
    assert seconds(duration(milliseconds / 1000)) == pytest.approx(milliseconds / 1000)
    assert offset(duration(-milliseconds / 1000)) == pytest.approx(-milliseconds / 1000)
