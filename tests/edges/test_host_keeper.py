"""Plans for a host are applied to a real kernel. `keeper_checks.py` has the checks."""

from __future__ import annotations

import sys

import pytest

from scenarios.real.hosts import HOME, World
from tests.edges.keeper_checks import CHECKS
from tests.edges.test_every_table import PATIENT, TOP
from tests.left_out import need


@pytest.mark.parametrize("check", [each.__name__ for each in CHECKS])
def test_the_keeper(world: World, check: str) -> None:
    need("nft")
    script = f"""
import sys; sys.path.insert(0, {str(TOP)!r})
from pathlib import Path
from tests.edges.keeper_checks import {check}
{check}(Path({str(HOME)!r}))
"""
    host = world.host(f"keeper-{[each.__name__ for each in CHECKS].index(check)}")
    done = host.run([sys.executable, "-c", PATIENT + script], timeout=240, check=False)
    assert done.returncode == 0, done.stderr
