"""Reads and writes `ended.json`: the meshes that this node has lost involuntarily, as by eviction, and the reasons.

A mesh is recorded before its folder is removed. The file is deleted when this node joins or creates a mesh.
"""

from pathlib import Path

import msgspec
import orjson
from msgspec import Struct

from smeg.edges.disk.loader import load, remove, save
from smeg.edges.disk.state_files import ENDED
from smeg.errors import Problem
from smeg.model.storage.damage import Damage
from smeg.model.storage.stored_mesh import EndedMesh

FILE = ENDED.name
MAX_ENDED_MESHES = 20


class _Row(Struct):
    mesh: str
    at: int
    code: str
    message: str
    hint: str


class _Contents(Struct):
    ended: list[_Row]


def load_ended_meshes(folder: Path) -> tuple[tuple[EndedMesh, ...], Damage | None]:
    """The recorded meshes, oldest first."""
    meshes, damage = load(folder, ENDED, _parse)
    return meshes or (), damage


def add_ended_mesh(folder: Path, ended: EndedMesh) -> None:
    """Record a mesh. Raises `LocalError` (`store-failed`)."""
    recorded, _ = load_ended_meshes(folder)
    others = [other for other in recorded if other.mesh != ended.mesh]
    _save(folder, [*others, ended][-MAX_ENDED_MESHES:])


def remove_ended_mesh(folder: Path, mesh: str) -> None:
    """Raises `LocalError` (`store-failed`)."""
    recorded, _ = load_ended_meshes(folder)
    others = [other for other in recorded if other.mesh != mesh]
    if len(others) < len(recorded):
        _save(folder, others)


def _save(folder: Path, meshes: list[EndedMesh]) -> None:
    rows = [_Row(each.mesh, each.at, each.problem.code, each.problem.message, each.problem.hint) for each in meshes]
    save(folder, ENDED, _parse, msgspec.json.encode(_Contents(rows)))


def clear_ended_meshes(folder: Path) -> None:
    """Delete the file. Raises `LocalError` (`store-failed`)."""
    remove(folder, ENDED, _parse)


def _parse(data: bytes) -> tuple[EndedMesh, ...]:
    rows = msgspec.convert(orjson.loads(data), _Contents).ended
    meshes = [EndedMesh(row.mesh, Problem(row.code, row.message, row.hint), row.at) for row in rows]
    return tuple(sorted(meshes, key=lambda ended: ended.at)[-MAX_ENDED_MESHES:])
