"""`make install` says what is wrong with a Python before it changes anything."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

TOP = Path(__file__).parents[1]
PYTHON = """#!{real} -S
import platform, sys, sysconfig
sysconfig.get_path = lambda _: {headers!r}
sys.base_prefix, sys._base_executable, platform.machine = "/usr", "/usr/bin/python3", lambda: "x86_64"
sys.version_info = 3, 14
{difference}
if sys.argv[1] == "--version":
    print("Python %d.%d" % sys.version_info[:2])
elif sys.argv[1] != "-c":
    sys.exit("the installation begins")
elif "ensurepip" not in sys.argv[2]:
    program, sys.argv = sys.argv[2], ["-c", *sys.argv[3:]]
    exec(program)
"""
"""Answers questions as a Python of the system would, but for one difference. It installs nothing."""
WITH_SYSTEMD = 'mount -t tmpfs tmpfs /run && mkdir -p /run/systemd/system && exec "$@"'
WITHOUT_SYSTEMD = 'mount -t tmpfs tmpfs /run && exec "$@"'
IN_HOME = 'sys.base_prefix = "/home/ann/miniconda3"'
ACCEPTED = "only root can change the installation"
"""The check that follows those of Python and the prefix."""


def install(
    folder: Path, difference: str, machine: str = WITH_SYSTEMD, prefix: str = "/run/smegmesh", cc: str = "true"
) -> str:
    """The errors of `make install`, for a user who cannot install packages. `cc` stands in for the compiler."""
    private = ["unshare", *([] if os.geteuid() == 0 else ["--user", "--map-root-user"]), "--mount"]
    if shutil.which("make") is None or subprocess.run([*private, "true"], check=False).returncode:
        pytest.skip("needs make, and root or user namespaces")
    programs = {
        "python": PYTHON.format(real=os.path.realpath(sys.executable), difference=difference, headers=str(folder)),
        "Python.h": "",
        "id": "#!/bin/sh\necho 1000\n",
        "cc": f"#!/bin/sh\n{cc}\n",
    }
    for name, text in programs.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    make = ["make", "-C", str(TOP), "install", f"PYTHON={folder}/python", f"PREFIX={prefix}"]
    environment = {"PATH": f"{folder}:{os.environ['PATH']}"}
    done = subprocess.run([*private, "sh", "-c", machine, "sh", *make], env=environment, capture_output=True, text=True)
    assert done.returncode != 0
    return done.stderr


def test_an_old_python_is_refused_with_the_version_that_is_needed(tmp_path: Path) -> None:
    said = install(tmp_path, "sys.version_info = 3, 13")
    assert "needs Python 3.14" in said
    assert "is Python 3.13" in said
    assert ACCEPTED not in said


@pytest.mark.slow
@pytest.mark.parametrize(
    ("difference", "prefix", "hidden"),
    [(IN_HOME, "/run/smegmesh", "/home/ann/miniconda3"), ("", "/run/user/7/smegmesh", "/run/user/7/smegmesh")],
)
def test_what_the_service_could_not_see_is_refused(tmp_path: Path, difference: str, prefix: str, hidden: str) -> None:
    said = install(tmp_path, difference, prefix=prefix)
    assert f"systemd hides home folders and /tmp from it, and so {hidden}" in said
    assert re.search("Run make with PYTHON=|micromamba create" if difference else "choose another prefix", said)
    assert ACCEPTED not in said


def test_without_systemd_a_python_in_a_home_folder_will_do(tmp_path: Path) -> None:
    assert ACCEPTED in install(tmp_path, IN_HOME, WITHOUT_SYSTEMD)


@pytest.mark.slow
def test_a_compiler_is_asked_for_only_where_packages_have_no_wheel(tmp_path: Path) -> None:
    assert ACCEPTED in install(tmp_path, "", cc="exit 127")
    said = install(tmp_path, "sys.maxsize = 2**31 - 1", cc="exit 127")
    assert all(package in said for package in ("gcc", "libffi-dev", "libzmq3-dev"))
    assert ACCEPTED not in said
