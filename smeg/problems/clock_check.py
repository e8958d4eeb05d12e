"""Checks whether this host's wall clock is plausible, and formats clock skew and advice for correcting it."""

from datetime import UTC, datetime, timedelta

from smeg.errors import LocalError
from smeg.problems.daemon import CLOCK_DIFFERS
from smeg.util.notation import duration_in_words

EARLIEST_PLAUSIBLE_TIME = 1_704_067_200
"""The beginning of 2024 as Unix time. smegmesh did not exist yet."""
TOLERATED_SKEW_SECONDS = 60
NTP_ADVICE = "a service such as chrony or systemd-timesyncd keeps it synchronised"


def utc_time(seconds: float) -> datetime:
    """Unlike `datetime.fromtimestamp`, this also works for times after 2038 where `time_t` has 32 bits."""
    return datetime(1970, 1, 1, tzinfo=UTC) + timedelta(seconds=seconds)


def utc_text(seconds: float) -> str:
    return f"{utc_time(seconds):%Y-%m-%d %H:%M} UTC"


def check_clock(wall: int) -> None:
    """Raise `LocalError` (`clock-wrong`) if the clock is certainly behind, for example before NTP has set it."""
    if wall < EARLIEST_PLAUSIBLE_TIME:
        shown = utc_time(max(0, wall)).date()
        message = f"the clock of this host shows {shown}, so other members would reject its signatures"
        hint = f"try again when the clock is right: NTP often sets it a minute after the start, and {NTP_ADVICE}"
        raise LocalError("clock-wrong", message, hint)


def plausible_time(wall: int, earliest: int, latest: int) -> int:
    """`wall` if it is in the range. Otherwise the clock is wrong and says nothing, so this returns `earliest`."""
    return wall if earliest <= wall <= latest else earliest


def skew_text(ahead: int) -> str:
    """Describe a skew of `ahead` seconds, such as `3 days behind`."""
    direction = "ahead" if ahead > 0 else "behind"
    return f"{duration_in_words(abs(ahead))} {direction}"


def clock_correction_hint(ahead: int) -> str:
    """The command that corrects a clock that is `ahead` seconds fast, and how to keep it right."""
    return CLOCK_DIFFERS.hint(correction=f"{-ahead:+d}")
