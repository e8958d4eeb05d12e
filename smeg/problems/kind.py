"""The declaration of a problem's code."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum

from smeg.errors import LocalError, Problem

USUAL = "usual"
"""The name of the remedy that is given unless the finder of a problem names another."""


class Severity(StrEnum):
    PROBLEM = "problem"
    """The node is not healthy."""
    NOTE = "note"
    """The node stays healthy."""
    EXPLANATION = "explanation"
    """Harmless by itself. It is shown only in place of a problem or a note that it explains."""


class ProblemKind:
    """`meaning` is for the manual. `usual` and `remedies` are hints, with facts in braces. While a problem of this kind
    lasts, `status` leaves out the kinds that it `explains`."""

    def __init__(
        self,
        code: str,
        severity: Severity,
        meaning: str,
        usual: str,
        explains: Iterable[ProblemKind] = (),
        **remedies: str,
    ) -> None:
        self.code = code
        self.severity = severity
        self.meaning = meaning
        self.remedies = {USUAL: usual, **remedies}
        self.explains = frozenset(kind.code for kind in explains)

    def hint(self, remedy: str = USUAL, /, **facts: object) -> str:
        return encodable(self.remedies[remedy].format(**facts))

    def problem(self, message: str, remedy: str = USUAL, /, **facts: object) -> Problem:
        """`message` says what was seen."""
        return Problem(self.code, encodable(message), self.hint(remedy, **facts))

    def error(self, message: str, remedy: str = USUAL, /, **facts: object) -> LocalError:
        return LocalError(self.code, encodable(message), self.hint(remedy, **facts))

    def caused_by(self, cause: Problem, effect: str) -> Problem:
        """A problem that follows from an error, and so has the hint of that error."""
        return Problem(self.code, f"{effect}: {cause.message}", cause.hint or self.hint())


def encodable(text: str) -> str:
    """The names of interfaces and files need not be UTF-8, but every answer of the daemon has to be."""
    return text.encode(errors="replace").decode()
