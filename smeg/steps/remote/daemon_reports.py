"""Tells the user of `add` what the daemons report, and decides whether a firewall may be to blame for a silence.

The newcomer may run any release, and may say anything. So its findings need no particular field, and only a limited
amount of their text is passed on. `smeg/cli/output.py` escapes control characters when it prints that text.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from smeg.errors import LocalError
from smeg.problems.tunnels import ALONE, NO_PEER, NOT_ALIVE, NOT_REACHED, UDP_BLOCKED, UNREACHABLE

MAX_FINDINGS = 10
"""The most problems of one machine that are shown, and the most notes. A daemon lists the causes first."""
MAX_CHARACTERS = 1000
"""A longer message or hint is cut off."""
_SYMPTOMS = frozenset(kind.code for kind in (NO_PEER, UNREACHABLE, NOT_REACHED, UDP_BLOCKED, ALONE, NOT_ALIVE))


class Finding(Struct, frozen=True):
    """A problem or a note in the answer of `smeg-cli status`."""

    code: str = ""
    message: str = ""
    hint: str = ""

    @property
    def is_symptom(self) -> bool:
        """Whether it only says that packets to other members get no answer."""
        return self.code in _SYMPTOMS


class DaemonReport(Struct, frozen=True):
    """The findings of one daemon."""

    problems: tuple[Finding, ...] = ()
    notes: tuple[Finding, ...] = ()

    def without_symptoms(self) -> DaemonReport:
        problems, notes = ([each for each in found if not each.is_symptom] for found in (self.problems, self.notes))
        return DaemonReport(tuple(problems), tuple(notes))


def describe_findings(found: Sequence[Finding]) -> list[str]:
    """One line for each of the newcomer's findings."""
    lines = [
        "; ".join([*_messages("it reports", [each]), *_hints("on that machine", [each])])
        for each in found[:MAX_FINDINGS]
    ]
    return [*lines, *_rest("it reports", found)]


def unreachable_error(
    seen: str, there: DaemonReport, here: DaemonReport, port_advice: Sequence[str], is_port_closed: bool
) -> LocalError:
    """The error for a newcomer that has joined and does not answer.

    `port_advice` is empty for a newcomer that needs no open ports. The advice is given if a port was seen to be
    closed, or if neither daemon knows a cause.
    """
    own_causes = here.without_symptoms().problems
    knows_cause = bool(own_causes or there.without_symptoms().problems)
    # The hint for a symptom is about the ports of the other members. If the newcomer can be dialled, they need none.
    advised = there.without_symptoms() if port_advice else there
    messages = [
        seen,
        *_messages("it reports", there.problems),
        *_messages("this machine reports", own_causes),
        *_messages("it notes", there.notes),
    ]
    hints = [
        *_hints("on that machine", advised.problems),
        *_hints("on this machine", own_causes),
        *(port_advice if is_port_closed or not knows_cause else ()),
        *_hints("on that machine", advised.notes),
        "then run this command again",
    ]
    if len(hints) == 1:
        hints.insert(0, "run `smeg-cli doctor` on both machines")
    return LocalError("not-reached", "\n".join(messages), "\n".join(hints))


def _messages(speaker: str, found: Sequence[Finding]) -> Iterator[str]:
    yield from (f"{speaker}: {_one_line(each.message or each.code)}" for each in found[:MAX_FINDINGS])
    yield from _rest(speaker, found)


def _rest(speaker: str, found: Sequence[Finding]) -> list[str]:
    omitted = len(found) - MAX_FINDINGS
    return [f"{speaker} {omitted} more, which `smeg-cli status` shows"] if omitted > 0 else []


def _hints(place: str, found: Sequence[Finding]) -> list[str]:
    return [f"{place}: {_one_line(each.hint)}" for each in found[:MAX_FINDINGS] if each.hint]


def _one_line(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= MAX_CHARACTERS else f"{line[:MAX_CHARACTERS]}…"
