"""Finds the program `smeg-netstack`, and builds it with Go for an installation that lacks it, such as a wheel.

A build is named after the hash of its source, so an upgrade does not use an outdated one.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

from smeg.default_paths import cache_folder
from smeg.edges.disk.files import store_errors
from smeg.edges.system.userspace_mode import HELPER
from smeg.problems.interfaces import NO_BACKEND

SOURCE = Path(__file__).with_name("go")


def helper_program() -> str:
    """Raises `LocalError`."""
    if found := _find():
        return found
    raise NO_BACKEND.error(f"userspace networking needs the program {HELPER}, which is not installed", "netstack")


def build_if_missing(announce: Callable[[str], None]) -> None:
    """Raises `LocalError` unless the helper exists afterwards."""
    if _find() is None and (go := shutil.which("go")):
        announce(f"building {HELPER} with Go, which may take some minutes")
        paths = _build_paths()
        _build(go, paths[0] if os.access(paths[0].parent, os.W_OK) else paths[-1])
    helper_program()


def _find() -> str | None:
    if bundled := shutil.which(HELPER, path=f"{sys.prefix}/bin"):
        return bundled
    return next(filter(None, map(shutil.which, (*map(str, _build_paths()), HELPER))), None)


def _build_paths() -> list[Path]:
    """In the installation, or else in an ordinary user's cache."""
    digest = sha256(b"\0".join(file.read_bytes() for file in sorted((*SOURCE.glob("*.go"), *SOURCE.glob("go.*")))))
    folders = Path(sys.prefix, "bin"), cache_folder(os.environ) if os.geteuid() else None
    return [folder / f"{HELPER}-{digest.hexdigest()[:12]}" for folder in folders if folder]


def _build(go: str, program: Path) -> None:
    environment = {**os.environ, "CGO_ENABLED": "0", "GOWORK": "off", "GOOS": "", "GOARCH": ""}
    with store_errors(f"build {program}"):
        program.parent.mkdir(0o700, parents=True, exist_ok=True)
        with TemporaryDirectory(dir=program.parent) as work:
            built = Path(work, HELPER)
            argv = go, "build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-o", str(built)
            done = subprocess.run(argv, cwd=SOURCE, env=environment, capture_output=True, errors="replace")
            if done.returncode:
                reason = done.stderr.strip().rpartition("\n")[2].strip()
                raise NO_BACKEND.error(f"Go could not build {HELPER}: {reason}", "build")
            built.chmod(0o755)
            built.replace(program)
        for outdated in set(program.parent.glob(f"{HELPER}-{'[0-9a-f]' * 12}")) - {program}:
            outdated.unlink(missing_ok=True)
