"""Reads and writes `ended.json`: the meshes that this node has lost involuntarily, as by eviction, and the reasons.

A mesh is recorded before its folder is removed. The file is deleted when this node joins or creates a mesh. It only
informs the user, so it is ignored if it cannot be read.
"""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path

import orjson

from smeg.edges.disk.files import PRIVATE_FILE, write_file
from smeg.errors import Problem
from smeg.model.storage.stored_mesh import EndedMesh

FILE = "ended.json"
MAX_ENDED_MESHES = 20


def read_ended_meshes(folder: Path) -> tuple[EndedMesh, ...]:
    """The recorded meshes, oldest first."""
    meshes = []
    try:
        for row in orjson.loads((folder / FILE).read_bytes())["ended"]:
            problem = Problem(str(row["code"]), str(row["message"]), str(row["hint"]))
            meshes.append(EndedMesh(str(row["mesh"]), problem, int(row["at"])))
    except (OSError, ValueError, LookupError, TypeError):
        return ()
    return tuple(sorted(meshes, key=lambda ended: ended.at)[-MAX_ENDED_MESHES:])


def add_ended_mesh(folder: Path, ended: EndedMesh) -> None:
    """Record a mesh. Raises `LocalError` (`store-failed`)."""
    others = [other for other in read_ended_meshes(folder) if other.mesh != ended.mesh]
    rows = [{"mesh": each.mesh, "at": each.at, **asdict(each.problem)} for each in (*others, ended)]
    write_file(folder / FILE, orjson.dumps({"ended": rows[-MAX_ENDED_MESHES:]}), PRIVATE_FILE)


def clear_ended_meshes(folder: Path) -> None:
    """Delete the file. Raises `OSError`."""
    (folder / FILE).unlink(missing_ok=True)
