"""Regenerates the lock files, which pin the version and hash of every dependency of a release (`make renew-locks`)."""

import configparser
import json
from pathlib import Path
from tempfile import TemporaryDirectory

from smeg.edges.packaging.running import GO_MODULE, LOCKS
from smeg.edges.packaging.runtime import WIREGUARD
from smeg.edges.packaging.tools import (
    ARCHITECTURES,
    BUILD_HOST,
    GLIBC,
    GO_LOCK,
    PYTHON,
    REQUIREMENTS,
    TOOLS_LOCK,
    Architecture,
    Tools,
    conda_create,
)

_HEADER = "# Written by `make renew-locks`.\n"
_BUILD_REQUIREMENTS = LOCKS / "build-requirements.txt"
"""The packages with which the Dockerfile and `make install` build smegmesh."""
_FETCH_REQUIREMENTS = LOCKS / "fetch-requirements.txt"
"""The packages with which the system's Python runs `fetch_python.py`."""
_OLDEST_SYSTEM_PYTHON = "3.10"
"""`find_lock` in from-source.sh refuses an older one."""
_CHANNEL = "https://conda.anaconda.org/conda-forge"
_GO = "1.27"
_GVISOR = "gvisor.dev/gvisor"
_WITHOUT_ICU = "pinned_packages: [icu<0]"
"""Some builds of SQLite need the large library ICU. This setting chooses a build that does not."""


def renew_locks(cache: Path) -> None:
    _lock_conda(TOOLS_LOCK, BUILD_HOST, "go-nocgo", "llvm-tools", "setuptools", "uv")
    for arch in ARCHITECTURES.values():
        _lock_conda(arch.lock, arch, "libgcc", "libstdcxx")
    tools = Tools(cache)
    _lock_python_packages(tools, REQUIREMENTS, required_packages())
    _lock_python_packages(tools, _BUILD_REQUIREMENTS, ["setuptools"])
    _lock_python_packages(tools, _FETCH_REQUIREMENTS, ["py-rattler"], _OLDEST_SYSTEM_PYTHON)
    _lock_go(tools)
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
        environment = {"CONDA_OVERRIDE_GLIBC": GLIBC, "MAMBARC": str(settings)}
        plan = json.loads(conda_create(Path(work, "unused"), arch, *arguments, **environment))
    # In this format a lock installs without the channel's index, which is larger than the packages.
    lines = [f"{_CHANNEL}/{each['subdir']}/{each['fn']}#{each['sha256']}\n" for each in plan["actions"]["LINK"]]
    lock.write_text(f"{_HEADER}@EXPLICIT\n{''.join(sorted(lines))}")


def _lock_python_packages(tools: Tools, lock: Path, packages: list[str], python: str = PYTHON) -> None:
    with TemporaryDirectory() as work:
        wanted = Path(work, "requirements.in")
        wanted.write_text("\n".join(packages))
        locked = Path(work, "requirements.txt")
        # uv lists the hashes of all files of a version. So pip can compile a package that has no wheel for a machine.
        options = ["--universal", "--generate-hashes", "--no-header", "--no-annotate"]
        tools.pip("compile", wanted, *options, f"--python-version={python}", "--output-file", locked)
        lock.write_text(_HEADER + locked.read_text())


def _lock_go(tools: Tools) -> None:
    newest = tools.go("list", "-m", "-f", "{{.Version}}", f"toolchain@go{_GO}")
    GO_LOCK.write_text(_HEADER + newest)


def _lock_wireguard(tools: Tools) -> None:
    for name in ("go.mod", "go.sum"):
        (GO_MODULE / name).unlink(missing_ok=True)
    tools.go("mod", "init", "smegmesh/netstack")
    tools.go("mod", "edit", f"-go={_GO}")
    tools.go("get", "-tool", f"{WIREGUARD}@latest")
    tools.go("mod", "tidy")  # Adds what smeg-netstack imports.
    # gVisor stays at the version that wireguard-go names, because its main branch builds only with Bazel.
    gvisor = tools.go("list", "-m", "-f", "{{.Path}}@{{.Version}}", _GVISOR).strip()
    tools.go("get", "-u", ".", "tool", gvisor)
    tools.go("mod", "tidy")
