"""A state folder knows the machine that its keys belong to."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from actors.mesh.mesh_creation import create_mesh
from smeg.edges.disk.backup import restore_archive
from smeg.edges.disk.machine_file import compare_machine, save_hours_alone, save_machine, this_machine
from smeg.edges.disk.store import Store
from smeg.model.storage.machine import HOURS_UNTIL_ADOPTION, Machine, MachineChange
from tests.helpers.builders import WALL, secret

ORIGINAL = Machine("original", "1")
COPY = Machine("copy", "2")


def change_at_start(folder: Path) -> MachineChange | None:
    with closing(Store(folder, os.urandom)) as store:
        return store.load().machine_change


def add_mesh(folder: Path) -> bytes:
    """Returns a backup."""
    with closing(Store(folder, os.urandom)) as store:
        keys = store.load()
        store.save_mesh(create_mesh("home", keys.identity, keys.curve, secret("w"), "smeg-home", 1, os.urandom, WALL))
        return store.take_backup(spare_folder=Path("/nonexistent"))[0].read_bytes()


@pytest.mark.parametrize(
    ("saved", "current", "is_other"),
    [
        (ORIGINAL, COPY, True),
        (ORIGINAL, Machine("original", "2"), False),
        (ORIGINAL, Machine("copy", "1"), False),
        (ORIGINAL, Machine("copy", None), False),
        (Machine("original", None), COPY, False),
    ],
)
def test_only_a_new_name_with_a_new_id_is_another_machine(
    tmp_path: Path, saved: Machine, current: Machine, is_other: bool
) -> None:
    assert compare_machine(tmp_path, saved) is None
    assert compare_machine(tmp_path, current) == MachineChange("original", is_other)


def test_the_id_is_hashed_and_that_of_an_image_is_missing(tmp_path: Path) -> None:
    id_file = tmp_path / "machine-id"
    hashes = [this_machine(id_file).id_hash]
    for text in ("", "uninitialized\n", "1" * 32 + "\n", "2" * 32):
        id_file.write_text(text)
        hashes.append(this_machine(id_file).id_hash)
    assert hashes[:3] == [None] * 3
    assert len({*hashes, "1" * 32, "2" * 32}) == 5


def test_the_hours_outlast_a_restart_and_a_week_of_them_saves_the_new_machine(tmp_path: Path) -> None:
    save_machine(tmp_path, ORIGINAL)
    save_hours_alone(tmp_path, COPY, HOURS_UNTIL_ADOPTION - 1)
    assert compare_machine(tmp_path, COPY) == MachineChange("original", True, HOURS_UNTIL_ADOPTION - 1)
    save_hours_alone(tmp_path, COPY, HOURS_UNTIL_ADOPTION)
    assert compare_machine(tmp_path, COPY) is None


def test_an_image_without_meshes_belongs_to_the_machine_that_starts_it(tmp_path: Path) -> None:
    save_machine(tmp_path, ORIGINAL)
    add_mesh(tmp_path)
    assert change_at_start(tmp_path) is None


def test_a_restore_makes_this_machine_the_original(tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    archive = add_mesh(old)
    new.mkdir(mode=0o700)
    for folder in (old, new):
        save_machine(folder, ORIGINAL)
    restore_archive(new, archive)
    assert change_at_start(old) is not None
    assert change_at_start(new) is None
