"""Creates the control socket's file and folder, locks the folder, and grants groups access (`viewers`: read-only).

An unprivileged daemon gets the socket from its root helper. The file then belongs to root, so clients trust it.
"""

import os
import socket
import stat
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from smeg.edges.control_socket import control_group
from smeg.edges.control_socket.control_group import VIEWERS
from smeg.edges.disk.files import PRIVATE_FILE, ensure_private_folder
from smeg.edges.disk.lock import StateLock
from smeg.edges.system import root_helper
from smeg.edges.system.root_requests import BindControlSocket
from smeg.errors import LocalError


class ControlGroups(NamedTuple):
    full_access: int | None
    viewers: int | None


@contextmanager
def _bind_via_helper(path: Path, group: str, viewers: str = VIEWERS) -> Iterator[tuple[socket.socket, ControlGroups]]:
    """The parameters only mirror `_bind_locally`. The helper takes these values from its own configuration."""
    with closing(root_helper.Call(BindControlSocket())) as call:
        groups = call.answer(ControlGroups)
        with socket.socket(fileno=call.descriptors[0]) as bound:
            yield bound, groups


@contextmanager
def _bind_locally(path: Path, group: str, viewers: str = VIEWERS) -> Iterator[tuple[socket.socket, ControlGroups]]:
    groups = _prepare_folder(path.parent, group, viewers)
    # The lock comes first, because `_bind` would take the path away from a running daemon.
    with closing(StateLock(path.parent)), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as bound:
        own_file = _bind(bound, path)
        try:
            if groups.full_access is not None:
                control_group.give_to_group(path, groups.full_access)
            if groups.viewers is not None:
                control_group.let_group_connect(path, groups.viewers)
            yield bound, groups
        finally:
            # systemd removes the folder and its lock when the service stops, so another daemon may own the path now.
            with suppress(OSError):
                if os.path.samestat(path.lstat(), own_file):
                    path.unlink()


bound_control_socket = root_helper.here_or_in_helper(_bind_locally, _bind_via_helper)
"""A context manager that yields a bound, not yet listening socket and its groups. `ControlServer` lists the errors."""


def _prepare_folder(folder: Path, group: str, viewers: str) -> ControlGroups:
    full_access = control_group.find_group(group) if group else control_group.default_group()
    if full_access is not None:
        try:
            control_group.open_to_group(folder, full_access)
        except LocalError:
            # The default group is optional, unlike a configured one.
            if group:
                raise
            full_access = None
    if full_access is None:
        control_group.close_to_groups(folder)
        ensure_private_folder(folder)
    read_only = control_group.default_group(viewers)
    may_enter = read_only is not None and control_group.let_group_enter(folder, read_only)
    return ControlGroups(full_access, read_only if may_enter else None)


def _bind(unbound: socket.socket, path: Path) -> os.stat_result:
    """Replace any stale socket file and bind. Returns the stat result of the new file."""
    try:
        with suppress(FileNotFoundError):
            if not stat.S_ISSOCK(path.lstat().st_mode):
                message = f"{path} exists and is not a socket"
                raise LocalError("socket-path-unusable", message, "move it away, or choose another runtimeDir")
            path.unlink()
        unbound.bind(os.fsencode(path))
        path.chmod(PRIVATE_FILE)
        return path.lstat()
    except OSError as error:
        message = f"cannot listen on {path}: {error.strerror}"
        raise LocalError("socket-path-unusable", message, "choose another runtimeDir") from error
