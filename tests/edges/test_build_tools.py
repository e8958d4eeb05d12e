"""Which build tools `needs.sh` asks for on each platform. `make test-arm` builds with them on armhf."""

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from smeg.edges.packaging.running import PACKAGING
from smeg.edges.packaging.tools import REQUIREMENTS

TOP = Path(__file__).parents[2]
NEEDS = TOP / PACKAGING / "needs.sh"
HF, I386 = "arm-linux-gnueabihf", "i386-linux-gnu"
C = set("python3.14-venv gcc libc6-dev python3.14-dev g++ cmake make pkg-config libffi-dev libzmq3-dev".split())  # noqa: SIM905
RUST = {"cargo", "rustc", "libssl-dev"}

PYTHON = """
import platform, sys, sysconfig
platform.machine, platform.libc_ver = lambda: {machine!r}, lambda: ("glibc", {glibc!r})
sysconfig.get_config_var, sysconfig.get_path = lambda _: {multiarch!r}, lambda _: "/nonexistent"
sys.maxsize, sys.version_info, sys.modules["ensurepip"] = 2**{bits} // 2 - 1, (3, 14), None
print("Python 3.14.0") if sys.argv[1] == "--version" else exec(sys.argv[2])
"""


class Host:
    """A Debian without build tools, whose apt has no lists yet. After an update it offers the packages in `offers`."""

    def __init__(self, folder: Path, machine: str, multiarch: str, glibc: str = "2.36", **offers: str) -> None:
        self.folder = folder
        for name in ("sh", "sort", "head", "tail", "sed", "cut", "mktemp", "mkdir", "rm", "timeout", "dirname"):
            (folder / name).symlink_to(shutil.which(name))
        bits = 64 if "64" in multiarch else 32
        facts = {"machine": machine, "multiarch": multiarch, "glibc": glibc, "bits": bits}
        self._write("python3.py", PYTHON.format(**facts))
        self.add("python3", f'exec {shlex.join([sys.executable, "-IS", str(folder / "python3.py")])} "$@"')
        self.add("id", "echo 0")
        self.add("uname", "echo Linux")
        self.add("apt-get", f'echo "$*" >>{folder}/apt.log')
        answers = "".join(f"*Lists*{name}) echo '  Candidate: {to}' ;; " for name, to in offers.items())
        self.add("apt-cache", f'case "$*" in {answers}esac')

    def _write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text)
        (self.folder / name).chmod(0o755)

    def add(self, name: str, script: str = "") -> None:
        self._write(name, f"#!/bin/sh\n{script}\n")

    def needs(self, *options: str) -> subprocess.CompletedProcess[str]:
        command = ["sh", NEEDS, *options, "python", "python3"]
        return subprocess.run(command, env={"PATH": str(self.folder)}, capture_output=True, text=True, check=False)

    def listed(self, key: str) -> set[str]:
        done = self.needs("--list")
        assert (done.returncode, done.stderr) == (0, "")
        return set(re.findall(rf"(?m)^{key}=(.*)", done.stdout))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("machine", "multiarch", "glibc", "expected"),
    [
        ("armv7l", HF, "2.36", C),
        ("aarch64", HF, "2.36", C),
        ("armv8l", HF, "2.31", C),
        ("armv7l", HF, "2.28", C | RUST),
        ("armv7l", "arm-linux-gnueabi", "2.36", C | RUST),
        ("armv6l", HF, "2.36", C | RUST),
        ("x86_64", I386, "2.36", C | RUST),
        ("aarch64", "aarch64-linux-gnu", "2.36", {"python3.14-venv"}),
    ],
)
def test_a_platform_gets_the_tools_for_its_packages_without_wheels(tmp_path, machine, multiarch, glibc, expected):
    assert Host(tmp_path, machine, multiarch, glibc, rustc="1.100.0+dfsg1-1").listed("will_install") == expected


@pytest.mark.slow
@pytest.mark.parametrize(("usual", "suffix"), [("1.63.0+dfsg1-2", "-web"), ("1.85.0+dfsg3-1", "")])
def test_debians_newer_rust_is_taken_only_if_the_usual_one_is_too_old(tmp_path, usual, suffix):
    host = Host(tmp_path, "i686", I386, **{"rustc": usual, "rustc-web": "1.96.0+dfsg1-1~deb12u1"})
    assert host.listed("will_install") == C | {f"cargo{suffix}", f"rustc{suffix}", "libssl-dev"}


@pytest.mark.slow
def test_an_old_rust_is_refused_before_any_change_and_one_from_rustup_is_accepted(tmp_path):
    host = Host(tmp_path, "armv6l", HF, rustc="1.85.0+dfsg3-1")
    host.add("cargo")
    host.add("rustc", "echo rustc 1.63.0")
    (problem,) = host.listed("missing")
    assert "Rust 1.95 or later with cargo (installed: 1.63.0, in apt: 1.85.0)" in problem
    refusal = host.needs()
    assert (refusal.returncode, refusal.stderr) == (1, f"{problem}\n")
    for call in (tmp_path / "apt.log").read_text().splitlines():
        assert re.search(r"Dir::State::Lists=/var/tmp/.* update$", call)

    host.add("rustc", "echo 'rustc 1.95.0 (0123abcde 2026-04-14)'")
    assert (host.listed("missing"), host.listed("will_install")) == (set(), C | {"libssl-dev"})


def test_the_facts_about_rust_are_those_of_the_locked_versions():
    described = set(re.findall(r"[\w-]+==[\d.]*\d", NEEDS.read_text()))
    locked = set(re.findall(r"(?m)^(?:cryptography|orjson|pydantic-core)==\S+", (TOP / REQUIREMENTS).read_text()))
    assert described == locked, "compare `rust_package` with the new wheels, and with `rust-version` in each Cargo.toml"
