"""Manifests, tar files, surveys and an own installation, for the tests of `add` and `upgrade`."""

import io
import sys
import tarfile
from pathlib import Path

import pytest

from smeg.client.remote.machine import MachineInfo
from smeg.edges.system.installation import FROM_SOURCE, MANIFEST, SOURCES, Manifest
from smeg.util.replacing import replace

NEW = Manifest("1.10.0", 20260202000000, "new", "hash", "x86_64", True, "3")
OLD = replace(NEW, version="1.9.0", source="old")


def _tar_file(path: Path, name: str, text: str) -> Path:
    entry = tarfile.TarInfo(name)
    entry.size = len(text.encode())
    with tarfile.open(path, "w:gz") as tar:
        tar.addfile(entry, io.BytesIO(text.encode()))
    return path


def package(path: Path, manifest: str = NEW.text()) -> Path:
    return _tar_file(path, "smegmesh/manifest", manifest)


def info(manifest: Manifest = OLD, **lines: str) -> MachineInfo:
    lines = {"systemd": "yes", "installed": "folder", "pending": "no", **lines}
    return MachineInfo.parse(manifest.text() + "".join(f"{key}={value}\n" for key, value in lines.items()))


def install_here(monkeypatch: pytest.MonkeyPatch, folder: Path, *, self_contained: bool, script: str = "") -> None:
    """Make this folder the program's own installation, of version `NEW`. `script` is its `from-source.sh`."""
    (folder / MANIFEST).write_text(replace(NEW, self_contained=self_contained).text())
    _tar_file(folder / SOURCES, FROM_SOURCE, script)
    monkeypatch.setattr(sys, "prefix", str(folder))
