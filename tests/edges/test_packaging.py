"""Manifests, locks, sources and tools. The installer and the built files are tested on whole machines."""

import os
import re
import subprocess
import tarfile
from pathlib import Path

import pytest
from click import ClickException
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from smeg.edges.packaging.locking import required_packages
from smeg.edges.packaging.running import PACKAGING
from smeg.edges.packaging.tools import REQUIREMENTS, find_micromamba
from smeg.edges.system.installation import FROM_SOURCE, SOURCES_FOLDER, Manifest

TOP = Path(__file__).parents[2]


def build(version: str, commit_time: int) -> Manifest:
    return Manifest(version, commit_time, "source", "hash", "x86_64", True, "1.1")


def test_builds_are_ordered_by_their_version_and_then_by_their_commit() -> None:
    assert build("1.9.0", 0).order < build("1.9.0", 20260102000000).order < build("1.10.0", 20260101000000).order


def test_a_release_is_newer_than_its_release_candidate() -> None:
    assert build("1.5.9", 0).order < build("1.6.0rc1", 20260101000000).order < build("1.6.0", 20260102000000).order


def test_a_manifest_may_have_more_keys_but_not_fewer() -> None:
    manifest = build("1.4.0", 20260101000000)
    assert Manifest.parse(f"{manifest.text()}later=a=b\n") == manifest
    with pytest.raises(ValueError, match="lacks the key 'processor'"):
        Manifest.parse(manifest.text().replace("processor", "cpu"))


def test_the_locked_packages_are_those_that_smegmesh_requires(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(TOP)
    locked = dict(re.findall(r"^(\S+)==(\S+)", REQUIREMENTS.read_text(), re.MULTILINE))
    for required in map(Requirement, required_packages()):
        assert locked.get(canonicalize_name(required.name), "0") in required.specifier, "run `make renew-locks`"


def script(name: str, *arguments: str | Path, top: Path = TOP, **environment: str) -> str:
    command = ["sh", PACKAGING / name, *arguments]
    return subprocess.check_output(command, cwd=top, env=os.environ | environment, text=True)


def program(file: Path, text: str = "") -> str:
    file.write_text(f"#!/bin/sh\n{text}\n")
    file.chmod(0o755)
    return str(file)


def unpack(file: Path, folder: Path) -> Path:
    folder.mkdir()
    subprocess.run(["tar", "-xzmof", file, "-C", folder], check=True)
    assert (folder / FROM_SOURCE).is_file()
    return folder / SOURCES_FOLDER


@pytest.mark.slow
def test_sources_keep_their_hash_and_their_time_from_machine_to_machine(tmp_path: Path) -> None:
    script("sources.sh", "pack", first := tmp_path / "first.tar.gz")
    copy = unpack(first, tmp_path / "second machine")
    for fact in ("hash", "time"):
        assert script("sources.sh", fact, top=copy) == script("sources.sh", fact)

    (copy / "commit-time").write_text("20260102030405\n")
    (copy / "setup.py").chmod(0o666)
    script("sources.sh", "pack", second := tmp_path / "second.tar.gz", top=copy)
    assert script("sources.sh", "time", top=unpack(second, tmp_path / "third machine")) == "20260102030405\n"
    with tarfile.open(second) as tar:
        assert [each.name for each in tar if each.uid or (each.mode & 0o022 and not each.issym())] == []


@pytest.mark.parametrize(
    ("kernel", "bits", "processor"), [("aarch64", 64, "aarch64"), ("aarch64", 32, "armv7l"), ("x86_64", 32, "i686")]
)
def test_the_programs_of_a_system_decide_its_processor(tmp_path: Path, kernel: str, bits: int, processor: str) -> None:
    program(tmp_path / "uname", f'if [ "$1" = -m ]; then echo {kernel}; else command -p uname "$@"; fi')
    program(tmp_path / "getconf", f'[ "$1" = LONG_BIT ] && echo {bits}')
    lines = script("install.sh", "check", PATH=f"{tmp_path}:{os.environ['PATH']}").splitlines()
    assert f"processor={processor}" in lines
    assert [line.split("=")[0] for line in lines if "glibc" in line] == ["unfit_for_release"]


def test_micromamba_is_found_where_its_shell_function_finds_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("MAMBA_EXE", str(tmp_path / "elsewhere"))
    with pytest.raises(ClickException, match="needs micromamba"):
        find_micromamba()
    named = program(tmp_path / "elsewhere")
    assert find_micromamba() == named
