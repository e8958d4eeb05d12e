"""The largest count that one choice gets by chance alone, compared with all possible outcomes."""

from collections import Counter
from itertools import product

from hypothesis import given
from hypothesis import strategies as st

from scenarios.runner.checks import FALSE_ALARM_RATE, MAX_PAIRS, max_bin_load


@given(st.integers(1, 7), st.integers(2, 4), st.floats(0.0005, 0.5))
def test_more_than_that_happens_no_more_often_than_the_given_probability(
    draws: int, choices: int, seldom: float
) -> None:
    most = max_bin_load(draws, choices, seldom)
    busiest = [max(Counter(drawn).values()) for drawn in product(range(choices), repeat=draws)]
    assert sum(count > most for count in busiest) <= seldom * len(busiest) * (1 + 1e-9)


@given(st.integers(1, MAX_PAIRS), st.integers(1, 12))
def test_it_lies_between_the_mean_and_all(draws: int, choices: int) -> None:
    assert draws / choices <= max_bin_load(draws, choices) <= draws


def test_of_four_all_may_fall_to_one_of_three_and_of_many_not_much_more_than_the_mean() -> None:
    assert max_bin_load(4, 3) == 4
    assert max_bin_load(27, 3) < 27 * 2.2 / 3
    assert 100 < max_bin_load(300, 3) < 140
    assert max_bin_load(0, 3) == 0
    assert FALSE_ALARM_RATE <= 1e-3
