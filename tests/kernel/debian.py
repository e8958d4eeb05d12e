"""Fetches Debian's packages with the host's apt, and unpacks them without installing them."""

import os
import shutil
import subprocess
from collections.abc import Mapping
from functools import cache
from pathlib import Path

from scenarios.real.installed import path
from tests.helpers.cache import BUILD_SECONDS


class NoGuestError(Exception):
    """A guest cannot be built on this machine. The message says why."""


def run(*argv: str | Path, folder: Path | None = None) -> str:
    """Run one step of a build, and return its output. Raises `NoGuestError`."""
    try:
        done = subprocess.run(
            argv,
            cwd=folder,
            env=os.environ | {"PATH": path(), "LC_ALL": "C"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=BUILD_SECONDS,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise NoGuestError(str(error)) from error
    if done.returncode:
        command = " ".join(map(str, argv[:3]))
        raise NoGuestError(f"`{command}` ended with status {done.returncode}:\n{done.stderr[-3000:]}")
    return done.stdout


def require(packages: Mapping[str, str]) -> None:
    """`packages` names the Debian package of each program. Raises `NoGuestError` if a program is missing."""
    if missing := sorted({packages[each] for each in packages if shutil.which(each, path=path()) is None}):
        raise NoGuestError(f"programs are missing: sudo apt-get install {' '.join(missing)}")


@cache
def update_lists() -> None:
    """apt's lists may be old or missing. Only root can renew them."""
    if shutil.which("apt-get") is None:
        raise NoGuestError("the guest's kernel comes from Debian's packages, and this machine has no apt")
    if os.geteuid() == 0:
        run("apt-get", "update", "-qq")


def versions(package: str) -> list[str]:
    """The versions of a package that apt can fetch, the newest first."""
    return [line.split("|")[1].strip() for line in run("apt-cache", "madison", package).splitlines()]


def unpack(package: str, folder: Path) -> None:
    """`package` is a name, or `name=version`. Raises `NoGuestError`."""
    run("apt-get", "download", "-qq", "-o", "APT::Sandbox::User=root", package, folder=folder)
    (archive,) = folder.glob("*.deb")
    run("dpkg-deb", "--extract", archive, folder)
    archive.unlink()
