"""Chooses the program for WireGuard in user space: the newest that is installed, because old versions are slow."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from smeg.edges.system.daemon_user import User

SOCKET_FOLDER = Path("/var/run/wireguard")
TUN = "/dev/net/tun"
STOP_SECONDS = 3.0
DEFAULT_NAME = "wireguard-go"
NAMES = (DEFAULT_NAME, "wireguard")
"""The name in packages, and the name that `go install` gives it."""
OWN_FOLDER = f"{sys.prefix}/bin"
"""The folder of the bundled program. It is searched first, because older builds report the same version."""
FOLDERS = ("/usr/lib/smegmesh", "/usr/local/bin", "/usr/local/sbin")
"""Folders that are searched after those in PATH, because services often have a short PATH."""
FIRST_FAST_VERSION = (0, 0, 20250522)
"""From this version on, it passes many packets to the kernel at once, which makes it about five times as fast."""
_BATCHING_FUNCTION = b"handleVirtioRead"
"""The name of the function that does this. Builds from snapshots before `FIRST_FAST_VERSION` may contain it or not, and
all of them report version 0.0.20230223."""
_PIECE_BYTES = 32 * 1024
_VERSION_TIMEOUT_SECONDS = 5.0
_VERSION = re.compile(rb"wireguard-go v?(\d+)\.(\d+)\.(\d+)")

Version = tuple[int, int, int]


def socket_path(interface: str) -> Path:
    return SOCKET_FOLDER / f"{interface}.sock"


def choose_program(program: str) -> str:
    """The program to start for a value of `wireguardProgram`: the value itself, or the newest installed version if it
    is the default name."""
    if program != DEFAULT_NAME:
        return program
    found = installed_programs()
    if len(found) == 1:
        return found[0]
    # If two have the same version, `max` takes the program that was found first.
    return max(found, key=lambda path: version(path) or (0, 0, 0), default=program)


def installed_programs() -> list[str]:
    path = os.pathsep.join([OWN_FOLDER, os.environ.get("PATH", os.defpath), *FOLDERS])
    found = [
        str(Path(directory, name))
        for directory in path.split(os.pathsep)
        for name in NAMES
        if directory.startswith("/")
    ]
    by_real_path: dict[str, str] = {}
    for one in found:
        if shutil.which(one):
            # The same program may be found twice, through a symbolic link such as /bin.
            by_real_path.setdefault(os.path.realpath(one), one)
    # Other programs may have the name "wireguard", too.
    return [one for one in by_real_path.values() if Path(one).name == DEFAULT_NAME or version(one)]


def version(program: str, user: User | None = None, descriptors: Sequence[int] = ()) -> Version | None:
    """The version of a program. None if it is not wireguard-go, or does not report a version. At least
    `FIRST_FAST_VERSION` for a fast build. The program runs as `user`, and inherits the `descriptors`."""
    try:
        output = subprocess.run(
            [program, "--version"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_VERSION_TIMEOUT_SECONDS,
            check=False,
            cwd="/",
            env={"PATH": os.environ.get("PATH", os.defpath)},
            start_new_session=True,
            pass_fds=descriptors,
            user=user.uid if user else None,
            group=user.gid if user else None,
            extra_groups=[] if user else None,
        ).stdout
    except (OSError, subprocess.TimeoutExpired):
        return None
    match = _VERSION.match(output)
    if match is None:
        return None
    found = int(match[1]), int(match[2]), int(match[3])
    return FIRST_FAST_VERSION if found < FIRST_FAST_VERSION and _has_batching(program) else found


def _has_batching(program: str) -> bool:
    """Reads the program in pieces, because the C library keeps freed memory for each thread that has used it."""
    try:
        with open(shutil.which(program) or program, "rb") as file:
            window = b""
            while _BATCHING_FUNCTION not in window and (piece := file.read(_PIECE_BYTES)):
                window = window[-len(_BATCHING_FUNCTION) :] + piece
    except OSError:
        return False
    return _BATCHING_FUNCTION in window
