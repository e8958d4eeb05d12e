"""The held copies of the tables stay as long as they are needed, and no longer. `holder_checks.py` has the checks."""

from collections.abc import Callable

import pytest

from scenarios.real.hosts import World
from tests.edges.holder_checks import CHECKS
from tests.helpers.child_calls import call_on
from tests.helpers.left_out import need


@pytest.mark.slow
@pytest.mark.parametrize("check", CHECKS, ids=lambda check: check.__name__)
def test_the_holder(world: World, check: Callable[[], None]) -> None:
    need("nft")
    call_on(world.host(f"holder-{CHECKS.index(check)}"), check)
