"""Tells figures that keep growing from those that warm up, jump once, or go up and down."""

from collections.abc import Sequence
from statistics import median

FEWEST_SAMPLES = 40
"""With fewer samples, a quarter is too short to tell growth from chance."""


def quarters(series: Sequence[float]) -> list[float]:
    """The median of each quarter of the series."""
    return [median(series[len(series) * part // 4 : len(series) * (part + 1) // 4]) for part in range(4)]


def keeps_growing(series: Sequence[float], allowance: float) -> bool:
    """Whether the third and the fourth quarter each lie more than `allowance` above the quarter before.

    The first quarter does not count, because a daemon fills its caches and loads modules then."""
    if len(series) < FEWEST_SAMPLES:
        return False
    _, second, third, fourth = quarters(series)
    return third - second > allowance and fourth - third > allowance
