"""Messages about the data on disk."""

from __future__ import annotations

from msgspec import Struct

from smeg.documents.keys import Secret
from smeg.errors import Problem
from smeg.messages.control import Reply
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh


class Loaded(Struct, frozen=True):
    """Everything that was on disk when the daemon started."""

    identity: Secret
    curve: Secret
    meshes: tuple[StoredMesh, ...]
    problems: tuple[Problem, ...] = ()
    """The files that were damaged, and what was done about them."""
    ended: tuple[EndedMesh, ...] = ()
    """Meshes that have ended on this node since it last entered one."""


class SaveMesh(Struct, frozen=True):
    """Save the keys, the description and the documents of a mesh. The answer is `Saved` or `SaveFailed` with the same
    ticket."""

    mesh: StoredMesh
    ticket: int
    forget_root: bool = False
    """Whether to delete the root key. It has to be in another file already."""


class SaveOwn(Struct, frozen=True):
    """Save documents of this node, and answer when they are on disk. Only then may they be sent, so that their counter
    never goes back."""

    mesh: str
    documents: tuple[bytes, ...]
    ticket: int


class SaveManifest(Struct, frozen=True):
    """Save the manifest of a mesh, after all documents that were sent before. A failed write is repeated."""

    mesh: str
    manifest: Manifest
    reply: Reply | None = None
    """To be sent when the manifest is on disk."""


class ForgetMesh(Struct, frozen=True):
    """Delete the keys and documents of a mesh. The answer is `MeshForgotten`."""

    mesh: str
    ended: EndedMesh | None = None
    """Why the mesh has ended, for `status`. None if this node has left it, or has never got into it."""


class SetStateAside(Struct, frozen=True):
    """Move the keys and all meshes of this node to another folder. The answer is `StateSetAside` or `DiskFailed`."""


class StateSetAside(Struct, frozen=True):
    """The daemon has to end now. The next daemon makes new keys."""

    folder: str


class LoadMesh(Struct, frozen=True):
    """Read one mesh again, so that its actors can be restarted. The answer is `MeshLoaded` or `DiskFailed`."""

    mesh: str


class MeshLoaded(Struct, frozen=True):
    stored: StoredMesh


class MeshForgotten(Struct, frozen=True):
    mesh: str
    kept: str = ""
    """The folder into which the root and admin keys of the mesh were moved, if this node had any."""


class DiskFailed(Struct, frozen=True):
    """Reading or writing the data of a mesh has failed. The Store actor goes on."""

    mesh: str
    problem: Problem


class Saved(Struct, frozen=True):
    mesh: str
    ticket: int


class SaveFailed(Struct, frozen=True):
    mesh: str
    ticket: int
    problem: Problem


class TakeBackup(Struct, frozen=True):
    """Write a backup of everything into one file. The answer is a `Reply` with the name of the file and with the meshes
    of `KeysWithoutBackup`."""

    ticket: int


class NoteBackup(Struct, frozen=True):
    """The keys of these meshes are now in a backup. The answer is a `Reply`."""

    ticket: int
    meshes: tuple[str, ...]


class NoteExport(Struct, frozen=True):
    """The root key of this mesh is now in a file of the user, too. The answer is a `Reply`."""

    ticket: int
    mesh: str


class KeysWithoutBackup(Struct, frozen=True):
    """The meshes whose root or admin key is on this node, but in no backup."""

    meshes: frozenset[str]
    roots: frozenset[str] = frozenset()
    """The meshes among them whose root key is here. A root key can make admins."""
