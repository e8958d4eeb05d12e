"""The cache of test machines and guest kernels: folders that take long to build, kept outside the repository."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "smegmesh" / "machines"
BUILD_SECONDS = 1200
"""The longest that one step of a build may take, unless it is emulated."""


def cached(name: str, ingredients: Iterable[str | bytes], build: Callable[[Path], None]) -> Path:
    """The folder that `build` fills. It is built again only if the ingredients have changed.

    Of several processes one builds, and the others wait for it. The folder gets its name when it is complete.
    """
    digest = hashlib.sha256()
    for ingredient in ingredients:
        digest.update(hashlib.sha256(ingredient.encode() if isinstance(ingredient, str) else ingredient).digest())
    folder = CACHE / f"{name}-{digest.hexdigest()[:12]}"
    # The trees hold programs with the setuid bit, which get no security updates. So only root may enter.
    CACHE.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _lock_of(folder).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            unfinished = folder.with_name(f"{folder.name}.unfinished")
            if unfinished.exists():
                shutil.rmtree(unfinished)
            unfinished.mkdir()
            unfinished.chmod(0o755)
            build(unfinished)
            unfinished.rename(folder)
    return folder


def forget_unused(name: str, seconds: float) -> None:
    """Delete the folders of this name that nobody has asked for in so many seconds."""
    for lock_file in CACHE.glob(f"{name}-*.lock"):
        folder = lock_file.with_suffix("")
        if folder.exists() and time.time() - lock_file.stat().st_mtime > seconds:
            with lock_file.open("a") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                if folder.exists():
                    shutil.rmtree(folder.rename(folder.with_name(f"{folder.name}.unfinished")))


def _lock_of(folder: Path) -> Path:
    return folder.with_name(f"{folder.name}.lock")


def build_step(
    script: str, arguments: Sequence[str | Path], *, network: bool = True, seconds: float = BUILD_SECONDS
) -> None:
    """Run a shell script. Its mounts and its processes end with it, and with this process."""
    namespaces = ["--mount", "--pid", "--fork", "--kill-child", "--mount-proc", *([] if network else ["--net"])]
    command = ["setpriv", "--pdeathsig=KILL", "unshare", *namespaces, "sh", "-euc", script, "sh", *map(str, arguments)]
    done = subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        umask=0o022,
        timeout=seconds,
        check=False,
    )
    if done.returncode:
        raise RuntimeError(f"a step of the build ended with status {done.returncode}:\n{done.stdout[-6000:]}")
