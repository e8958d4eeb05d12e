"""Finds the installed wireguard-go executables, and chooses the newest, because old versions are slow.

It also defines the paths and the stop timeout that the daemon and its root helper share for these processes.
"""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from smeg.edges.system.daemon_user import User
from smeg.edges.system.shortages import suppress_unless_shortage

SOCKET_FOLDER = Path("/var/run/wireguard")
TUN = "/dev/net/tun"
STOP_SECONDS = 3.0
"""The time between SIGTERM and SIGKILL."""
DEFAULT_NAME = "wireguard-go"
NAMES = (DEFAULT_NAME, "wireguard")
"""The name in packages, and the name that `go install` gives it."""
BUNDLED_FOLDER = f"{sys.prefix}/bin"
"""Holds the bundled wireguard-go. It is searched first, because older builds report the same version."""
EXTRA_FOLDERS = ("/usr/lib/smegmesh", "/usr/local/bin", "/usr/local/sbin")
"""Folders that are searched after those in PATH, because services often have a short PATH."""
FIRST_BATCHING_VERSION = (0, 0, 20250522)
"""From this version on, wireguard-go batches packets (GSO and GRO), for about five times the throughput."""
_BATCHING_FUNCTION = b"handleVirtioRead"
"""A symbol of the batching code. Snapshot builds all report version 0.0.20230223, with or without batching."""
_CHUNK_BYTES = 32 * 1024
_VERSION_TIMEOUT_SECONDS = 5.0
_VERSION = re.compile(rb"wireguard-go v?(\d+)\.(\d+)\.(\d+)")

Version = tuple[int, int, int]


def socket_path(interface: str) -> Path:
    return SOCKET_FOLDER / f"{interface}.sock"


def choose_program(program: str) -> str:
    """Resolve the setting `wireguardProgram`. The default name means the newest installed version."""
    if program != DEFAULT_NAME:
        return program
    candidates = installed_programs()
    if len(candidates) == 1:
        return candidates[0]
    # Among equal versions, `max` keeps the first one found.
    return max(candidates, key=lambda path: query_version(path) or (0, 0, 0), default=program)


def installed_programs() -> list[str]:
    """The paths in search order. Runs `--version` on each `wireguard`, because that may be an unrelated tool."""
    folders = [BUNDLED_FOLDER, *os.environ.get("PATH", os.defpath).split(os.pathsep), *EXTRA_FOLDERS]
    candidates = (str(Path(folder, name)) for folder in folders if folder.startswith("/") for name in NAMES)
    by_real_path: dict[str, str] = {}
    for path in filter(shutil.which, candidates):
        # A symbolic link such as /bin may lead to the same executable twice.
        by_real_path.setdefault(os.path.realpath(path), path)
    return [path for path in by_real_path.values() if Path(path).name == DEFAULT_NAME or query_version(path)]


def query_version(program: str, user: User | None = None, descriptors: Sequence[int] = ()) -> Version | None:
    """Like `read_version`, but None also if the program cannot be run."""
    try:
        return read_version(program, user, descriptors)
    except OSError, subprocess.TimeoutExpired:
        return None


def read_version(program: str, user: User | None = None, descriptors: Sequence[int] = ()) -> Version | None:
    """Run `program --version` as `user`, passing it `descriptors`. None if it is not wireguard-go. A snapshot build
    with batching counts as `FIRST_BATCHING_VERSION`. Raises `OSError` and `subprocess.TimeoutExpired`."""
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
    match = _VERSION.match(output)
    if match is None:
        return None
    reported = int(match[1]), int(match[2]), int(match[3])
    is_batching_snapshot = reported < FIRST_BATCHING_VERSION and _has_batching(program)
    return FIRST_BATCHING_VERSION if is_batching_snapshot else reported


def _has_batching(program: str) -> bool:
    """Search the executable in small chunks, because malloc would keep a large freed buffer in a per-thread arena."""
    window = b""
    with suppress_unless_shortage(), open(shutil.which(program) or program, "rb") as file:
        while _BATCHING_FUNCTION not in window:
            chunk = file.read(_CHUNK_BYTES)
            if not chunk:
                break
            # The symbol may span two chunks.
            window = window[-len(_BATCHING_FUNCTION) :] + chunk
    return _BATCHING_FUNCTION in window
