"""Messages about the data on disk."""

from __future__ import annotations

from dataclasses import dataclass, field

from smeg.documents.keys import Secret
from smeg.errors import Problem
from smeg.model.stored import Ended, StoredMesh


@dataclass(frozen=True, slots=True)
class Loaded:
    """Everything that was on disk when the daemon started."""

    identity: Secret = field(repr=False)
    curve: Secret = field(repr=False)
    meshes: tuple[StoredMesh, ...]
    problems: tuple[Problem, ...] = ()
    """The files that were damaged, and what was done about them."""
    ended: tuple[Ended, ...] = ()
    """Meshes that have ended on this node since it last entered one."""


@dataclass(frozen=True, slots=True)
class SaveMesh:
    """Save the keys, the description and the documents of a mesh. The answer is `Saved` or `SaveFailed` with the same
    ticket."""

    mesh: StoredMesh
    ticket: int
    forget_root: bool = False
    """Whether to delete the root key. It has to be in another file already."""


@dataclass(frozen=True, slots=True)
class SaveOwn:
    """Save documents of this node, and answer when they are on disk. Only then may they be sent, so that their counter
    never goes back."""

    mesh: str
    documents: tuple[bytes, ...]
    ticket: int


@dataclass(frozen=True, slots=True)
class ForgetMesh:
    """Delete the keys and documents of a mesh. The answer is `MeshForgotten`."""

    mesh: str
    ended: Ended | None = None
    """Why the mesh has ended, for `status`. None if this node has left it, or has never got into it."""


@dataclass(frozen=True, slots=True)
class LoadMesh:
    """Read one mesh again, so that its actors can be restarted. The answer is `MeshLoaded` or `DiskFailed`."""

    mesh: str


@dataclass(frozen=True, slots=True)
class MeshLoaded:
    stored: StoredMesh


@dataclass(frozen=True, slots=True)
class MeshForgotten:
    mesh: str
    kept: str = ""
    """The folder into which the root and admin keys of the mesh were moved, if this node had any."""


@dataclass(frozen=True, slots=True)
class DiskFailed:
    """Reading or writing the data of a mesh has failed. The Store actor goes on."""

    mesh: str
    problem: Problem


@dataclass(frozen=True, slots=True)
class Saved:
    mesh: str
    ticket: int


@dataclass(frozen=True, slots=True)
class SaveFailed:
    mesh: str
    ticket: int
    problem: Problem


@dataclass(frozen=True, slots=True)
class TakeBackup:
    """Write a backup of everything into one file. The answer is a `Reply` with the name of the file and with the meshes
    of `KeysOnlyHere`."""

    ticket: int


@dataclass(frozen=True, slots=True)
class NoteBackup:
    """The keys of these meshes are now in a backup. The answer is a `Reply`."""

    ticket: int
    meshes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class NoteExport:
    """The root key of this mesh is now in a file of the user, too. The answer is a `Reply`."""

    ticket: int
    mesh: str


@dataclass(frozen=True, slots=True)
class KeysOnlyHere:
    """The meshes whose root or admin key is on this node, but in no backup."""

    meshes: frozenset[str]
    roots: frozenset[str] = frozenset()
    """The meshes among them whose root key is here. A root key can make admins."""
