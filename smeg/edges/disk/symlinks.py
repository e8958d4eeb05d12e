"""Prevents symlink attacks on root in the state folder.

The folder may once have belonged to the daemon's unprivileged user, who could plant symlinks to any file of the host.
After `chown`, nothing shows who created a link. A link that smegmesh never opens is harmless, and is left alone.
"""

import os
from glob import iglob
from pathlib import Path

from smeg.edges.disk.files import store_errors
from smeg.edges.disk.state_files import MESH_FILES, MESHES, NODE_FILES
from smeg.edges.disk.volumes import PRIVATE_SUBFOLDER
from smeg.errors import LocalError

_MESH_ID = "[a-z2-7]" * 32
_OPENED_PATHS = (
    *(file.name for file in NODE_FILES if file.is_opened_through_links),
    *(MESHES, f"{MESHES}/{_MESH_ID}"),
    *(f"{MESHES}/*/{file.name}" for file in MESH_FILES if file.is_opened_through_links),
    *(".restoring", ".restored", ".restored/*", ".restored/meshes/*", ".restored/meshes/*/*"),
)
"""Patterns of the paths that smegmesh opens, each folder before its contents. `O_NOFOLLOW` would cover neither parent
folders nor SQLite's files."""


def refuse_links(folder: Path) -> None:
    """If this process is root, raises `LocalError` (`folder-exposed`) for a link that smegmesh would follow. The
    administrator chooses the path of the state folder, so that path may be a link."""
    if os.geteuid() != 0:
        return
    with store_errors(f"read the state in {folder}"):
        if folder.name == PRIVATE_SUBFOLDER:
            refuse_link(folder)
        for pattern in _OPENED_PATHS:
            # `Path.glob` would leave out a link whose target is missing.
            for name in iglob(pattern, root_dir=folder, include_hidden=True):
                refuse_link(folder / name)


def refuse_link(path: Path) -> None:
    """Like `refuse_links`, for one path. Also raises `OSError`."""
    if os.geteuid() == 0 and path.is_symlink():
        hint = "remove the link; if you have made it yourself, move or mount the file or folder in its place"
        raise LocalError("folder-exposed", f"{path} is a link, which root does not follow in the state folder", hint)
