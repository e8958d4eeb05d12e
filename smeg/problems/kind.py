"""Defines `ProblemKind`, which declares a problem code with its severity, scope and remedies."""

from collections.abc import Iterable
from enum import StrEnum

from smeg.errors import LocalError, Problem

DEFAULT_REMEDY = "default_remedy"
"""The name of the remedy that applies unless another is selected. It is also a parameter name of `ProblemKind`."""


class Severity(StrEnum):
    PROBLEM = "problem"
    """The node is not healthy."""
    NOTE = "note"
    """The node stays healthy."""
    EXPLANATION = "explanation"
    """Harmless by itself. It is shown only in place of a problem or a note that it explains."""


class Scope(StrEnum):
    """Which admins learn the code of a problem when they ask this node."""

    MACHINE = "machine"
    """Those of every mesh."""
    MESH = "mesh"
    """Those of the mesh that has the problem. If the problem names no mesh, those of the node's only mesh."""
    PRIVATE = "private"
    """None. It tells of the owner's other meshes, networks, software or habits."""


class ProblemKind:
    """`meaning` is for the manual. A remedy is a `str.format` template for the hint: `default_remedy`, or one of the
    named `remedies`. While a problem of this kind lasts, `status` suppresses the kinds that it `explains`."""

    def __init__(
        self,
        code: str,
        severity: Severity,
        scope: Scope,
        meaning: str,
        default_remedy: str,
        explains: Iterable[ProblemKind] = (),
        **remedies: str,
    ) -> None:
        self.code = code
        self.severity = severity
        self.scope = scope
        self.meaning = meaning
        self.remedies = {DEFAULT_REMEDY: default_remedy, **remedies}
        self.explains = frozenset(kind.code for kind in explains)

    def hint(self, remedy: str = DEFAULT_REMEDY, /, **values: object) -> str:
        return without_surrogates(self.remedies[remedy].format(**values))

    def problem(self, message: str, remedy: str = DEFAULT_REMEDY, /, **values: object) -> Problem:
        """A problem of this kind. `message` describes the symptom, and `values` fill in the remedy's template."""
        return Problem(self.code, without_surrogates(message), self.hint(remedy, **values))

    def error(self, message: str, remedy: str = DEFAULT_REMEDY, /, **values: object) -> LocalError:
        return LocalError(self.code, without_surrogates(message), self.hint(remedy, **values))

    def caused_by(self, cause: Problem, effect: str) -> Problem:
        """A problem that follows from an error, and so has the hint of that error."""
        return Problem(self.code, f"{effect}: {cause.message}", cause.hint or self.hint())


def without_surrogates(text: str) -> str:
    """Replace lone surrogates. Names of interfaces and files need not be UTF-8, but the daemon's responses must be."""
    return text.encode(errors="replace").decode()
