"""Parses the options that take a duration or a date: when access ends, and since when to undo changes."""

import re
import time
from calendar import monthrange
from datetime import datetime
from typing import Any

import click

from smeg.cli.parameters import Duration
from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.commands.invitations import NewcomerOptions
from smeg.commands.values import NEVER
from smeg.errors import LocalError
from smeg.util.notation import duration_text

_YEAR = 365 * 24 * 3600
_YEARS_AND_MONTHS = re.compile(
    "(?:([0-9]{1,4}) *(?:y|yrs?|years?))? *(?:([0-9]{1,4}) *(?:mos?|months?))?", re.IGNORECASE
)


class _DurationOrDate(Duration):
    def _seconds_until_date(self, text: str, param: click.Parameter | None, ctx: click.Context | None) -> int | None:
        """None if `text` does not begin like a date."""
        if not re.match("[0-9]{4}-", text):
            return None
        try:
            return _seconds_until(datetime.fromisoformat(text))
        except ValueError:
            self.fail(f"{text!r} is not a time such as '2030-01-31 18:00'", param, ctx)


class Ago(_DurationOrDate):
    """A duration, or a local time in the past."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        text = str(value).strip()
        seconds = self._seconds_until_date(text, param, ctx)
        if seconds is None:
            return super().convert(value, param, ctx)
        if seconds >= 0:
            self.fail(f"{text} is in the future", param, ctx)
        if -seconds > self._longest_seconds:
            hint = f"go back at most {duration_text(self._longest_seconds)}"
            raise LocalError("bad-argument", f"{text} is too long ago", hint)
        return -seconds


class Expiry(_DurationOrDate):
    """A duration, calendar months and years, a local time, or `never`, which is converted to `NEVER`."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        text = str(value).strip()
        if text.lower() == "never":
            return NEVER
        if (seconds := self._seconds_until_date(text, param, ctx)) is not None:
            if seconds < 1:
                self.fail(f"{text} is in the past", param, ctx)
            if seconds > self._longest_seconds:
                hint = f"give a time within {self._longest_seconds // _YEAR} years, or `never`"
                raise LocalError("bad-argument", f"{text} is too far away", hint)
            return super().convert(f"{seconds}s", param, ctx)

        match = _YEARS_AND_MONTHS.fullmatch(text)
        if text and match:
            months = 12 * int(match[1] or 0) + int(match[2] or 0)
            most_years = self._longest_seconds // _YEAR
            if not 0 < months <= 12 * most_years:
                self.fail(f"{text!r} is not between one month and {most_years} years", param, ctx)
            end = _months_later(datetime.fromtimestamp(time.time()), months)
            return min(_seconds_until(end), self._longest_seconds)

        if match := re.fullmatch("([0-9]+) *M", text):
            self.fail(f"{text!r} could be minutes or months (write {match[1]}m or {match[1]}mo)", param, ctx)
        if re.search("[0-9] *(y|mo)", text, re.IGNORECASE):
            self.fail(f"{text!r} is not a whole number of years and months, such as 6mo, 1y or 1y6mo", param, ctx)
        return super().convert(value, param, ctx)


def _seconds_until(local: datetime) -> int:
    """The daemon adds this to its time in whole seconds, so rounding would make a date end on the day before."""
    return int(local.timestamp()) - int(time.time())


def _months_later(start: datetime, months: int) -> datetime:
    year, month_index = divmod(12 * start.year + start.month - 1 + months, 12)
    month = month_index + 1
    _, days_in_month = monthrange(year, month)
    return start.replace(year, month, min(start.day, days_in_month))


LASTS = Expiry(ADMIN_CERTIFICATE_LIFETIME)
lasts_option = click.option(
    "--lasts", type=LASTS,
    help="End the access of new members after this time, counted from now, such as 30d, 6mo or 1y, or on a date.",
)  # fmt: skip


def set_lasts(request: NewcomerOptions, lasts: int | None) -> None:
    """Put the value of `--lasts` into a request."""
    if lasts == NEVER:
        request["never_expires"] = True
    elif lasts:
        request["lasts"] = lasts
