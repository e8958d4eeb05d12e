"""`make bench` prints the figures of a part as a table."""

from __future__ import annotations

import re

import pytest
from click.testing import CliRunner

from tests.measuring.bench import main


@pytest.mark.slow
@pytest.mark.parametrize("part", ["deaths-among-peers", "deaths-among-clients"])
def test_deaths_are_known_in_time_although_work_takes_time(part: str) -> None:
    shown = CliRunner().invoke(main, ["--part", part, "--size", "24"], catch_exceptions=False)
    assert "| always: no-live-node-pruned | it held |" in shown.stdout
    assert len(re.findall(r"known-by-all.* \| after [0-9.]+ s \|", shown.stdout)) == 5


def test_a_simulated_mesh_is_measured() -> None:
    shown = CliRunner().invoke(main, ["--part", "idle", "--size", "6"], catch_exceptions=False)
    assert shown.exit_code == 0
    assert "| idle, 6 | |\n|---|---|\n| always: no-live-node-pruned | it held |\n" in shown.stdout
    assert "| sent by a host, on average | " in shown.stdout
