"""Root follows no link in a state folder, because the folder may once have belonged to the daemon's own user."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from smeg.edges.disk.volumes import state_folder
from tests.edges.stores import ID, keep, load, mesh, refused

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture
def state(tmp_path: Path) -> Path:
    keep(tmp_path / "state", mesh())
    return tmp_path / "state"


@as_root
@pytest.mark.parametrize("name", ["state.db", "last-host", "meshes", f"meshes/{ID}", f"meshes/{ID}/mesh.json"])
def test_root_names_a_link_and_works_when_the_link_is_gone(state: Path, name: str) -> None:
    link, target = state / name, state.with_name("of-root")
    link.rename(target)
    link.symlink_to(target)
    assert f"{link} is a link" in refused(state).problem.message
    link.unlink()
    target.rename(link)
    assert len(load(state).meshes) == 1


@as_root
def test_root_makes_no_state_behind_a_link_to_the_private_part(state: Path) -> None:
    (target := state.with_name("of-root")).mkdir(mode=0o700)
    (state / "identity.key").unlink()
    (state / "private").symlink_to(target)
    assert refused(state_folder(state)).problem.code == "folder-exposed"
    assert list(target.iterdir()) == []


def test_the_state_folder_itself_and_its_configuration_may_be_links(state: Path) -> None:
    (state / "node.yaml").symlink_to("../node.yaml")
    (link := state.with_name("link")).symlink_to(state)
    assert len(load(link).meshes) == 1
