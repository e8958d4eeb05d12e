"""Reads and writes `bridged.json`: the ids of the meshes that `smeg-cli bridge on` has chosen.

2.0.0 knows only a marker in the folder of each chosen mesh, and backups have the choice in that form, too. Markers stay
until the choice changes, so that a rollback keeps the bridge. A change removes them all. So any marker is newer than
the file, and takes precedence.
"""

from pathlib import Path

import msgspec
from msgspec import Struct

from smeg.documents.addresses import MESH_ID
from smeg.edges.disk import loader
from smeg.edges.disk.files import remove_file
from smeg.edges.disk.state_files import BRIDGE_MARKER, BRIDGED, MESHES
from smeg.model.storage.damage import Damage


class _Contents(Struct):
    """Unknown fields are ignored."""

    meshes: list[str]


def load_bridged(state_dir: Path) -> tuple[frozenset[str], Damage | None]:
    """Without a usable file, no mesh is bridged."""
    if marked := _marked_meshes(state_dir):
        return marked, None
    meshes, damage = loader.load(state_dir, BRIDGED, _parse)
    return meshes or frozenset(), damage


def save_bridged(state_dir: Path, meshes: frozenset[str]) -> None:
    """A full disk changes nothing, and an empty choice needs no space. Raises `LocalError` (`store-failed`)."""
    if not meshes:
        loader.remove(state_dir, BRIDGED, _parse)
        _remove_markers(state_dir)
        return
    with loader.staged(state_dir, BRIDGED, _parse, msgspec.json.encode(_Contents(sorted(meshes))) + b"\n"):
        if _marked_meshes(state_dir):
            remove_file(state_dir / BRIDGED.name)  # It is outdated, and would apply again after a crash.
            _remove_markers(state_dir)


def marker_path(mesh: str) -> str:
    """Relative to the state folder."""
    return f"{MESHES}/{mesh}/{BRIDGE_MARKER.name}"


def _marked_meshes(state_dir: Path) -> frozenset[str]:
    """A mesh whose folder cannot be read stays isolated, and the Store actor reports it."""
    folders = (marker.parent.name for marker in state_dir.glob(marker_path("*")))
    return frozenset(filter(MESH_ID.fullmatch, folders))  # An admin who leaves keeps the folder under another name.


def _remove_markers(state_dir: Path) -> None:
    for mesh in _marked_meshes(state_dir):
        remove_file(state_dir / marker_path(mesh))


def _parse(data: bytes) -> frozenset[str]:
    meshes = msgspec.json.decode(data, type=_Contents).meshes
    if not all(map(MESH_ID.fullmatch, meshes)):
        raise ValueError("it has an entry that is no mesh id")
    return frozenset(meshes)
