"""Supports automatic joining: reads the configured `tokenFile`, and marks the meshes not to join again.

A marker is an empty file in the state folder, `stays-out.MESH_ID`, so that it can be created even on a full disk.
"""

import os
from pathlib import Path

from smeg.edges.disk.files import PRIVATE_FILE, store_errors, sync_folder
from smeg.edges.disk.state_files import STAYS_OUT
from smeg.errors import LocalError
from smeg.util.text_decoding import decode

MAX_FILE_BYTES = 128 * 1024
"""A token may be in UTF-16, and have other text around it."""
_MARKER_PREFIX = STAYS_OUT.name.removesuffix("*")


def read_token_file(path: str) -> str:
    """The text of the file. Raises `LocalError` (`token-unreadable`)."""
    try:
        # A pipe without a writer must not block the daemon.
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
            return decode(file.read(MAX_FILE_BYTES) or b"")
    except OSError as error:
        hint = "put a token from `smeg-cli invite` into this file, and let the user who starts smeg-node own it"
        if path.startswith(("/home/", "/root/", "/tmp/", "/var/tmp/")):
            hint += "; systemd hides home folders and /tmp from the service"
        raise LocalError("token-unreadable", f"cannot read it: {error.strerror}", hint) from None


class NoRejoinMarkers:
    """The meshes that this node has left or was evicted from. The methods raise `LocalError` (`store-failed`)."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def read(self) -> set[str]:
        with store_errors(f"read {self._folder}"):
            markers = (name for name in os.listdir(self._folder) if name.startswith(_MARKER_PREFIX))
            return {name.removeprefix(_MARKER_PREFIX) for name in markers}

    def save(self, mesh: str, stays_out: bool) -> None:
        """Create the marker if this node `stays_out` of the mesh from now on, and otherwise remove it."""
        path = self._folder / f"{_MARKER_PREFIX}{mesh}"
        with store_errors(f"change {path}"):
            if stays_out:
                path.touch(PRIVATE_FILE)
            else:
                path.unlink(missing_ok=True)
            sync_folder(self._folder)
