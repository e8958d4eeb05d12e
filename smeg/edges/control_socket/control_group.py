"""Grants Unix groups access to the control socket: full for services like `smeg-api`, and read-only for `VIEWERS`.

Group members may traverse the socket's folder, but not list it, and may connect. This needs no capability: a file's
owner may chown(2) it to one of its own groups, and may admit any other group with a POSIX ACL (acl(5)).

Membership is that of the running process, which a service manager may grant without an entry in /etc/group.
"""

import grp
import os
import shlex
import stat
import struct
from contextlib import suppress
from enum import IntEnum
from pathlib import Path
from typing import NamedTuple

from smeg.errors import LocalError

API_GROUP = "smeg-api"
"""The group that may use the socket of root's daemon if no other is named, and if this host has it."""
VIEWERS = "smegmesh"
"""The group with read-only access to root's daemon, if this host has it."""
OPERATORS = "smegmesh-operators"
"""The viewers that may also switch the exit node. The group database decides, so a removal also ends open sessions."""
SOCKET_MODE = 0o660
_FOLDER_MODE = 0o710
_ACL_XATTR = "system.posix_acl_access"
"""Its format is in linux/posix_acl_xattr.h."""
_HEADER = struct.pack("<I", 2)
_ENTRY = struct.Struct("<HHI")
_NO_ID = 0xFFFFFFFF
_EXECUTE = 1
_WRITE = 2


class _Tag(IntEnum):
    OWNER = 0x01
    GROUP = 0x04
    NAMED_GROUP = 0x08
    MASK = 0x10
    OTHERS = 0x20


class _Entry(NamedTuple):
    tag: int
    permissions: int
    id: int = _NO_ID


def find_group(name: str) -> int:
    """The gid of a group. Raises `LocalError` (`no-such-group`)."""
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError:
        hint = f"create it with `groupadd --system {name}`, or choose another controlGroup"
        raise LocalError("no-such-group", f"this host has no group {name}", hint) from None


def default_group(name: str = API_GROUP) -> int | None:
    """The gid of a group that gets access without being configured. None if it is missing, or if this is not root."""
    try:
        return None if os.geteuid() else grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def open_to_group(folder: Path, group: int) -> None:
    """Create the folder or check an existing one's owner and mode. Then give it to `group`, with mode 0710.

    Raises `LocalError`: `folder-exposed`, `store-failed`, `not-in-group`.
    """
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        status = folder.stat()
    except OSError as error:
        message = f"cannot create the folder {folder}: {error.strerror}"
        raise LocalError("store-failed", message, "choose another runtimeDir") from error
    mode = stat.S_IMODE(status.st_mode)
    quoted = shlex.quote(str(folder))
    if status.st_uid not in (0, os.geteuid()):
        hint = f"chown {os.geteuid()} {quoted}"
        raise LocalError("folder-exposed", f"the folder {folder} belongs to user {status.st_uid}", hint)
    is_too_permissive = mode & (stat.S_IRWXG | stat.S_IRWXO) & ~_FOLDER_MODE
    admits_other_group = mode & stat.S_IRWXG and status.st_gid not in (group, os.getegid())
    if is_too_permissive or admits_other_group:
        message = f"the folder {folder} is accessible to other users (mode {mode:04o}, group {status.st_gid})"
        raise LocalError("folder-exposed", message, f"chmod 700 {quoted}")
    _set_group(folder, group, _FOLDER_MODE)


def close_to_groups(folder: Path) -> None:
    """Revoke the group access that an earlier daemon granted. A folder with any mode but 0710 is left alone."""
    with suppress(OSError):
        status = folder.stat()
        if status.st_uid == os.geteuid() and stat.S_IMODE(status.st_mode) == _FOLDER_MODE:
            folder.chmod(0o700)


def let_group_enter(folder: Path, group: int) -> bool:
    """Let a group traverse a folder. Returns False on failure, such as on a file system without ACLs."""
    return _add_acl_entry(folder, group, _EXECUTE)


def let_group_connect(control: Path, group: int) -> None:
    """Admit a further group to a socket, by an ACL entry. On failure, that group gets no access."""
    _add_acl_entry(control, group, _WRITE)


