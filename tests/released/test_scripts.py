"""Today's program passes every scenario script of the library, in today's version and in that of each release."""

from __future__ import annotations

import pytest

from scenarios.planned_runs import Run
from scenarios.run import play
from scenarios.script.files import library
from scenarios.script.reading import parse
from tests.released.kept import RELEASES, each
from tests.scenarios.playing import failed

NODES = 8
SEEDS = (1, pytest.param(4, marks=pytest.mark.long))
MORE = {"return-after-a-week": 10, "slow-bridges": 10}
"""Scripts that need more hosts than `NODES`."""
TEXTS = {path.read_text(): path.stem for path in library()}
"""The name of each script by its text, so equal scripts run only once."""
for _release, _name in each("scripts"):
    if "drawn" not in _name:
        TEXTS.setdefault(RELEASES[_release]["scripts"][_name], f"{_name}-of-release-{_release}")


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("text", TEXTS, ids=TEXTS.values())
def test_all_expectations_hold(text: str, seed: int) -> None:
    nodes = MORE.get(TEXTS[text].partition("-of-release")[0], NODES)
    done, _ = play(Run(parse(text, TEXTS[text]), nodes, seed, "simulated"), quiet=True)
    assert failed(done) == []
