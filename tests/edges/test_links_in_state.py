"""Root opens nothing through a link in a state folder: the folder may once have belonged to the daemon's own user."""

import os
import shutil
from pathlib import Path

import pytest

from smeg.edges.disk.state_files import MESH_FILES, NODE_FILES
from smeg.edges.disk.volumes import state_folder
from smeg.errors import LocalError
from tests.edges.stores import ID, OTHER, keep, load, mesh, opened, refused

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
def test_root_refuses_a_link_without_a_target_at_each_file_that_it_would_open(state: Path) -> None:
    rows = [(file.name, file) for file in NODE_FILES] + [(f"meshes/{ID}/{file.name}", file) for file in MESH_FILES]
    opened_through_links = [name.replace("*", ID) for name, file in rows if file.is_opened_through_links]
    assert {"state.db-wal", "exit.nft", f"meshes/{ID}/manifest.json"} < set(opened_through_links)
    for name in opened_through_links:
        copy = shutil.copytree(state, state.with_name(name.replace("/", "-")))
        (link := copy / name).unlink(missing_ok=True)
        link.symlink_to(state.with_name("made-by-root"))
        assert f"{link} is a link" in refused(copy).problem.message


@as_root
@pytest.mark.parametrize("name", ["state.db", "meshes", f"meshes/{OTHER}", f"meshes/{OTHER}/mesh.json"])
def test_an_unfinished_restore_brings_in_no_link(state: Path, name: str) -> None:
    (link := state / ".restored" / name).parent.mkdir(parents=True)
    link.symlink_to(state / "identity.key")
    assert f"{link} is a link" in refused(state).problem.message


@as_root
def test_root_moves_no_keys_through_a_link(state: Path) -> None:
    (target := state.with_name("of-root")).mkdir(mode=0o700)
    (state / "copy-1").symlink_to(target)
    with opened(state) as store, pytest.raises(LocalError, match="copy-1 is a link"):
        store.set_aside()
    assert list(target.iterdir()) == []


@pytest.mark.parametrize("name", ["notes", "state.db.version-1", "meshes/home", f"meshes/{ID}/notes", "old/state.db"])
def test_a_link_that_is_never_opened_is_left_alone(state: Path, name: str) -> None:
    (link := state / name).parent.mkdir(exist_ok=True)
    link.symlink_to(state / "meshes" / ID)
    assert load(state).meshes == (mesh(),)
    assert link.is_symlink()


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
