"""Which of a service's healthy providers a user takes, and when it moves."""

from collections import Counter

import pytest

from smeg.model.settings.service_addresses import Selection
from smeg.util.replacing import replace
from tests.routing_table.service_world import REFUSED, World

either_order = pytest.mark.parametrize("order", [("web", "spare"), ("spare", "web")])


def with_selection(selection, order=("web", "spare")):
    """Returns the world, and its providers in this order."""
    world = World(selection=selection)
    first, second = (getattr(world, label) for label in order)
    world.services = [replace(world.wiki, providers=(first.key, second.key))]
    world.wait()
    return world, first, second


@pytest.mark.slow_variations
@either_order
def test_users_of_a_new_service_take_the_first_provider_even_if_it_reports_last(order):
    world, first, second = with_selection(Selection.ORDERED, order)
    world.serve(second)
    assert world.provider_for(world.user) == second.label
    world.serve(first)
    assert world.provider_for(world.user) == first.label
    assert world.provider_for(second) is None, "it uses itself"


@pytest.mark.slow_variations
@either_order
@pytest.mark.parametrize("has_served", [False, True])
def test_users_keep_their_provider_when_the_first_recovers_and_new_ones_take_the_first(order, has_served):
    world, first, second = with_selection(Selection.ORDERED, order)
    if has_served:
        world.serve(first)
    world.serve(second)
    world.report_checks(first, REFUSED)
    world.serve(first)
    newcomer = world.add("newcomer", "a")
    world.wait()
    world.wait()
    assert (world.provider_for(world.user), world.provider_for(newcomer)) == (second.label, first.label)


@pytest.mark.slow_variations
@either_order
def test_with_failback_all_return_to_the_first_provider_and_the_other_still_offers_the_address(order):
    world, first, second = with_selection(Selection.FAILBACK, order)
    world.serve(first)
    world.serve(second)
    world.report_checks(first, REFUSED)
    assert [world.provider_for(each) for each in (world.user, first, second)] == [second.label, second.label, None]
    world.serve(first)
    assert [world.provider_for(each) for each in (world.user, first, second)] == [first.label, None, first.label]
    assert world.translated(second) == tuple(world.services)


@either_order
def test_the_order_of_a_service_from_1_9_has_no_effect(order):
    world, first, second = with_selection(Selection.ANY, order)
    world.serve(second)
    world.serve(first)
    assert world.provider_for(world.user) == second.label


def test_balanced_users_spread_and_return_to_their_provider_after_its_failure():
    world, first, second = with_selection(Selection.BALANCE)
    users = [world.add(f"user{number}", "a") for number in range(12)]
    world.serve(first)
    world.serve(second)
    before = [world.provider_for(user) for user in users]
    assert Counter(before).keys() == {first.label, second.label}

    world.report_checks(first, REFUSED)
    assert {world.provider_for(user) for user in users} == {second.label}
    world.serve(first)
    assert [world.provider_for(user) for user in users] == before
