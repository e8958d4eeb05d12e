"""Reads and writes `ended.json`: the meshes that this node has lost involuntarily, as by eviction, and the reasons.

A mesh is recorded before its folder is removed. The file is deleted when this node joins or creates a mesh.
"""

from dataclasses import asdict
from pathlib import Path

import orjson

from smeg.edges.disk.loader import load, remove, save
from smeg.edges.disk.state_files import ENDED
from smeg.errors import Problem
from smeg.model.storage.damage import Damage
from smeg.model.storage.stored_mesh import EndedMesh

FILE = ENDED.name
MAX_ENDED_MESHES = 20


def load_ended_meshes(folder: Path) -> tuple[tuple[EndedMesh, ...], Damage | None]:
    """The recorded meshes, oldest first."""
    meshes, damage = load(folder, ENDED, _parse)
    return meshes or (), damage


def add_ended_mesh(folder: Path, ended: EndedMesh) -> None:
    """Record a mesh. Raises `LocalError` (`store-failed`)."""
    recorded, _ = load_ended_meshes(folder)
    others = [other for other in recorded if other.mesh != ended.mesh]
    rows = [{"mesh": each.mesh, "at": each.at, **asdict(each.problem)} for each in (*others, ended)]
    save(folder, ENDED, _parse, orjson.dumps({"ended": rows[-MAX_ENDED_MESHES:]}))


def clear_ended_meshes(folder: Path) -> None:
    """Delete the file. Raises `LocalError` (`store-failed`)."""
    remove(folder, ENDED, _parse)


def _parse(data: bytes) -> tuple[EndedMesh, ...]:
    meshes = []
    try:
        for row in orjson.loads(data)["ended"]:
            problem = Problem(str(row["code"]), str(row["message"]), str(row["hint"]))
            meshes.append(EndedMesh(str(row["mesh"]), problem, int(row["at"])))
    except LookupError, TypeError:
        raise ValueError("it lacks a field, or one has the wrong type") from None
    return tuple(sorted(meshes, key=lambda ended: ended.at)[-MAX_ENDED_MESHES:])
