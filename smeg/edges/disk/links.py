"""Keeps root from following links in a state folder.

The folder may once have belonged to the daemon's own user, who could make links to any file of the host. After
`chown`, nothing shows who has made a link.
"""

from __future__ import annotations

import os
from pathlib import Path

from smeg.edges.disk.keyfiles import system_calls
from smeg.edges.disk.volumes import PRIVATE_PART
from smeg.errors import LocalError
from smeg.folders import config_files


def refuse_links(folder: Path) -> None:
    """If this process is root, raises `LocalError` (`folder-exposed`) for a link in the state folder. The administrator
    chooses the path of the folder and the configuration, so these may be links."""
    if os.geteuid() != 0:
        return
    configurations = {folder / file.name for file in config_files(True, {})}
    with system_calls(f"read the state in {folder}"):
        paths = (folder, *folder.rglob("*")) if folder.name == PRIVATE_PART else folder.rglob("*")
        link = next((path for path in paths if path.is_symlink() and path not in configurations), None)
    if link is not None:
        hint = "remove the link; if you have made it yourself, put the file or folder in its place"
        raise LocalError("folder-exposed", f"{link} is a link, and root follows no link in the state folder", hint)
