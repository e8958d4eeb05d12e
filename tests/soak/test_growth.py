"""The judgement of growth, on made-up series of 200 samples with an allowance of 1."""

from math import exp
from random import Random

import pytest

from tests.soak.growth import FEWEST_SAMPLES, keeps_growing

GROWING = {
    "a steady leak": lambda n: 60 + n / 20,
    "a leak in steps": lambda n: 60 + 2 * (n // 40),
    "a leak below a sawtooth": lambda n: 60 + n / 20 + n % 10,
    "a leak after a high start": lambda n: 90 if n < 50 else 60 + n / 20,
}
BOUNDED = {
    "constant": lambda n: 60,
    "warming up": lambda n: 70 - 10 * exp(-n / 30),
    "one jump": lambda n: 60 if n < 120 else 80,
    "a sawtooth": lambda n: 60 + n % 25,
    "peaks that get higher": lambda n: 60 + (n if n % 10 == 0 else 0),
    "within the allowance": lambda n: 60 + n / 200,
    "shrinking": lambda n: 90 - n / 10,
}


@pytest.mark.parametrize("shape", [*GROWING, *BOUNDED])
def test_only_a_series_that_rises_to_its_end_keeps_growing(shape: str) -> None:
    noise = Random(1)
    series = [(GROWING | BOUNDED)[shape](n) + noise.uniform(-0.5, 0.5) for n in range(200)]
    assert keeps_growing(series, 1) == (shape in GROWING)


def test_a_short_series_is_not_judged() -> None:
    assert keeps_growing(range(FEWEST_SAMPLES), 1)
    assert not keeps_growing(range(FEWEST_SAMPLES - 1), 1)
    assert not keeps_growing([], 1)
