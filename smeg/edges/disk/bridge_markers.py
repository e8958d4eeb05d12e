"""Reads and writes which meshes `smeg-cli bridge on` has chosen. The marker is in the folder of its mesh, so it ends
with the membership, and a mesh that is joined again is isolated."""

from pathlib import Path

from smeg.documents.addresses import MESH_ID
from smeg.edges.disk.files import PRIVATE_FILE, remove_file, write_file
from smeg.edges.disk.state_files import BRIDGED, MESHES


def load_bridged(state_dir: Path) -> frozenset[str]:
    """The ids of the meshes. One whose folder cannot be read stays isolated, and the Store actor reports it."""
    folders = (marker.parent.name for marker in state_dir.glob(f"{MESHES}/*/{BRIDGED.name}"))
    return frozenset(filter(MESH_ID.fullmatch, folders))  # An admin who leaves keeps the folder under another name.


def save_bridged(state_dir: Path, meshes: frozenset[str]) -> None:
    """Raises `LocalError` (`store-failed`)."""
    saved = load_bridged(state_dir)
    for mesh in sorted(saved - meshes):
        remove_file(state_dir / MESHES / mesh / BRIDGED.name)
    for mesh in sorted(meshes - saved):
        write_file(state_dir / MESHES / mesh / BRIDGED.name, b"", PRIVATE_FILE)
