"""`--lasts` counts months and years by the calendar, and a date means its first second."""

import time
from datetime import datetime

import click
import pytest

from smeg.cli.expiry_parameters import LASTS


@pytest.mark.parametrize(
    ("text", "end"),
    [
        ("1mo", "2028-02-29 12:00"), ("11 months", "2028-12-31 12:00"), ("1y", "2029-01-31 12:00"),
        ("1 Year 1 month", "2029-02-28 12:00"), ("6m", "2028-01-31 12:06"), ("2028-03-01", "2028-03-01 00:00"),
    ],
)  # fmt: skip
def test_the_access_ends_at_the_exact_time(text, end, monkeypatch):
    now = datetime(2028, 1, 31, 12).timestamp() + 0.9
    monkeypatch.setattr(time, "time", lambda: now)
    assert datetime.fromtimestamp(int(now) + LASTS.convert(text, None, None)) == datetime.fromisoformat(end)


@pytest.mark.parametrize("text", ["0mo", "11y", "1.5y", "1mo2d", "99999y"])
def test_other_months_and_years_are_refused(text):
    with pytest.raises(click.BadParameter, match="month"):
        LASTS.convert(text, None, None)
