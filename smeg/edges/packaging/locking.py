"""Regenerates the lock files, which pin the version and hash of every dependency of a release (`make renew-locks`)."""

from __future__ import annotations

import configparser
import json
from pathlib import Path
from tempfile import TemporaryDirectory

from smeg.edges.packaging.running import GO_MODULE, LOCKS
from smeg.edges.packaging.runtime import WIREGUARD
from smeg.edges.packaging.tools import (
    ARCHITECTURES,
    BUILD_HOST,
    PYTHON,
    REQUIREMENTS,
    TOOLS_LOCK,
    Architecture,
    Tools,
    conda_create,
)

_HEADER = "# Written by `make renew-locks`.\n"
_BUILD_REQUIREMENTS = LOCKS / "build-requirements.txt"
"""The packages with which the Dockerfile and `make release` build Python packages from source."""
_OLDEST_PYTHON = "3.11"
"""The lock file of the Python packages is valid for this and all later versions, on every architecture."""
_OLDEST_GLIBC = "2.28"
_OLDEST_GO = "1.24.0"
"""The first version that supports `tool` in go.mod. The Docker image and `make wireguard-go` use an unpinned Go."""
_WITHOUT_ICU = "pinned_packages: [icu<0]"
"""Some builds of SQLite need the large library ICU. This setting chooses a build that does not."""


def renew_locks(cache: Path) -> None:
    _lock_conda(TOOLS_LOCK, BUILD_HOST, "go-nocgo", "llvm-tools", "setuptools", "uv")
    for arch in ARCHITECTURES.values():
        _lock_conda(arch.lock, arch, "libgcc", "libstdcxx")
    tools = Tools(cache)
    _lock_python_packages(tools, REQUIREMENTS, required_packages())
    _lock_python_packages(tools, _BUILD_REQUIREMENTS, ["setuptools"])
    _lock_wireguard(tools)


def required_packages() -> list[str]:
    """The dependencies of smegmesh and its extras `api` and `sso`, from setup.cfg."""
    setup = configparser.ConfigParser()
    setup.read("setup.cfg")
    lists = setup["options"]["install_requires"], *(setup["options.extras_require"][name] for name in ("api", "sso"))
    return [line for text in lists for line in text.splitlines() if line]


def _lock_conda(lock: Path, arch: Architecture, *packages: str) -> None:
    with TemporaryDirectory() as work:
        (settings := Path(work, "settings.yaml")).write_text(_WITHOUT_ICU)
        arguments = ["--dry-run", "--json", f"python={PYTHON}", *packages]
        environment = {"CONDA_OVERRIDE_GLIBC": _OLDEST_GLIBC, "MAMBARC": str(settings)}
        plan = json.loads(conda_create(Path(work, "unused"), arch, *arguments, **environment))
    lines = ["{name}=={version}={build}[sha256={sha256}]\n".format_map(each) for each in plan["actions"]["LINK"]]
    lock.write_text(_HEADER + "".join(sorted(lines)))


def _lock_python_packages(tools: Tools, lock: Path, packages: list[str]) -> None:
    with TemporaryDirectory() as work:
        wanted = Path(work, "requirements.in")
        wanted.write_text("\n".join(packages))
        locked = Path(work, "requirements.txt")
        # uv lists the hashes of all files of a version. So pip can compile a package that has no wheel for a machine.
        options = ["--universal", "--generate-hashes", "--no-header", "--no-annotate"]
        tools.pip("compile", wanted, *options, f"--python-version={_OLDEST_PYTHON}", "--output-file", locked)
        lock.write_text(_HEADER + locked.read_text())


def _lock_wireguard(tools: Tools) -> None:
    for name in ("go.mod", "go.sum"):
        (GO_MODULE / name).unlink(missing_ok=True)
    tools.go("mod", "init", "smegmesh/netstack")
    tools.go("mod", "edit", f"-go={_OLDEST_GO}")
    tools.go("get", "-tool", f"{WIREGUARD}@latest")
    tools.go("mod", "tidy")  # Adds what smeg-netstack imports.
