"""An installation without the helper builds it from the source that it ships."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from smeg.edges.netstack import building
from smeg.errors import LocalError
from tests.helpers.left_out import need

CONN, TUN = "vendor/golang.zx2c4.com/wireguard/conn", "vendor/golang.zx2c4.com/wireguard/tun"
PATCHED_FILES = f"{CONN}/bind_std.go {CONN}/sticky_linux.go {TUN}/tun_linux.go"
VENDOR_EMPTY_FILES = f'[ "$1" = mod ] && mkdir -p {CONN} {TUN} && exec touch {PATCHED_FILES}'


@pytest.mark.long
def test_the_helper_is_built_once_for_each_source(tmp_path, monkeypatch):
    need("go")
    (tmp_path / "bin").mkdir()
    monkeypatch.setenv("PATH", str(Path(shutil.which("go")).resolve().parent))
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setattr(building, "SOURCE", source := shutil.copytree(building.SOURCE, tmp_path / "go"))
    builds = []
    for version in (1, 1, 2):
        (source / "version.go").write_text(f"package main // {version}")
        building.build_if_missing(builds.append)
    (program,) = (tmp_path / "bin").iterdir()
    assert (len(builds), building.helper_program()) == (2, str(program))
    assert b"only smeg-node starts" in subprocess.run([program], capture_output=True).stderr
    (source / "version.go").write_text("damaged")
    with pytest.raises(LocalError, match=r"could not build.*version\.go"):
        building.build_if_missing(builds.append)


def test_a_helper_prints_the_hash_of_the_source_that_it_was_built_from(tmp_path, monkeypatch):
    need("smeg-netstack")
    program = building.helper_program()
    assert not building.is_outdated(program), "`make netstack` renews it"
    monkeypatch.setattr(building, "SOURCE", source := shutil.copytree(building.SOURCE, tmp_path / "go"))
    (source / "version.go").write_text("package main")
    assert building.is_outdated(program)


@pytest.mark.long
def test_a_helper_that_was_built_without_the_patch_is_outdated(tmp_path):
    need("go")
    argv = ["go", "build", "-trimpath", "-buildvcs=false", "-o", tmp_path / "plain"]
    subprocess.run(argv, cwd=building.SOURCE, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    assert building.is_outdated(str(tmp_path / "plain"))


def script(path, text):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


@pytest.fixture(params=["exit 1", "echo 0123456789ab"])
def outdated(request, tmp_path, monkeypatch):
    """The helper of an installation. It prints no hash, or that of another source."""
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path / "path"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return script(tmp_path / "bin/smeg-netstack", request.param)


def test_an_outdated_helper_gives_way_to_a_new_build(outdated, tmp_path):
    current = script(tmp_path / "current", f"echo {building._source_hash()}")
    script(tmp_path / "path/sed", 'for file; do :; done; echo patched >>"$file"')
    script(tmp_path / "path/go", f'{VENDOR_EMPTY_FILES}\nfor output; do :; done; /bin/cp {current} "$output"')
    builds, warnings = [], []
    for _ in range(2):
        building.build_if_missing(builds.append, warnings.append)
    assert (len(builds), warnings) == (1, [])
    assert building.helper_program() != outdated


def test_a_patch_that_no_longer_applies_fails_the_build(tmp_path):
    go = script(tmp_path / "go", f"{VENDOR_EMPTY_FILES}\nexit 0")
    argv = ["sh", building.SOURCE / building.PATCHED_GO, "build"]
    done = subprocess.run(argv, env={**os.environ, "GO": go}, capture_output=True, text=True)
    assert done.returncode == 1
    assert "no longer applies" in done.stderr


@pytest.mark.parametrize("has_go", [False, True])
def test_an_outdated_helper_is_used_with_a_warning_if_no_other_can_be_built(outdated, tmp_path, has_go):
    if has_go:
        script(tmp_path / "path/go", "echo no network >&2; exit 1")
    warnings = []
    building.build_if_missing(lambda _: None, warnings.append)
    assert building.helper_program() == outdated
    assert f"{outdated} was built for another version" in warnings[-1]
    assert ("no network" in warnings[0]) is has_go