def _add_acl_entry(path: Path, group: int, permissions: int) -> bool:
    try:
        entries: list[_Entry] = []
        for entry in _read_acl(path):
            is_for_group = entry.tag == _Tag.NAMED_GROUP and entry.id == group
            if entry.tag != _Tag.MASK and not is_for_group:
                entries.append(entry)
        entries.append(_Entry(_Tag.NAMED_GROUP, permissions, group))
        # The mode's group bits are the old mask. Recomputing it would undo a chmod(2) that limits inherited entries.
        mask = _group_bits(path.stat().st_mode) | permissions
        _write_acl(path, [*entries, _Entry(_Tag.MASK, mask)])
    except OSError:
        return False
    return True


def give_to_group(path: Path, group: int) -> None:
    """Give a socket of this process to `group`, with `SOCKET_MODE`. Raises `LocalError` (`not-in-group`)."""
    _set_group(path, group, SOCKET_MODE)


def group_of(path: Path) -> int | None:
    """The group that may use the control socket of root's daemon. None if it is open to no group."""
    try:
        status = path.stat()
    except OSError:
        return None
    # Only root's socket counts. Another user's may grant access by an ACL, to a group other than the owning one.
    if status.st_uid == 0 and stat.S_IMODE(status.st_mode) == SOCKET_MODE:
        return status.st_gid
    return None


def lacks_default_group(control: Path, name: str) -> bool:
    """Whether the socket of root's daemon is closed to `API_GROUP` or `VIEWERS`, although this host has that group.

    A configured `controlGroup` takes the place of `API_GROUP`. Another user's daemon has no default groups.
    """
    group = default_group(name)
    try:
        if group is None or control.stat().st_uid != 0:
            return False
        if name == API_GROUP:
            return group_of(control) is None
        admitted = [entry.id for entry in _read_acl(control) if entry.tag == _Tag.NAMED_GROUP]
    except OSError:
        return False
    return group not in (*admitted, group_of(control))


def _set_group(path: Path, group: int, mode: int) -> None:
    try:
        try:
            os.chown(path, -1, group)
        except PermissionError:
            # Clients cannot tell from stat(2) that an ACL admits their group, so they trust only a socket of root's.
            if os.geteuid():
                raise
            _write_acl(path, _acl_for_group(group, mode))
        path.chmod(mode)
    except OSError as error:
        name = grp.getgrgid(group).gr_name
        hint = f"run smeg-node as a member of that group; under systemd, set SupplementaryGroups={name}"
        raise LocalError("not-in-group", f"cannot give {path} to the group {name}: {error.strerror}", hint) from error


def _acl_for_group(group: int, mode: int) -> list[_Entry]:
    """An ACL that grants the group bits of `mode` to `group` instead of the owning group."""
    permissions = _group_bits(mode)
    return [
        _Entry(_Tag.OWNER, _owner_bits(mode)),
        _Entry(_Tag.GROUP, 0),
        _Entry(_Tag.NAMED_GROUP, permissions, group),
        _Entry(_Tag.MASK, permissions),
        _Entry(_Tag.OTHERS, 0),
    ]


def _owner_bits(mode: int) -> int:
    return (mode & stat.S_IRWXU) >> 6


def _group_bits(mode: int) -> int:
    return (mode & stat.S_IRWXG) >> 3


def _read_acl(path: Path) -> list[_Entry]:
    """If the file has no ACL, returns the equivalent of its mode."""
    try:
        packed = os.getxattr(path, _ACL_XATTR)
    except OSError:
        mode = path.stat().st_mode
        return [
            _Entry(_Tag.OWNER, _owner_bits(mode)),
            _Entry(_Tag.GROUP, _group_bits(mode)),
            _Entry(_Tag.OTHERS, mode & stat.S_IRWXO),
        ]
    return [_Entry(*fields) for fields in _ENTRY.iter_unpack(packed[len(_HEADER) :])]


def _write_acl(path: Path, entries: list[_Entry]) -> None:
    ordered = sorted(entries, key=lambda entry: (entry.tag, entry.id))
    os.setxattr(path, _ACL_XATTR, _HEADER + b"".join(_ENTRY.pack(*entry) for entry in ordered))
