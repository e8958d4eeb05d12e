"""A simulated mesh recovers from the basic kinds of failure. The first belongs to `make test` despite its cost."""

import pytest

from scenarios.runner.run_record import Run
from scenarios.script.files import LIBRARY
from scenarios.script.reading import read
from scenarios.searching.attempt import attempt

NODES = 8
SEED = 1
FAILURES = (
    "leader-dies", "a-third-dies", "peer-of-a-client-dies", "bridge-dies-with-a-second", "minority-partition",
    "power-cut-of-all",
)  # fmt: skip


@pytest.mark.slow_variations
@pytest.mark.parametrize("name", FAILURES)
def test_the_mesh_recovers(name: str) -> None:
    script, _ = read(LIBRARY / f"{name}.yaml")
    assert attempt(Run(script, NODES, SEED, "simulated")).failures == {}
