"""A table of nftables is restored when another program changes it, and is otherwise left alone."""

import shutil

import pytest

from tests.edges.firewalls.on_host import (
    check_that_a_failed_listing_is_logged,
    check_that_a_table_is_restored,
    check_that_damage_before_the_listing_is_repaired,
    check_that_only_foreign_changes_cause_listings,
)
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world

pytestmark = pytest.mark.skipif(shutil.which("nft") is None, reason="nft is not installed")


@pytest.mark.slow
def test_the_table_is_restored_after_each_kind_of_damage() -> None:
    with make_world() as world:
        call_on(world.host("one"), check_that_a_table_is_restored)


@pytest.mark.slow
def test_loading_one_table_has_no_other_listed_again() -> None:
    with make_world() as world:
        call_on(world.host("one"), check_that_only_foreign_changes_cause_listings)


@pytest.mark.slow
def test_damage_between_loading_and_listing_is_repaired() -> None:
    with make_world() as world:
        call_on(world.host("one"), check_that_damage_before_the_listing_is_repaired)


@pytest.mark.slow
def test_a_failed_listing_is_logged() -> None:
    with make_world() as world:
        call_on(world.host("one"), check_that_a_failed_listing_is_logged)
