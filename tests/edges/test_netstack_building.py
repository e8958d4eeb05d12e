"""An installation without the helper builds it from the source that it ships."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from smeg.edges.netstack import building
from smeg.errors import LocalError
from tests.helpers.left_out import need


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
