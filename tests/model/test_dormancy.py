"""A dormancy lasts 30 days, and a wrong clock does not shorten it."""

import pytest

from smeg.documents.presence_reports import DAY
from smeg.model.storage.dormancy import HOUR, Dormancy
from tests.helpers.builders import WALL


def hours_until_over(since: int, wrong_by: int, wrong_hours: int) -> int:
    dormancy: Dormancy | None = Dormancy(since)
    hours = 0
    while dormancy is not None and hours < 1000:
        hours += 1
        error = wrong_by if hours <= wrong_hours else 0
        dormancy = dormancy.an_hour_later(WALL + hours * HOUR + error)
    return hours


@pytest.mark.parametrize(
    ("since", "wrong_by", "wrong_hours"),
    [
        pytest.param(WALL, 0, 0, id="right"),
        pytest.param(WALL - 29 * DAY, 0, 0, id="behind at the eviction"),
        pytest.param(WALL + 400 * DAY, 0, 0, id="ahead at the eviction"),
        pytest.param(0, -WALL, 48, id="in 1970 for two days"),
        pytest.param(WALL, -400 * DAY, 1000, id="behind ever after"),
    ],
)
def test_it_lasts_30_days(since: int, wrong_by: int, wrong_hours: int) -> None:
    assert hours_until_over(since, wrong_by, wrong_hours) == 30 * 24


def test_the_time_for_which_the_host_is_off_counts() -> None:
    assert Dormancy(WALL, hours=5).an_hour_later(WALL + 30 * DAY) is None
