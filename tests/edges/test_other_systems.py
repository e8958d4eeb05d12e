"""A missing package is named as the machine's distribution names it. A PATH with a few programs imitates each one."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from smeg.edges.packaging.running import PACKAGING
from smeg.edges.system.install_hints import install_hint

TOP = Path(__file__).parents[2]
PYTHON = """#!{real} -IS
import platform, sys, sysconfig
platform.machine, platform.libc_ver = lambda: {machine!r}, lambda: ("glibc", "2.41")
sysconfig.get_config_var, sysconfig.get_path = lambda _: "", lambda _: "/nonexistent"
sys.maxsize, sys.version_info, sys.modules["ensurepip"], sys.modules["venv"] = 2**63 - 1, {version}, {ensurepip}, sys
print("Python %d.%d.0" % sys.version_info) if sys.argv[1] == "--version" else exec(sys.argv[2])
"""


class System:
    """A machine on which root has only a shell and this package manager, which must never run."""

    def __init__(self, folder: Path, manager: str) -> None:
        self.folder = folder
        for name in ("sh", "sort", "head", "sed", "cut", "dirname"):
            (folder / name).symlink_to(shutil.which(name))
        self.add("id", "echo 0")
        self.add("uname", "echo Linux")
        self.add(manager, f"echo >{folder}/installed")

    def add(self, name: str, script: str = "") -> None:
        self._write(name, f"#!/bin/sh\n{script}\n")

    def add_python(self, name: str, minor: int, machine: str = "x86_64", ensurepip: str = "sys") -> None:
        self._write(name, PYTHON.format(real=sys.executable, version=(3, minor), machine=machine, ensurepip=ensurepip))

    def _write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text)
        (self.folder / name).chmod(0o755)

    def needs(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = ["sh", TOP / PACKAGING / "needs.sh", *arguments]
        environment = {"PATH": str(self.folder)}
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False)
        assert not (self.folder / "installed").exists()
        return done

    def refusal(self, *arguments: str) -> str:
        done = self.needs(*arguments)
        assert done.returncode == 1
        return done.stderr


@pytest.mark.parametrize(
    ("manager", "command"),
    [
        ("dnf", "dnf install hostname iproute util-linux"),
        ("pacman", "pacman -S --needed inetutils iproute2 util-linux"),
        ("zypper", "zypper install hostname iproute2 util-linux"),
    ],
)
def test_the_command_that_installs_missing_programs_is_named_but_not_run(tmp_path, manager, command):
    system = System(tmp_path, manager)
    wanted = ("programs", "ip:iproute2", "hostname:hostname", "mount:mount", "unshare:util-linux", "sh:dash")
    remedy = f"packages are missing; run: sudo {command}\n"
    assert system.refusal(*wanted) == remedy
    assert system.needs("--list", *wanted).stdout == f"missing={remedy}"


def test_all_packages_of_the_demo_and_the_quick_tests_have_other_names(tmp_path):
    recipes = re.findall(r"(?m)^(?:demo|quick)-packages:.*\n((?:\t.*\n)+)", (TOP / "Makefile").read_text())
    wanted = re.findall(r"[\w-]+:[\w-]+", "".join(recipes))
    assert "ip:iproute2" in wanted
    assert "Debian" not in System(tmp_path, "dnf").refusal("programs", *wanted)


@pytest.mark.parametrize(("manager", "package"), [("dnf", "dnsmasq-base"), ("apk", "iproute2")])
def test_a_name_that_is_only_known_for_debian_is_not_put_into_a_command(tmp_path, manager, package):
    said = System(tmp_path, manager).refusal("programs", f"absent:{package}")
    assert said == f"packages are missing; install the equivalents of Debian's {package}\n"


def test_wireguard_go_is_asked_for_until_make_has_built_it(tmp_path):
    system = System(tmp_path, "dnf")
    assert "run: make wireguard-go" in system.refusal("programs", "wireguard-go:wireguard-go")
    (tmp_path / ".venv/bin").mkdir(parents=True)
    system.add(".venv/bin/wireguard-go")
    assert system.needs("programs", "wireguard-go:wireguard-go").returncode == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("manager", "python", "command"),
    [
        ("dnf", "python3", "dnf install gcc glibc-devel python3-devel "),
        ("dnf", "python3.14", "dnf install gcc glibc-devel python3.14-devel "),
        ("pacman", "python3", "pacman -S --needed gcc glibc python "),
        ("zypper", "python3", "zypper install gcc glibc-devel python314-devel "),
    ],
)
def test_a_python_that_has_to_compile_gets_its_own_headers(tmp_path, manager, python, command):
    system = System(tmp_path, manager)
    system.add_python(python, 14, machine="riscv64")
    assert f"run: sudo {command}" in system.needs("--list", "python", python).stdout


@pytest.mark.slow
def test_all_build_tools_have_other_names(tmp_path):
    system = System(tmp_path, "zypper")
    system.add_python("python3", 14, machine="riscv64", ensurepip="None")
    listed = system.needs("--list", "python", "python3").stdout
    assert "libopenssl-devel" in listed
    assert "Debian" not in listed


@pytest.mark.parametrize(
    ("manager", "command"),
    [
        ("apt-get", "sudo apt-get install python3.14 python3.14-venv`; otherwise get micromamba"),
        ("dnf", "sudo dnf install python3.14`; otherwise get micromamba"),
        ("pacman", ": get micromamba"),
        ("zypper", "sudo zypper install python314`; otherwise get micromamba"),
    ],
)
def test_an_old_python_is_refused_with_the_command_for_a_newer_one(tmp_path, manager, command):
    system = System(tmp_path, manager)
    system.add("python3", "echo Python 3.9.2")
    assert command in system.refusal("python", "python3")
    assert command in system.refusal("python")
    assert command in system.needs("no-python").stdout


@pytest.mark.parametrize(
    ("default", "chosen"), [("3.11.2", "python3.14"), ("3.15.0", "python3.14"), ("3.14.8", "python3"), ("3.15.0", "")]
)
def test_make_takes_the_python_that_the_project_names(tmp_path, default, chosen):
    system = System(tmp_path, "apt-get")
    system.add("python3", f"echo Python {default}")
    system.add("python3.14", "echo Python 3.14.8" if chosen == "python3.14" else "exit 127")
    make = [shutil.which("make") or pytest.skip("needs make"), "-sC", TOP, "--eval=show:;$(info $(PYTHON))", "show"]
    shown = subprocess.check_output(make, env={"PATH": str(tmp_path)}, text=True)
    assert Path(shown.strip()).name == chosen


@pytest.mark.parametrize(
    ("script", "python", "reason"),
    [
        ("echo Python 3.9.2", "python3", "is Python 3.9.2"),
        ("echo no such version >&2; exit 127", "python3", "does not start"),
        ("", "python3.15", "is not installed"),
    ],
)
def test_a_suitable_python_that_is_already_installed_is_named(tmp_path, script, python, reason):
    system = System(tmp_path, "apt-get")
    system.add("python3", script)
    system.add("python3.14", "echo Python 3.14.8")
    remedy = f"Run make with PYTHON={tmp_path}/python3.14"
    assert system.refusal("python", python).endswith(f"needs Python 3.14, and {python} {reason}.\n{remedy}\n")


@pytest.mark.parametrize("wanted", [("python", "python3"), ("programs", "ip:iproute2")])
def test_another_kernel_is_refused_before_anything_else(tmp_path, wanted):
    system = System(tmp_path, "apt-get")
    system.add("uname", "echo Darwin")
    assert system.refusal(*wanted).startswith("smegmesh needs Linux, and this machine runs Darwin.")


@pytest.mark.parametrize(
    ("manager", "package", "hint"),
    [
        ("apt-get", "openssh-client", "run `sudo apt-get update && sudo apt-get install openssh-client`"),
        ("dnf", "openssh-client", "run `sudo dnf install openssh-clients`"),
        ("pacman", "iputils-ping", "run `sudo pacman -S --needed iputils`"),
        ("yum", "iproute2", "run `sudo yum install iproute`"),
        ("zypper", "graphviz", "run `sudo zypper install graphviz`"),
        ("apk", "iputils-ping", "get the package that Debian calls iputils-ping"),
    ],
)
def test_a_hint_has_the_command_of_this_host(tmp_path, monkeypatch, manager, package, hint):
    System(tmp_path, manager)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert install_hint(package) == hint
