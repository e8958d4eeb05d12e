"""Forks a root helper, and drops the daemon's privileges to its own user.

This happens if the daemon starts as root, and the systemd unit sets `OWN_USER_VARIABLE` or that user owns the state
folder.
"""

import os
import socket
import traceback
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from actors.root_helper.orphaned_helpers import kill_orphaned_helpers
from actors.root_helper.request_handler import RequestHandler
from actors.root_helper.serving import serve
from smeg.config.configuration import Config
from smeg.edges.disk.files import PRIVATE_FOLDER, ensure_private_folder, store_errors
from smeg.edges.disk.lock import is_locked, wait_until_unlocked
from smeg.edges.disk.volumes import state_folder
from smeg.edges.privilege_obstacles import exposed_files, missing_access, refuse_exposed_files
from smeg.edges.system import root_helper
from smeg.edges.system.config_source import ConfigSource
from smeg.edges.system.daemon_user import TMPFS_FOLDER, USER_NAME, User, belongs_to_daemon, daemon_user, drop_privileges
from smeg.edges.system.delayed_cleanup import MAX_SHUTDOWN_SECONDS
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError

OWN_USER_VARIABLE = "SMEGMESH_OWN_USER"
_MANUAL_HINT = "see `smeg-cli manual firewall`"


class Separation(NamedTuple):
    has_helper: bool
    obstacle: str | None = None
    """Why the daemon stays root although the unit asks for a user."""


NOT_SEPARATED = Separation(has_helper=False)


def separate_privileges(source: ConfigSource, clean_up: bool) -> Separation:
    """Fork the helper and drop root, if that is wanted and safe. With `clean_up` (`smeg-node --clean-up`), the state
    folder never changes its owner. The process must have only one thread. Raises `LocalError`."""
    if root_helper.connect_after_exec():
        return Separation(has_helper=True)
    if os.geteuid() != 0:
        return NOT_SEPARATED

    config_text = source.read()
    config = source.parse(config_text)
    user = daemon_user()
    folder = state_folder(config.state_dir)
    is_user_owned = belongs_to_daemon(folder)
    may_hand_over = not clean_up and os.environ.get(OWN_USER_VARIABLE) == "yes"
    if not is_user_owned and not may_hand_over:
        return NOT_SEPARATED
    if user is None:
        return Separation(has_helper=False, obstacle=f"this host has no user {USER_NAME}")

    # Until the state folder is handed over, an obstacle keeps the daemon root. Afterwards an exposed file is an error.
    if is_user_owned:
        refuse_exposed_files(config, config_text.path)
    else:
        obstacles = chain(exposed_files(config, config_text.path), missing_access(config))
        obstacle = next(obstacles, "")
        if obstacle:
            return Separation(has_helper=False, obstacle=obstacle)
        _chown_state(folder, user)

    _create_tmpfs_folder(user)
    kill_orphaned_helpers(user)
    _fork_helper(source, config, user)
    try:
        drop_privileges(user)
    except OSError as error:
        hint = f"leave the service the capabilities SETUID, SETGID and SETPCAP, or {_MANUAL_HINT}"
        raise LocalError("no-permission", f"cannot become the user {USER_NAME}: {error.strerror}", hint) from error
    return Separation(has_helper=True)


def _chown_state(folder: Path, user: User) -> None:
    """Recursively chown root's state folder to the user. The folder itself comes last: until then the user cannot
    change anything inside, and after a crash the next start finishes the work."""
    with store_errors(f"give {folder} to the user {USER_NAME}"):
        for parent in reversed(folder.absolute().parents):
            if not parent.exists():
                parent.mkdir()
                parent.chmod(0o755)
        ensure_private_folder(folder)
        wait_until_unlocked(folder, MAX_SHUTDOWN_SECONDS, clean_up_seconds=MAX_SHUTDOWN_SECONDS)
        if is_locked(folder):
            raise LocalError("already-running", f"another process uses {folder}", "stop it first")
        for _, folders, files, descriptor in os.fwalk(folder.resolve(), topdown=False):
            for name in (*files, *folders):
                os.chown(name, *user, dir_fd=descriptor, follow_symlinks=False)
        os.chown(folder, *user)


def _create_tmpfs_folder(user: User) -> None:
    # Where /run is read-only, the daemon does without this folder, and reports a full disk when that matters.
    if not can_write(TMPFS_FOLDER.parent):
        return
    with store_errors(f"create {TMPFS_FOLDER}"):
        TMPFS_FOLDER.mkdir(mode=PRIVATE_FOLDER, exist_ok=True)
        os.chown(TMPFS_FOLDER, *user, follow_symlinks=False)


def _fork_helper(source: ConfigSource, config: Config, user: User) -> None:
    daemon_end, helper_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
    if os.fork() == 0:
        try:
            daemon_end.close()
            serve(helper_end, RequestHandler(source, config, user))
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    helper_end.close()
    root_helper.connect(daemon_end)
