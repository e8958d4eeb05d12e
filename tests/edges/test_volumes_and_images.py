"""State folders that an orchestrator has handed out, or that were copied with an image."""

import os
import shutil
import stat
from contextlib import closing
from pathlib import Path

import pytest

from smeg.documents.keys import Secret, node_key
from smeg.edges.disk.store import Store
from smeg.edges.disk.volumes import state_folder
from smeg.errors import LocalError
from smeg.messages import Loaded
from smeg.model.storage.stored_mesh import StoredMesh

MESH = StoredMesh("a" * 32, "home", node_key(Secret(bytes(32))), "smeg-home", 51820, Secret(bytes(range(32))), ())


def start(configured: Path) -> Loaded:
    with closing(Store(state_folder(configured), os.urandom)) as store:
        return store.load()


def apply_fs_group(volume: Path) -> None:
    """As the kubelet does before each start of a pod."""
    for path in (volume, *volume.rglob("*")):
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))


@pytest.mark.parametrize("below", ["", "state"])
@pytest.mark.parametrize("mode", [0o777, 0o1777, 0o2775, 0o700])
def test_a_volume_works_at_every_start_and_its_keys_are_private(tmp_path: Path, mode: int, below: str) -> None:
    tmp_path.chmod(mode)
    first = start(tmp_path / below)
    assert stat.S_IMODE(tmp_path.stat().st_mode) == mode, "others may use the volume, too"
    apply_fs_group(tmp_path)
    assert start(tmp_path / below).identity == first.identity
    folder = state_folder(tmp_path / below)
    assert not [path for path in (folder, *folder.rglob("*")) if path.stat().st_mode & 0o077]


def test_keys_that_everybody_could_read_are_still_refused(tmp_path: Path) -> None:
    start(tmp_path / "state")
    (tmp_path / "state/identity.key").chmod(0o644)
    apply_fs_group(tmp_path)
    with pytest.raises(LocalError, match=r"identity\.key is accessible to other users"):
        start(tmp_path / "state")


def test_copies_of_a_state_without_meshes_get_keys_of_their_own_and_keep_them(tmp_path: Path) -> None:
    image = start(tmp_path / "image")
    one, two = (start(shutil.copytree(tmp_path / "image", tmp_path / name)) for name in ("one", "two"))
    assert len({key for each in (image, one, two) for key in (each.identity, each.curve)}) == 6
    assert start(tmp_path / "one").identity == one.identity


def test_an_image_that_an_earlier_release_has_made_gets_new_keys_too(tmp_path: Path) -> None:
    image = start(tmp_path / "state")
    (tmp_path / "state/last-host").unlink()
    assert start(tmp_path / "state").identity != image.identity


@pytest.mark.parametrize("folder", ["a" * 32 + ".damaged-1", ""])
def test_keys_that_a_mesh_needs_stay_on_another_host(tmp_path: Path, folder: str) -> None:
    before = start(tmp_path / "old")
    with closing(Store(tmp_path / "old", os.urandom)) as store:
        store.load()
        store.save_mesh(MESH)
    if folder:
        (tmp_path / "old/meshes" / MESH.id).rename(tmp_path / "old/meshes" / folder)
    assert start(shutil.copytree(tmp_path / "old", tmp_path / "new")).identity == before.identity
