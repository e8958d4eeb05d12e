"""Builds the bundled runtime of a release: Python, its shared libraries and packages, and the Go programs."""

import re
import shutil
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from click import ClickException

from smeg.edges.packaging import licences
from smeg.edges.packaging.folder import compile_modules
from smeg.edges.packaging.packages import INSTALL_DIR
from smeg.edges.packaging.running import GO_MODULE, LOCKS, PACKAGING
from smeg.edges.packaging.tools import GLIBC, PYTHON, REQUIREMENTS, Architecture, Tools, conda_create

WIREGUARD = "golang.zx2c4.com/wireguard"
_STDLIB = f"lib/python{PYTHON}"
_UNUSED_STDLIB = shutil.ignore_patterns(
    "__pycache__", "site-packages", "config-3*", "ensurepip", "venv", "pydoc_data", "test", "_test*", "*_test.*",
    "xx*", "_xx*", "idlelib", "tkinter", "_tkinter*", "turtle*", "curses", "_curses*", "readline.*.so",
)  # fmt: skip


def runtime(tools: Tools, arch: Architecture) -> Path:
    """The runtime's folder in the cache. It is rebuilt if a lock file or the code that builds it has changed."""
    code = [PACKAGING / f"{name}.py" for name in ("runtime", "licences", "folder", "tools")]
    inputs = [*sorted(filter(Path.is_file, LOCKS.rglob("*"))), *sorted(GO_MODULE.iterdir()), *code]
    return tools.cached(f"runtime-{arch.name}", inputs, partial(_build, tools, arch))


def _build(tools: Tools, arch: Architecture, folder: Path) -> None:
    with TemporaryDirectory(dir=folder.parent) as work:
        conda = Path(work, "conda")
        # conda embeds its prefix in the binaries, and OpenSSL loads its configuration and modules from there. So the
        # prefix must be a path that only root can write on any machine.
        conda_create(conda, arch, "--file", arch.lock, f"--relocate-prefix=/{INSTALL_DIR}")
        shutil.copytree(conda / _STDLIB, folder / _STDLIB, ignore=_UNUSED_STDLIB)
        (folder / "bin").mkdir()
        python = folder / "bin/python3"
        shutil.copy(conda / "bin/python3", python)
        _install_packages(tools, arch, folder)
        libraries = _copy_libraries(tools, conda, folder)
        tools.llvm("strip", "--strip-unneeded", python, *libraries, *folder.glob(f"{_STDLIB}/lib-dynload/*.so"))
        for name, source in (("wireguard-go", WIREGUARD), ("smeg-netstack", ".")):
            tools.go_build(source, folder / "bin" / name, arch)
        parts = [
            *licences.conda_components(conda, {str(file.relative_to(folder)) for file in (python, *libraries)}),
            *licences.python_components(folder),
            *licences.go_components(tools, WIREGUARD, "."),
        ]
        licences.write(folder, parts)
    compile_modules(tools.python, folder, folder / _STDLIB)


def _install_packages(tools: Tools, arch: Architecture, folder: Path) -> None:
    wheels = ["--only-binary=:all:", f"--python-platform={arch.name}-manylinux_{GLIBC.replace('.', '_')}"]
    tools.pip("install", "--prefix", folder, "--require-hashes", "-r", REQUIREMENTS, *wheels)


def _copy_libraries(tools: Tools, conda: Path, folder: Path) -> list[Path]:
    """Copy the transitive DT_NEEDED libraries of the folder's binaries. Python's RPATH also covers its extensions."""
    copied: list[Path] = []
    binaries = [folder / "bin/python3", *folder.rglob("*.so"), *folder.rglob("*.so.*")]
    while binaries:
        dynamic_sections = tools.llvm("readelf", "--dynamic", *binaries)
        _refuse_foreign_search_paths(dynamic_sections)
        needed = set(re.findall(r"\(NEEDED\).*\[(.+)\]", dynamic_sections))
        wanted = [folder / "lib" / name for name in sorted(needed) if (conda / "lib" / name).exists()]
        binaries = [library for library in wanted if library not in copied]
        for library in binaries:
            shutil.copy(conda / "lib" / library.name, library)
        copied += binaries
    return copied


def _refuse_foreign_search_paths(dynamic_sections: str) -> None:
    """An absolute RPATH would let any user who can create that folder inject code into the daemon."""
    for search_path in re.findall(r"\((?:RPATH|RUNPATH)\).*\[(.+)\]", dynamic_sections):
        if not all(folder.startswith("$ORIGIN") for folder in search_path.split(":")):
            raise ClickException(f"a binary would load libraries from outside the release: {search_path}")
