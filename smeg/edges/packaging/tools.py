"""The programs that build a release. micromamba fetches them from conda-forge, in locked versions."""

from __future__ import annotations

import fcntl
import hashlib
import os
import platform
import shutil
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from click import ClickException

from smeg.edges.packaging.running import LOCKS, run

PYTHON = "3.13"
"""The version of Python in a release. The package immutables has no wheel for a later version."""
REQUIREMENTS = LOCKS / "requirements.txt"
TOOLS_LOCK = LOCKS / "tools.txt"
_NFPM = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3"


@dataclass(frozen=True)
class Architecture:
    """The names of a processor for Linux, for conda, and for Go and Debian."""

    name: str
    conda: str
    go: str

    @property
    def lock(self) -> Path:
        return LOCKS / f"python-{self.name}.txt"


BUILD_HOST = Architecture("x86_64", "linux-64", "amd64")
"""The processor on which releases are built."""
ARCHITECTURES = {each.name: each for each in (BUILD_HOST, Architecture("aarch64", "linux-aarch64", "arm64"))}


def find_micromamba() -> str:
    """micromamba's own setup defines a function of the shell, and names the program in the variable MAMBA_EXE."""
    for name in ("micromamba", os.environ.get("MAMBA_EXE")):
        if name and (program := shutil.which(name)):
            return program
    raise ClickException(
        "building a release needs micromamba, which is neither on the PATH nor named by MAMBA_EXE: "
        "see `smeg-cli manual releasing`"
    )


def conda_create(folder: Path, processor: Architecture, *arguments: str | Path, **environment: str) -> str:
    options = ["--yes", "--quiet", "--no-pyc", "--override-channels", "--channel=conda-forge"]
    options += [f"--platform={processor.conda}", f"--prefix={folder}"]
    return run(find_micromamba(), "create", *options, *arguments, cwd=None, **environment)


class Tools:
    """`cache` keeps the tools, and whatever else takes long to build."""

    def __init__(self, cache: Path) -> None:
        if platform.machine() != BUILD_HOST.name:
            raise ClickException(f"the releases for all processors are built on {BUILD_HOST.name}")
        self._cache = cache.resolve()
        self.folder = self.cached(
            "tools", [TOOLS_LOCK], lambda folder: conda_create(folder, BUILD_HOST, "--no-deps", "--file", TOOLS_LOCK)
        )
        self.python = self.folder / "bin/python3"

    def cached(self, name: str, ingredients: Iterable[Path], build: Callable[[Path], object]) -> Path:
        """The folder that `build` creates. It is built again only if one of the ingredients has changed."""
        digest = hashlib.sha256(b"".join(file.read_bytes() for file in ingredients)).hexdigest()
        folder = self._cache / f"{name}-{digest[:12]}"
        self._cache.mkdir(parents=True, exist_ok=True)
        with folder.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not folder.with_suffix(".complete").exists():
                if folder.exists():
                    shutil.rmtree(folder)
                build(folder)
                folder.with_suffix(".complete").touch()
        return folder

    def llvm(self, program: str, *arguments: str | Path) -> str:
        """LLVM's programs read the binaries of all processors."""
        return run(self.folder / f"bin/llvm-{program}", *arguments)

    def go(self, *arguments: str | Path, processor: Architecture = BUILD_HOST, **environment: str) -> str:
        settings = {"CGO_ENABLED": "0", "GOTOOLCHAIN": "local", "GOROOT": "", "GOWORK": "off", "GOARCH": processor.go}
        return run(self.folder / "bin/go", *arguments, cwd=LOCKS, **settings, **environment)

    def pip(self, *arguments: str | Path, **environment: str) -> str:
        command = [self.folder / "bin/uv", "--quiet", "pip", *arguments, "--python", self.python]
        return run(*command, cwd=None, UV_LINK_MODE="copy", **environment)

    def nfpm(self) -> Path:
        built = self.cached("nfpm", [Path(__file__)], lambda to: self.go("install", _NFPM, GOBIN=str(to)))
        return built / "nfpm"
