"""The kernel reports at once that somebody has changed a setting of the host that meshes need, and reports nothing
else."""

import pytest

from tests.edges.netlink.watch_checks import check_address_watch, check_host_watch
from tests.helpers.child_calls import call_on
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world

pytestmark = pytest.mark.slow


def test_changes_by_other_programs_are_reported() -> None:
    need("nft")
    with make_world() as world:
        call_on(world.host("a"), check_host_watch)


def test_an_address_that_comes_and_one_that_goes_are_reported() -> None:
    with make_world() as world:
        call_on(world.host("a"), check_address_watch)
