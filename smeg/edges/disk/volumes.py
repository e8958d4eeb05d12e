"""Keeps the state folder private on container volumes, whose modes an orchestrator sets.

Kubernetes mounts volumes that every user can read or write, so the state goes into a private subfolder. With `fsGroup`
it also gives the pod's group access to everything in the volume, at each start of the pod. This module revokes that.
"""

import os
import stat
from pathlib import Path

PRIVATE_SUBFOLDER = "private"
_OPENED_BY_FS_GROUP = 0o2770
"""The mode into which `fsGroup` turns 0700. A private folder does not get it by accident."""


def state_folder(configured: Path) -> Path:
    """The `configured` folder (`stateDir`) or, on a shared volume, its private subfolder. Existing state stays put."""
    subfolder = configured / PRIVATE_SUBFOLDER
    if os.path.lexists(configured / "identity.key"):
        return configured
    return subfolder if os.path.lexists(subfolder) or _is_shared_volume(configured) else configured


def _is_shared_volume(path: Path) -> bool:
    try:
        mode = path.stat().st_mode
    except OSError:
        # The error is reported when the folder is opened.
        return False
    others_may_write = mode & (stat.S_IWGRP | stat.S_IWOTH)
    others_have_access = mode & (stat.S_IRWXG | stat.S_IRWXO)
    is_shared = others_may_write or (others_have_access and os.path.ismount(path))
    return stat.S_ISDIR(mode) and bool(is_shared)


def undo_fs_group(folder: Path) -> None:
    """If `fsGroup` has exposed a folder of this user, remove group access recursively. Raises `OSError`."""
    status = folder.lstat()
    if stat.S_IMODE(status.st_mode) != _OPENED_BY_FS_GROUP or status.st_uid != os.geteuid():
        return
    # The folder itself comes last, so that the next start finishes the work after a crash.
    for path in (*folder.rglob("*"), folder):
        status = path.lstat()
        if status.st_uid == os.geteuid() and not stat.S_ISLNK(status.st_mode):
            path.chmod(stat.S_IMODE(status.st_mode) & ~(stat.S_ISGID | stat.S_IRWXG))
