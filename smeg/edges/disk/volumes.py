"""State folders on the volumes of containers, whose modes an orchestrator sets.

Kubernetes hands out a volume that everybody may read or write. Then the state is kept in a private folder within it.
With `fsGroup` it also opens every file and folder in the volume to the pod's group, at each start of the pod. That is
taken back.
"""

from __future__ import annotations

import os
import stat
from pathlib import Path

PRIVATE_SUBFOLDER = "private"
_OPENED_BY_FS_GROUP = 0o2770
"""The mode that `fsGroup` makes of 0700. Nobody gives it to a private folder by accident."""


def state_folder(configured: Path) -> Path:
    """The folder with the state, if `stateDir` is `configured`."""
    within = configured / PRIVATE_SUBFOLDER
    if os.path.lexists(configured / "identity.key"):
        return configured
    return within if os.path.lexists(within) or _is_open_volume(configured) else configured


def _is_open_volume(path: Path) -> bool:
    try:
        mode = path.stat().st_mode
    except OSError:
        # The error is reported when the folder is opened.
        return False
    is_shared = mode & (stat.S_IWGRP | stat.S_IWOTH) or (mode & 0o077 and os.path.ismount(path))
    return stat.S_ISDIR(mode) and bool(is_shared)


def undo_fs_group(folder: Path) -> None:
    """If `fsGroup` has opened a private folder of this user, close it and all in it again. Raises `OSError`."""
    status = folder.lstat()
    if stat.S_IMODE(status.st_mode) != _OPENED_BY_FS_GROUP or status.st_uid != os.geteuid():
        return
    # The folder itself comes last, so that the next start finishes the work after a crash.
    for path in (*folder.rglob("*"), folder):
        status = path.lstat()
        if status.st_uid == os.geteuid() and not stat.S_ISLNK(status.st_mode):
            path.chmod(stat.S_IMODE(status.st_mode) & ~(stat.S_ISGID | stat.S_IRWXG))
