"""Judges the provider's answers of one round together, because one answer alone does not tell a leaver from a fault.

| The answer to a refresh | Verdict |
|---|---|
| tokens | confirmed |
| `invalid_grant` | refused |
| another error of the token endpoint | a strike if somebody else has passed; `STRIKES` of them are a refusal |
| an error about the client, a rate limit, no answer | unknown |

If most accepted people are rejected together, their leases are frozen instead:

| When | At least | Why | Verdict |
|---|---|---|---|
| first answer after a start or an outage | 2 | Unused refresh tokens die, and restored ones were rotated. | frozen |
| any other round | 3 | A failed user directory rejects everybody, but so does a mass dismissal. | doubted |

The leases of doubted people are frozen too, but end within a day.
Once half of the frozen people have passed with their old tokens, those who are still rejected are refused.
"""

from collections.abc import Sequence
from enum import Enum, auto
from typing import NamedTuple

from smeg.errors import Problem
from smeg.sso.people import Person
from smeg.sso.provider import GRANT_REFUSED, REFRESH_CRASHED, REFRESH_REJECTED

REJECTIONS = GRANT_REFUSED, REFRESH_REJECTED, REFRESH_CRASHED
_MIN_AFTER_OUTAGE = 2
_MIN_IN_ANY_ROUND = 3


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
    DOUBTED = auto()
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
    """Turns each round of token refreshes into verdicts. It remembers the previous round, to recognise an outage of
    the provider. Times are in seconds since 1970."""

    def __init__(self, now: float) -> None:
        self._last_round = now
        self._answered: set[str] = set()
        """The people about whom the provider gave a usable answer."""
        self._frozen = 0
        """How many people the previous round froze. A fault can begin or end within a round, so both count."""
        self._has_doubted = False
        """Whether the previous round doubted people. Those who follow them have no outage as an excuse either."""
        self._has_waited = False
        """Whether the previous round put off its verdict on some rejections."""

    def begin(self, now: float, interval: int) -> None:
        """A missed round, as after a suspend or with a broken policy, is an outage too."""
        if now > self._last_round + 2 * max(interval, 60):
            self._answered = set()
            self._has_doubted = False
            self._last_round = now - interval

    def judge(self, answers: Sequence[Answer], now: float) -> dict[str, Verdict]:
        has_anybody_passed = any(each.is_confirmed for each in answers)
        verdicts = {each.person.id: verdict_of(each, has_anybody_passed) for each in answers}
        rejections = REJECTIONS if has_anybody_passed else (GRANT_REFUSED, REFRESH_REJECTED)
        if any(each.is_confirmed and each.person.is_frozen for each in answers):
            self._frozen = 0  # That fault is over, and does not excuse a new rejection.
            self._has_doubted = False

        accepted = [each for each in answers if _was_accepted(each.person)]
        rejected = [each for each in accepted if each.code in rejections]
        # A token from a recent sign-in says nothing about the older ones.
        older = [each for each in accepted if each.person.signed_in < self._last_round]
        failed_after_outage = [each for each in older if each.error and each.person.id not in self._answered]
        rejected_after_outage = [each for each in failed_after_outage if each.code in rejections]
        follows_outage = self._are_most(rejected_after_outage, older, _MIN_AFTER_OUTAGE)

        frozen = []
        waiting = []
        if self._are_most(rejected, accepted, _MIN_IN_ANY_ROUND):
            frozen = rejected
        elif follows_outage:
            frozen = rejected_after_outage
        elif not self._has_waited and self._are_most(failed_after_outage, older, _MIN_AFTER_OUTAGE):
            # The outage has ended within this round, so the next one decides.
            waiting = rejected_after_outage
        excused = rejected_after_outage if follows_outage and not self._has_doubted else []
        verdicts |= {each.person.id: Verdict.DOUBTED for each in frozen}
        verdicts |= {each.person.id: Verdict.FROZEN for each in excused}
        verdicts |= {each.person.id: Verdict.UNKNOWN for each in waiting}
        verdicts |= {each.person.id: Verdict.REFUSED for each in _left_while_frozen(answers)}

        self._frozen = len(frozen)
        self._has_doubted = bool(frozen) and not excused
        self._has_waited = bool(waiting)
        self._last_round = now
        self._answered = {id_ for id_, verdict in verdicts.items() if verdict is not Verdict.UNKNOWN}
        return verdicts

    def _are_most(self, some: Sequence[Answer], everybody: Sequence[Answer], minimum: int) -> bool:
        """Whether `some` are a majority of at least `minimum`. Those frozen in the previous round count too."""
        count = len(some) + self._frozen
        total = len(everybody) + self._frozen
        return count >= minimum and 2 * count > total


def _left_while_frozen(answers: Sequence[Answer]) -> list[Answer]:
    """The frozen people who are still rejected, once at least half of the frozen have passed."""
    still_frozen = [each for each in answers if each.person.is_frozen and each.error]
    frozen_at = max((each.person.rejected_since or 0 for each in still_frozen), default=0)
    # Only those who passed in an earlier round count, because this round's rejections may precede the recovery.
    thawed = [each for each in answers if (each.person.thawed or 0) > frozen_at]
    # They have to pass now too, because the fault may be back.
    recovered = [each for each in thawed if each.is_confirmed]
    if len(recovered) < len(still_frozen):
        return []
    return [each for each in still_frozen if each.code in REJECTIONS]


def _was_accepted(person: Person) -> bool:
    return person.refresh_token is not None and person.has_session and not (person.is_shortened or person.is_frozen)
