"""Defines what is wrong with the files of the state folder. `smeg/edges/disk/state_files.py` says what follows."""

from enum import Enum, auto

from msgspec import Struct

from smeg.errors import LocalError, Problem


class Fault(Enum):
    MISSING = auto()
    """Another file shows that this one has existed."""
    INVALID = auto()
    UNREADABLE = auto()
    REFUSED = auto()
    """The file may be intact, but must not be used: other users can read the key, or a later version has written it."""


class Damage(Struct, frozen=True):
    """One file that cannot be used."""

    file: str
    """Its name in the table of state files."""
    fault: Fault
    problem: Problem

    def error(self) -> LocalError:
        return LocalError(self.problem.code, self.problem.message, self.problem.hint)


class StateDamage(Struct, frozen=True):
    """The present damage among the files that the Store reads. A mesh that is on disk but not loaded is in exactly one
    of the sets `retrying`, `stopped` and `readable`."""

    problems: tuple[Problem, ...] = ()
    retrying: frozenset[str] = frozenset()
    """The meshes with a recent read error, which may pass. Their interfaces stay."""
    stopped: frozenset[str] = frozenset()
    """The meshes whose interfaces have to be removed."""
    readable: frozenset[str] = frozenset()
    """The meshes that can be loaded again."""
    node_key_problem: Problem | None = None
    """Why the daemon runs with temporary keys, and so can be in no mesh."""
    has_regained_node_keys: bool = False
    """Whether a new daemon would have the node's own keys, unlike this one."""

    @property
    def unloaded(self) -> frozenset[str]:
        return self.retrying | self.stopped | self.readable
