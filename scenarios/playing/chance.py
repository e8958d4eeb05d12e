"""Computes how unevenly chance alone may distribute something. With few draws, only an extreme result means
anything."""

from __future__ import annotations

from math import exp, lgamma, log

SELDOM = 1e-4
"""The probability with which chance may exceed `most_by_chance`."""


def most_by_chance(draws: int, choices: int, seldom: float = SELDOM) -> int:
    """The most of `draws` independent draws that chance may give to the busiest of `choices` equally likely choices.
    More than that has a probability of less than `seldom`."""
    if choices < 2:
        return draws
    beyond = 0.0
    for count in range(draws, -1, -1):
        # This is the sum over all choices. The probability that any of them gets so many is never higher.
        beyond += choices * _chance(draws, count, 1 / choices)
        if beyond >= seldom:
            return count
    return draws


def _chance(draws: int, count: int, share: float) -> float:
    """The probability that one choice gets exactly `count` draws."""
    log_combinations = lgamma(draws + 1) - lgamma(count + 1) - lgamma(draws - count + 1)
    return exp(log_combinations + count * log(share) + (draws - count) * log(1 - share))
