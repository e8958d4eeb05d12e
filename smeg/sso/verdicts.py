"""Judges the provider's answers of one round together, because one answer alone does not tell a leaver from a fault.

| The answer to a refresh | Verdict |
|---|---|
| tokens | confirmed |
| `invalid_grant` | refused |
| another error of the token endpoint | a strike if somebody else has passed; `STRIKES` of them are a refusal |
| an error about the client, a rate limit, no answer | unknown |

Unused refresh tokens die, and restored ones have been rotated. So if most accepted people, and at least two, are
rejected at their first answer after a start or an outage, their leases are frozen instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto
from typing import NamedTuple

from smeg.errors import Problem
from smeg.sso.people import Person
from smeg.sso.provider import GRANT_REFUSED, REFRESH_CRASHED, REFRESH_REJECTED

REJECTIONS = GRANT_REFUSED, REFRESH_REJECTED, REFRESH_CRASHED


class Answer(NamedTuple):
    person: Person
    error: Problem | None = None

    @property
    def is_confirmed(self) -> bool:
        return self.error is None and self.person.refresh_token is not None

    @property
    def code(self) -> str:
        return self.error.code if self.error else ""


class Verdict(Enum):
    CONFIRMED = auto()
    REFUSED = auto()
    STRIKE = auto()
    FROZEN = auto()
    UNKNOWN = auto()


def verdict_of(answer: Answer, has_anybody_passed: bool) -> Verdict:
    """The verdict if there was no outage."""
    if answer.is_confirmed:
        return Verdict.CONFIRMED
    if answer.person.is_frozen:
        return Verdict.FROZEN
    if answer.code == GRANT_REFUSED:
        return Verdict.REFUSED
    is_strike = has_anybody_passed and answer.code in (REFRESH_REJECTED, REFRESH_CRASHED)
    return Verdict.STRIKE if is_strike else Verdict.UNKNOWN


class Judge:
    """Remembers the previous round. Times are in seconds since 1970."""

    def __init__(self, now: float) -> None:
        self._last_round = now
        self._answered: set[str] = set()
        """The people about whom the provider gave a usable answer."""
        self._frozen = 0
        self._has_waited = False

    def begin(self, now: float, interval: int) -> None:
        """A missed round, as after a suspend or with a broken policy, is an outage too."""
        if now > self._last_round + 2 * max(interval, 60):
            self._answered, self._last_round = set(), now - interval

    def judge(self, answers: Sequence[Answer], now: float) -> dict[str, Verdict]:
        has_anybody_passed = any(each.is_confirmed for each in answers)
        verdicts = {each.person.id: verdict_of(each, has_anybody_passed) for each in answers}
        # A token from a recent sign-in says nothing about the older ones.
        accepted = [each for each in answers if _was_accepted(each.person) and each.person.signed_in < self._last_round]
        rejections = REJECTIONS if has_anybody_passed else (GRANT_REFUSED, REFRESH_REJECTED)
        failed = [each for each in accepted if each.error and each.person.id not in self._answered]
        rejected = [each.person.id for each in failed if each.code in rejections]

        def is_most(count: int) -> bool:
            return count + self._frozen >= 2 and 2 * count + self._frozen > len(accepted)

        # An outage can end in the middle of a round. Then that round and the next one count together.
        must_freeze = is_most(len(rejected))
        self._has_waited = bool(rejected) and not (must_freeze or self._has_waited) and is_most(len(failed))
        if must_freeze or self._has_waited:
            verdicts |= dict.fromkeys(rejected, Verdict.FROZEN if must_freeze else Verdict.UNKNOWN)
        self._frozen, self._last_round = len(rejected) if must_freeze else 0, now
        self._answered = {id_ for id_, verdict in verdicts.items() if verdict is not Verdict.UNKNOWN}
        return verdicts


def _was_accepted(person: Person) -> bool:
    return person.refresh_token is not None and person.has_session and not (person.is_shortened or person.is_frozen)
