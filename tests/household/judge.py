"""Compares what the machines say with the truth, look after look. It reads no clock, and asks no machine."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import NamedTuple

from tests.household.claims import Cause, Finding, cause, is_named, is_true, is_true_after_outage, is_true_of_doctor
from tests.household.situation import MEMBERS, Situation

LIMIT = 30.0
"""Seconds within which a machine has to name a cause, and requests have to work again if they can."""
GRACE = 5.0
"""Seconds for which a finding may outlast its cause."""


class Look(NamedTuple):
    time: float
    works: Mapping[tuple[str, str], bool]
    """Whether the request of one machine to another was answered."""
    said: Mapping[str, Sequence[Finding]]
    """The `status` of each daemon that runs."""
    uptimes: Mapping[str, float]


class Wrong(NamedTuple):
    """A wrong verdict."""

    kind: str
    machine: str
    subject: str
    """Verdicts that differ only in `evidence` are the same verdict."""
    evidence: str

    def __str__(self) -> str:
        return f"{self.kind} on {self.machine}: {self.evidence}"


class Judge:
    def __init__(self, situation: Situation, patience: float = 1.0) -> None:
        """`patience` is a factor for both time limits."""
        self._situation = situation
        self._limit, self._grace = LIMIT * patience, GRACE * patience
        self._moves = situation.moves.copy()
        self._last = Look(-inf, {}, {}, {})
        self._happened_at = inf
        self._working_since: dict[tuple[str, str], float] = {}
        self._broken_since: dict[tuple[str, str], float] = {}
        """The requests that fail although the networks allow them."""
        self._due_since: dict[tuple[str, Cause], float] = {}
        self._named_since: dict[tuple[str, Cause], float] = {}
        """The causes that are due, and that `status` names."""
        self._shown: defaultdict[str, set[str]] = defaultdict(set)
        """The messages that `status` has shown on each machine."""

    def see_requests(self, time: float, works: Mapping[tuple[str, str], bool]) -> None:
        """While an event is brought about, the situation is in doubt, so only the requests are noted."""
        self._working_since = {pair: self._working_since.get(pair, time) for pair in works if works[pair]}

    def event_happened(self, time: float) -> None:
        """The time limits for what the next look finds begin at this time."""
        self._happened_at = time

    def see(self, look: Look) -> list[Wrong]:
        were_alone = [
            machine for machine, said in self._last.said.items() if any(each.code == "alone" for each in said)
        ]
        self._last = look
        began, self._happened_at = min(look.time, self._happened_at), inf
        # The time limit for a cause starts again when a machine moves, and when its daemon starts. It also starts
        # again when a machine that is online stops being alone, because other members may have returned, too.
        moved, self._moves = self._situation.moves - self._moves, self._situation.moves.copy()
        moved.update(filter(self._situation.is_connected, were_alone))
        self._due_since = {
            (machine, due): max(since, look.time - look.uptimes[machine])
            for (machine, due), since in self._due_since.items()
            if machine in look.uptimes and machine not in moved
        }
        self.see_requests(look.time, look.works)
        failed = look.works.keys() - self._working_since.keys()
        broken = [pair for pair in failed if all(map(self._situation.is_connected, pair))]
        causes = [(machine, cause(machine, self._missed(machine, inf), self._situation)) for machine in look.said]
        self._broken_since = {pair: self._broken_since.get(pair, began) for pair in sorted(broken)}
        self._due_since = {due: self._due_since.get(due, began) for due in causes if due[1] is not None}
        named = [(machine, due) for machine, due in self._due_since if is_named(due, look.said[machine])]
        self._named_since = {due: self._named_since.get(due, look.time) for due in named}
        for machine, findings in look.said.items():
            self._shown[machine] |= {_without_numbers(finding.message) for finding in findings}
        return [*self._false_words(), *(wrong for since, wrong in self._lacks() if self._is_over(since))]

    @property
    def is_waiting(self) -> bool:
        """Whether a cause or an answer is missing, and its time has not run out."""
        return any(not self._is_over(since) for since, _ in self._lacks())

    def see_doctor(self, machine: str, findings: Sequence[Finding], began: float) -> Iterator[Wrong]:
        """Judge a `doctor` that has run from `began` until the last look. It has to name each cause that `status` has
        named all that time. A finding of `status` that it repeats is not judged again."""
        missed = self._missed(machine, began - self._grace)
        for finding in findings:
            is_repeated = finding.code == "daemon" and _without_numbers(finding.message) in self._shown[machine]
            if not is_repeated and not is_true_of_doctor(finding, machine, missed, self._situation):
                yield Wrong("false word of doctor", machine, finding.code, str(finding))
        for (other, due), since in self._named_since.items():
            if other == machine and since <= began and not is_named(due, findings):
                yield Wrong("no cause in doctor", machine, str(due), _lacking(due, findings))

    def _is_over(self, since: float) -> bool:
        return self._last.time - since >= self._limit

    def _missed(self, machine: str, since: float) -> set[str]:
        """The members that have not answered all of a machine's requests since that time, or not its last request."""
        return {
            member
            for member in MEMBERS
            if member != machine
            and (not self._last.works[machine, member] or self._working_since.get((machine, member), -inf) > since)
        }

    def _returned(self, machine: str) -> set[str]:
        """The members that have started within the time limit, or that the machine has missed in that time."""
        started = {member for member, seconds in self._last.uptimes.items() if seconds < self._limit}
        return started | self._missed(machine, self._last.time - self._limit)

    def _false_words(self) -> Iterator[Wrong]:
        just_started = {member for member, seconds in self._last.uptimes.items() if seconds < self._grace}
        for machine, findings in self._last.said.items():
            missed = self._missed(machine, self._last.time - self._grace) | just_started - {machine}
            returned = self._returned(machine)
            for finding in findings:
                if is_true_after_outage(finding, returned):
                    continue
                if not is_true(finding, machine, missed, just_started, self._situation):
                    truth = f"no answer from {', '.join(sorted(missed))}" if missed else "all members answer"
                    yield Wrong("false word", machine, finding.code, f"{finding}; the truth: {truth}")

    def _lacks(self) -> Iterator[tuple[float, Wrong]]:
        """What is missing and since when, with the verdict for the case that it stays missing."""
        for (machine, due), since in self._due_since.items():
            if (machine, due) not in self._named_since:
                yield since, Wrong("no cause", machine, str(due), _lacking(due, self._last.said[machine]))
        for (machine, target), since in self._broken_since.items():
            said = _listed(self._last.said.get(machine, ()))
            yield since, Wrong("no healing", machine, target, f"{target} could answer, but does not; said: {said}")


def _lacking(due: Cause, findings: Sequence[Finding]) -> str:
    return f"expected: {due}; said: {_listed(findings)}"


def _listed(findings: Sequence[Finding]) -> str:
    return " | ".join(map(str, findings)) or "nothing"


def _without_numbers(message: str) -> str:
    """A message may count seconds."""
    return re.sub(r"\d+", "", message)
