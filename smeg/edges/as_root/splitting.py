"""Splits a daemon that was started as root into a root helper and a daemon with a user of its own.

That happens if the unit of systemd asks for it, or if the state folder belongs to that user already.
"""

from __future__ import annotations

import os
import socket
import traceback
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from smeg.config.configuration import Config
from smeg.edges.as_root.duties import Duties
from smeg.edges.as_root.leftover_helpers import end_leftover_helpers
from smeg.edges.as_root.obstacles import exposed_files, missing_access, refuse_exposed_files
from smeg.edges.as_root.serving import serve
from smeg.edges.disk.keyfiles import PRIVATE_FOLDER, private_folder, system_calls
from smeg.edges.disk.lock import is_locked, wait_until_unlocked
from smeg.edges.disk.volumes import state_folder
from smeg.edges.system import root_helper
from smeg.edges.system.config_source import ConfigSource
from smeg.edges.system.daemon_user import MEMORY_FOLDER, NAME, User, become, belongs_to_daemon, daemon_user
from smeg.edges.system.late_removal import LONGEST_END
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError

VARIABLE = "SMEGMESH_OWN_USER"
_MANUAL = "see `smeg-cli manual rights`"


class Split(NamedTuple):
    has_helper: bool
    obstacle: str | None = None
    """Why the daemon stays root although the unit asks for a user."""


UNSPLIT = Split(has_helper=False)


def give_up_root(source: ConfigSource, clean_up: bool) -> Split:
    """The process must have only one thread. Raises `LocalError`."""
    if root_helper.connect_after_exec():
        return Split(has_helper=True)
    if os.geteuid() != 0:
        return UNSPLIT
    found = source.read()
    config, user = source.parse(found), daemon_user()
    folder = state_folder(config.state_dir)
    is_handed_over = belongs_to_daemon(folder)
    if not is_handed_over and (clean_up or os.environ.get(VARIABLE) != "yes"):
        return UNSPLIT
    if user is None:
        return Split(has_helper=False, obstacle=f"this host has no user {NAME}")
    if is_handed_over:
        refuse_exposed_files(config, found.path)
    elif obstacle := next(chain(exposed_files(config, found.path), missing_access(config)), ""):
        return Split(has_helper=False, obstacle=obstacle)
    else:
        _hand_over(folder, user)
    _make_memory_folder(user)
    end_leftover_helpers(user)
    _fork_helper(source, config, user)
    try:
        become(user)
    except OSError as error:
        hint = f"leave the service the capabilities SETUID, SETGID and SETPCAP, or {_MANUAL}"
        raise LocalError("no-permission", f"cannot become the user {NAME}: {error.strerror}", hint) from error
    return Split(has_helper=True)


def _hand_over(folder: Path, user: User) -> None:
    """Give a state folder of root to the user. The folder itself comes last: until then the user cannot change anything
    inside, and after a crash the next start finishes the work."""
    with system_calls(f"give {folder} to the user {NAME}"):
        for parent in reversed(folder.absolute().parents):
            if not parent.exists():
                parent.mkdir()
                parent.chmod(0o755)
        private_folder(folder)
        wait_until_unlocked(folder, LONGEST_END, LONGEST_END)
        if is_locked(folder):
            raise LocalError("already-running", f"another process uses {folder}", "stop it first")
        for _, folders, files, descriptor in os.fwalk(folder.resolve(), topdown=False):
            for name in (*files, *folders):
                os.chown(name, *user, dir_fd=descriptor, follow_symlinks=False)
        os.chown(folder, *user)


def _make_memory_folder(user: User) -> None:
    # Where /run is read-only, the daemon does without this folder, and reports a full disk when that matters.
    if not can_write(MEMORY_FOLDER.parent):
        return
    with system_calls(f"create {MEMORY_FOLDER}"):
        MEMORY_FOLDER.mkdir(mode=PRIVATE_FOLDER, exist_ok=True)
        os.chown(MEMORY_FOLDER, *user, follow_symlinks=False)


def _fork_helper(source: ConfigSource, config: Config, user: User) -> None:
    daemon_end, helper_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
    if os.fork() == 0:
        try:
            daemon_end.close()
            serve(helper_end, Duties(source, config, user))
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    helper_end.close()
    root_helper.connect(daemon_end)
