"""Plans for a host are applied to a real kernel. The checks are in the files that this one imports."""

import sys

import pytest

from scenarios.real.hosts import HOME, World
from tests.edges.drop_checks import DROP_CHECKS
from tests.edges.keeper_checks import (
    CHECKS,
    the_rules_of_devices_outlast_the_kill_switch_but_not_their_routes,
    whatever_another_program_removes_comes_back,
)
from tests.edges.nft_runs import PATIENT, TOP
from tests.edges.routing_checks import ROUTING_CHECKS
from tests.helpers.left_out import need

ALL_CHECKS = (*CHECKS, *ROUTING_CHECKS, *DROP_CHECKS)
QUICK = (
    whatever_another_program_removes_comes_back,
    the_rules_of_devices_outlast_the_kill_switch_but_not_their_routes,
    ROUTING_CHECKS[0],
)


@pytest.mark.parametrize(
    "check",
    [pytest.param(each, id=each.__name__, marks=() if each in QUICK else pytest.mark.slow) for each in ALL_CHECKS],
)
@pytest.mark.slow
def test_the_keeper(world: World, check) -> None:
    need("nft")
    script = f"""
import sys; sys.path.insert(0, {str(TOP)!r})
from pathlib import Path
from {check.__module__} import {check.__name__}
{check.__name__}(Path({str(HOME)!r}))
"""
    host = world.host(f"keeper-{ALL_CHECKS.index(check)}")
    done = host.run([sys.executable, "-c", PATIENT + script], timeout=240, check=False)
    assert done.returncode == 0, done.stderr
