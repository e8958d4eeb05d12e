"""The mesh heals after each fault, lets nothing forbidden pass, and does not grow. See `docs/internals/testing.md`."""

import os

import pytest

from tests.helpers.left_out import need
from tests.helpers.nodes import PATIENCE, make_world
from tests.helpers.seeds import SEED
from tests.soak.soak import Soak

MINUTES = float(os.environ.get("SMEG_SOAK_MINUTES") or 0)
PAUSE = float(os.environ.get("SMEG_SOAK_PAUSE") or 0)
FEWEST_FAULTS = 4


@pytest.mark.long
@pytest.mark.timeout(60 * MINUTES + FEWEST_FAULTS * (PAUSE + 300 * PATIENCE))
def test_the_mesh_heals_after_each_fault_and_nothing_keeps_growing() -> None:
    need("bridge", "getent")
    print(f"to repeat this run: make soak SEED={SEED} MINUTES={MINUTES:g} PAUSE={PAUSE:g}")
    with make_world() as world:
        soak = Soak(world, SEED)
        while soak.count < FEWEST_FAULTS or soak.story.seconds < 60 * MINUTES:
            soak.go_through_a_fault(PAUSE)
        soak.samples.check_growth()
