"""Records in `last-host` where a state folder was last used, to detect that it may have been cloned with an image.

Machines from one image can have the same host name, machine id and files. But each boot has its own id, and so does
each network namespace within a boot.
"""

import os
import socket
from contextlib import suppress
from pathlib import Path

from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import LAST_HOST

_SO_NETNS_COOKIE = 71
"""Since Linux 5.14. Unlike the inode of a namespace, its cookie is never used again."""


def is_last_host(folder: Path) -> bool:
    """Whether the folder was last used at this path, in this boot and in this network namespace."""
    recorded, _ = load(folder, LAST_HOST, bytes)
    return recorded == _host_fingerprint(folder)


def record_host(folder: Path) -> None:
    """Raises `LocalError` (`store-failed`)."""
    if not is_last_host(folder):
        save(folder, LAST_HOST, bytes, _host_fingerprint(folder))


def forget_host(folder: Path) -> None:
    """Raises `OSError`."""
    (folder / LAST_HOST.name).unlink(missing_ok=True)


def _host_fingerprint(folder: Path) -> bytes:
    """The folder's path, the boot id and the network namespace. Ids that the system hides are omitted."""
    parts = [os.fsencode(folder)]
    with suppress(OSError):
        parts.append(Path("/proc/sys/kernel/random/boot_id").read_bytes().strip())
    with suppress(OSError):
        parts.append(os.readlink(b"/proc/self/ns/net"))
    with suppress(OSError), socket.socket(socket.AF_UNIX) as any_socket:
        parts.append(any_socket.getsockopt(socket.SOL_SOCKET, _SO_NETNS_COOKIE, 8).hex().encode())
    return b"\n".join([*parts, b""])
