"""Brings the programs of a release back from the history of the repository."""

import compileall
import subprocess
import sys
import venv
from collections.abc import Mapping
from pathlib import Path

import pytest

from scenarios.real.installed import path
from tests.helpers.left_out import need
from tests.released.kept import COMMITS

SOURCES = Path(__file__).parents[2]
PROGRAMS = {"smeg-node": "actors.program", "smeg-cli": "smeg.cli.main", "smeg-api": "smeg.api.main"}
Environment = Mapping[str, str]
# The clone may belong to another user than the one who runs the tests.
_GIT = ("git", "-c", "safe.directory=*")


def commit_of(release: int, sources: Path = SOURCES) -> str:
    """The commit of a release. Skips the test if the history of these sources does not have the commit."""
    # Without this check, git would use any repository in which the folder lies.
    if not (sources / ".git").exists():
        pytest.skip("needs the code of a release, which a source archive lacks; `git clone` gets it")
    need("git")
    if subprocess.run([*_GIT, "cat-file", "-e", COMMITS[release]], cwd=sources, capture_output=True).returncode:
        pytest.skip("needs the code of a release, which a shallow clone lacks; `git fetch --unshallow` gets it")
    return COMMITS[release]


def install(release: int, folder: Path) -> Environment:
    """Install the programs of a release into a new virtual environment. It shares the installed packages of this
    one. Returns the environment variables with which the programs are found."""
    command = [*_GIT, "archive", commit_of(release), "smeg", "actors", "scenarios"]
    archive = subprocess.run(command, cwd=SOURCES, stdout=subprocess.PIPE, check=True)
    (folder / "source").mkdir()
    subprocess.run(["tar", "-x", "-C", folder / "source"], input=archive.stdout, check=True)
    venv.create(folder, symlinks=True)
    (packages,) = folder.glob("lib/python*/site-packages")
    shared = [entry for entry in sys.path if Path(entry).name in ("site-packages", "dist-packages")]
    (packages / "release.pth").write_text("\n".join([str(folder / "source"), *shared]) + "\n")
    for name, module in PROGRAMS.items():
        program = folder / "bin" / name
        program.write_text(f"#!{folder}/bin/python\nfrom {module} import main\nmain()\n")
        program.chmod(0o755)
    return {"PATH": f"{folder}/bin:{path()}"}


def python(release: Environment) -> str:
    """The interpreter that imports the modules of a release."""
    return f"{release['PATH'].partition(':')[0]}/python"


def launcher(environment: Environment) -> list[str]:
    """The command with which `Node.start` runs the daemon that this environment finds."""
    return ["env", *(f"{name}={value}" for name, value in environment.items())]


def compile_sources(sources: Path) -> None:
    """Write the bytecode, as an installation does, so that no start of a program has to compile."""
    for package in ("smeg", "actors"):
        compileall.compile_dir(sources / package, quiet=1)
