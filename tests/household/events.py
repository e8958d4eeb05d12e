"""Draws everyday events. A seed repeats them, because they depend only on the situation and never on the daemons."""

from collections.abc import Callable, Iterator
from functools import partial
from random import Random
from typing import NamedTuple

from tests.household.household import Household
from tests.household.situation import LAPTOPS, NEEDED

BRIEF = 6.0
_LENGTHS = (*[BRIEF] * 16, 15.0, 15.0, 35.0, 70.0)
"""Some false words come late: for example, a client takes over the work of the peers after a minute without them."""
_DAILY_PLACES = ("home", "home", "office", "cafe")


class Event(NamedTuple):
    text: str
    happen: Callable[[], None]
    seconds: float = BRIEF
    """How long the household is still watched once all is as it should be."""


def endless(household: Household, seed: int) -> Iterator[Event]:
    random = Random(seed)
    while True:
        choices = [
            *(choice for laptop in LAPTOPS for choice in _of_laptop(household, laptop, random)),
            *_of_phone(household, random),
            *(list(_repairs(household)) or _troubles(household)),
        ]
        ((_, text, happen),) = random.choices(choices, [weight for weight, _, _ in choices])
        yield Event(text, happen, random.choice(_LENGTHS))


Choice = tuple[float, str, Callable[[], None]]
"""The weight of an event, its text, and what it does."""


def _of_laptop(household: Household, laptop: str, random: Random) -> Iterator[Choice]:
    here = household.situation.places[laptop]
    there = random.choice([place for place in _DAILY_PLACES if place != here])
    if laptop in household.situation.absent:
        yield 6, f"{laptop} wakes up in the same place ({here})", partial(household.wake, laptop, here)
        yield 8, f"{laptop} wakes up in another place ({there})", partial(household.wake, laptop, there)
        yield 1, f"{laptop} wakes up in the hotel", partial(household.wake, laptop, "hotel")
        return
    yield 4, f"{laptop} falls asleep", partial(household.fall_asleep, laptop)
    yield 12 if here == "hotel" else 4, f"{laptop} moves: {here} to {there}", partial(household.move, laptop, there)
    yield 1, f"{laptop} gets a new address ({here})", partial(household.move, laptop, here)
    yield 1, f"{laptop} reboots", partial(_reboot, household, laptop)
    if here != "hotel":
        yield 1.5, f"{laptop} moves: {here} to hotel", partial(household.move, laptop, "hotel")


def _of_phone(household: Household, random: Random) -> Iterator[Choice]:
    situation = household.situation
    here = situation.places["phone"]
    there = random.choice([place for place in ("home", "mobile", "cafe") if place != here])
    if not situation.is_line_down:
        yield 2, f"the phone moves: {here} to {there}", partial(household.move, "phone", there)


def _troubles(household: Household) -> Iterator[Choice]:
    """The server, `nas` and the line have one trouble at a time."""
    yield 4, "the home gets a new public address", household.renumber_home
    yield 1.5, "the line of the home fails", household.lose_line
    yield 1, "nas gets a new address", partial(household.move, "nas", "home")
    yield 1, "the daemon of server is stopped", partial(household.stop_daemon, "server")
    for machine in NEEDED:
        yield 1, f"the daemon of {machine} is restarted", partial(household.restart_daemon, machine)
        yield 1, f"{machine} reboots", partial(_reboot, household, machine)
        yield 1, f"{machine} loses power", partial(household.lose_power, machine)


def _repairs(household: Household) -> Iterator[Choice]:
    if household.situation.is_line_down:
        yield 25, "the line of the home is back", household.regain_line
        yield 25, "the line of the home is back, with a new address", partial(_redial, household)
    for machine in NEEDED:
        if machine in household.situation.absent:
            yield 50, f"{machine} starts again", partial(household.start, machine)


def _reboot(household: Household, machine: str) -> None:
    household.lose_power(machine)
    household.start(machine)


def _redial(household: Household) -> None:
    household.regain_line()
    household.renumber_home()
