"""Finds the program `smeg-netstack`, and builds it with Go for an installation that lacks it, such as a wheel.

A helper prints the hash of its source. One that was built from another source is used only if there is no other.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from hashlib import sha256
from itertools import filterfalse
from pathlib import Path
from tempfile import TemporaryDirectory

from smeg.edges.disk.files import store_errors
from smeg.edges.system.userspace_mode import HELPER
from smeg.errors import LocalError, Problem
from smeg.problems.interfaces import NETSTACK_OUTDATED, NO_BACKEND
from smeg.util.default_paths import cache_folder

SOURCE = Path(__file__).with_name("go")
PATCHED_GO = "patched-go.sh"
"""The script in `SOURCE` that runs Go with a patched wireguard-go."""
_ANSWER_SECONDS = 10.0


def helper_program() -> str:
    """The helper of this version, or else an outdated one. Raises `LocalError`."""
    installed = _installed()
    if not installed:
        message = f"userspace networking needs the program {HELPER}, which is not installed"
        raise NO_BACKEND.error(message, "netstack")
    return next(filterfalse(is_outdated, installed), installed[0])


def build_if_missing(announce: Callable[[str], None], warn: Callable[[str], None] = lambda text: None) -> None:
    """Build the helper unless that of this version exists. Raises `LocalError` if there is none at all afterwards."""
    installed = _installed()
    if not all(map(is_outdated, installed)):
        return

    if go := shutil.which("go"):
        announce(f"building {HELPER} with Go, which may take some minutes")
        paths = _build_paths()
        is_installation_writable = os.access(paths[0].parent, os.W_OK)
        try:
            _build(go, paths[0] if is_installation_writable else paths[-1])
        except LocalError as error:
            if not installed:
                raise
            warn(error.problem.message)

    program = helper_program()
    if is_outdated(program):
        warn(str(outdated_problem(program)))


def outdated_problem(program: str) -> Problem:
    return NETSTACK_OUTDATED.problem(f"{program} was built for another version of smegmesh")


def is_outdated(program: str) -> bool:
    """Whether this helper was built from another source. One that prints no hash was, too."""
    try:
        done = subprocess.run(
            [program, "--source-hash"], stdin=subprocess.DEVNULL, capture_output=True, env={}, timeout=_ANSWER_SECONDS
        )
    except OSError, subprocess.TimeoutExpired:
        return False  # Its source is unknown. If it cannot run, starting it reports why.
    return done.stdout.strip() != _source_hash().encode()


def _installed() -> list[str]:
    """The helpers that exist, the preferred one first."""
    candidates = [f"{sys.prefix}/bin/{HELPER}", *map(str, _build_paths()), HELPER]
    found = [shutil.which(candidate) for candidate in candidates]
    return list(dict.fromkeys(path for path in found if path))


def _source_hash() -> str:
    """`go/source.go` computes the same hash."""
    code = set(SOURCE.glob("*.go")) - {SOURCE / "unpatched.go"}
    files = sorted((*code, SOURCE / "go.mod", SOURCE / "go.sum", SOURCE / PATCHED_GO))
    return sha256(b"\0".join(file.read_bytes() for file in files)).hexdigest()[:12]


def _build_paths() -> list[Path]:
    """In the installation, or else in an ordinary user's cache."""
    user_cache = cache_folder(os.environ) if os.geteuid() != 0 else None
    folders = [Path(sys.prefix, "bin"), user_cache]
    return [folder / f"{HELPER}-{_source_hash()}" for folder in folders if folder]


def _build(go: str, program: Path) -> None:
    # The script needs the system's basic commands, whatever the caller's PATH is.
    path = os.pathsep.join([*os.get_exec_path(), os.defpath])
    environment = {**os.environ, "PATH": path, "GO": os.path.abspath(go), "GOOS": "", "GOARCH": ""}
    with store_errors(f"build {program}"):
        program.parent.mkdir(0o700, parents=True, exist_ok=True)
        with TemporaryDirectory(dir=program.parent) as work:
            built = Path(work, HELPER)
            argv = "sh", PATCHED_GO, "build", "-o", str(built)
            done = subprocess.run(argv, cwd=SOURCE, env=environment, capture_output=True, errors="replace")
            if done.returncode:
                reason = done.stderr.strip().rpartition("\n")[2].strip()
                raise NO_BACKEND.error(f"Go could not build {HELPER}: {reason}", "build")
            built.chmod(0o755)
            built.replace(program)

        any_hash = "[0-9a-f]" * 12
        all_builds = set(program.parent.glob(f"{HELPER}-{any_hash}"))
        for outdated in all_builds - {program}:
            outdated.unlink(missing_ok=True)
