"""No problem while all works, and the right cause when it does not. See `docs/internals/testing.md`."""

import os
import sys
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import islice
from pathlib import Path

import pytest

from scenarios.real.hosts import World
from tests.helpers.left_out import need
from tests.helpers.nodes import BUSY, PATIENCE, make_world
from tests.helpers.seeds import SEED
from tests.household.events import Event, endless
from tests.household.household import Household
from tests.household.week import Week

EVENTS = int(os.environ.get("SMEG_WEEK_EVENTS") or 10)
CHECKOUT = os.environ.get("SMEG_WEEK_CHECKOUT")
PROGRAMS = Path(CHECKOUT).absolute() / ".venv/bin" if CHECKOUT else Path(sys.executable).parent


@pytest.fixture
def world() -> Iterator[World]:
    need("bridge", "dnsmasq")
    with make_world() as made:
        yield made


def run_events(household: Household, events: Iterable[Event], patience: float) -> None:
    week = Week(household, SEED, patience)
    try:
        for event in events:
            week.go_through(event)
    finally:
        print(f"server: {household.situation.places['server']}; WireGuard: {household.backend}; {week.score()}")
    if wrong := week.wrong_verdicts():
        pytest.fail("\n".join([*wrong, week.score()]), pytrace=False)


@pytest.mark.long
@pytest.mark.timeout(900 * PATIENCE)
def test_on_a_day_with_a_sleeping_laptop_a_hotel_and_a_power_cut_no_machine_says_a_false_word(world: World) -> None:
    """Other tests run meanwhile, so the time limits are longer."""
    household = Household(world, "home", PROGRAMS)

    def evening() -> None:
        household.fall_asleep("ada")
        household.move("bo", "hotel")

    def morning() -> None:
        household.wake("ada", "office")
        household.move("bo", "home")

    events = [
        Event("ada falls asleep, and bo moves into the hotel", evening),
        Event("ada wakes up in the office, and bo comes home", morning),
        Event("nas loses power", partial(household.lose_power, "nas")),
    ]
    run_events(household, events, BUSY * PATIENCE)


@pytest.mark.long
@pytest.mark.timeout((300 + 200 * EVENTS) * PATIENCE)
@pytest.mark.parametrize("server", ["cloud", "home"])
def test_in_a_week_of_everyday_events_no_machine_says_a_false_word(world: World, server: str) -> None:
    print(f"to repeat this run: make week SERVER={server} SEED={SEED} EVENTS={EVENTS}")
    household = Household(world, server, PROGRAMS)
    run_events(household, islice(endless(household, SEED), EVENTS), PATIENCE)
