"""`backup` and `restore` handle the sound meshes, name each damaged file, and never call such a backup good."""

import json
import os
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from actors.mesh.mesh_creation import create_mesh
from smeg.cli.main import main
from smeg.documents.keys import new_secret
from smeg.edges.disk.bridge_file import load_bridged, save_bridged
from smeg.edges.disk.keyfiles import write_secret
from smeg.edges.disk.store import Store
from smeg.model.storage.manifest import Manifest
from smeg.util.replacing import replace
from tests.edges.damages import DAMAGES, damage, without_root_access
from tests.helpers.builders import WALL, secret


class Machine:
    def __init__(self, folder: Path, name: str) -> None:
        self.state = folder / name
        self._backup = folder / "backup"
        self._config = folder / f"{name}.yaml"
        self._config.write_text(f"stateDir: {self.state}\nruntimeDir: {folder}/run\n")

    def create(self, *names: str) -> list[str]:
        with closing(Store(self.state, os.urandom)) as store:
            keys = store.load()
            meshes = [
                create_mesh(name, keys.identity, keys.curve, secret(name), name, 51820, os.urandom, WALL)
                for name in names
            ]
            for mesh in meshes:
                store.save_mesh(replace(mesh, documents=mesh.admission))
                store.save_manifest(mesh.id, Manifest(()))
        return [mesh.id for mesh in meshes]

    def run(self, *words: str) -> Result:
        options = ["--config", str(self._config), "--passphrase-file", "-"]
        return CliRunner().invoke(main, [*words, str(self._backup), *options], input="secret\n")

    def damaged_by(self, command: str) -> tuple[list[str], list[str]]:
        """The damaged files and the restored meshes."""
        result = self.run(command, "--json")
        assert result.exit_code == 3, result.output
        answer = json.loads(result.stdout)
        assert all(f"{self.state}/{each['file']}" in each["message"] for each in answer["damaged"])
        assert not list(self.state.glob("meshes/*/backed-up"))
        return [each["file"] for each in answer["damaged"]], sorted(answer.get("meshes", ()))


@pytest.fixture(autouse=True)
def cheap_passphrase(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("smeg.edges.disk.backup_encryption.COST", 2**4)


@pytest.fixture
def old(tmp_path: Path) -> Machine:
    return Machine(tmp_path, "old")


@pytest.fixture
def new(tmp_path: Path) -> Machine:
    return Machine(tmp_path, "new")


MESHES_WITHOUT = {
    "meshes/{}/mesh.json": ["work"],
    "meshes/{}/wireguard.key": ["work"],
    "meshes/{}/root.key": ["home", "work"],
    "meshes/{}/admin.key": ["home", "work"],
    "meshes/{}/manifest.json": ["home", "work"],
    "identity.key": [],
    "curve.key": [],
    "state.db": ["home", "work"],
}
MAY_BE_MISSING = ("root.key", "admin.key", "manifest.json")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pattern", "how"),
    [
        pytest.param(pattern, how, marks=[] if how in ("truncated", "missing") else [pytest.mark.long])
        for pattern in MESHES_WITHOUT
        for how in DAMAGES
        if how != "unreadable" and not (how == "missing" and pattern.endswith(MAY_BE_MISSING))
    ],
)
def test_both_commands_name_a_damaged_file(old: Machine, new: Machine, pattern: str, how: str) -> None:
    home, _ = old.create("home", "work")
    new.create()
    file = pattern.format(home)
    damage(old.state / file, how)
    assert old.damaged_by("backup") == ([file], [])
    assert new.damaged_by("restore") == ([file], MESHES_WITHOUT[pattern])
    with closing(Store(new.state, os.urandom)) as store:
        assert sorted(mesh.name for mesh in store.load().meshes) == MESHES_WITHOUT[pattern]


@pytest.mark.parametrize("name", ["mesh.json", ""], ids=["file", "folder"])
def test_an_unreadable_mesh_does_not_cost_the_others(old: Machine, new: Machine, name: str) -> None:
    home, _ = old.create("home", "work")
    path = old.state / "meshes" / home / name
    damage(path, "unreadable")
    with without_root_access():
        assert old.damaged_by("backup") == ([f"meshes/{home}/mesh.json"], [])
    path.chmod(0o700)
    assert json.loads(new.run("restore", "--json").stdout)["meshes"] == ["work"]


def test_a_valid_key_of_another_node_is_damage(old: Machine) -> None:
    old.create("home")
    write_secret(old.state / "identity.key", new_secret(os.urandom))
    said = old.run("backup").stderr
    assert "identity.key" in said
    assert "done" not in said


def test_a_damaged_document_is_named_and_left_for_the_daemon_to_notice(old: Machine, new: Machine) -> None:
    old.create("home")
    with closing(sqlite3.connect(old.state / "state.db", isolation_level=None)) as database:
        database.execute("INSERT INTO documents SELECT mesh, x'00', x'00' FROM documents LIMIT 1")
    assert old.damaged_by("backup") == (["state.db"], [])
    assert new.damaged_by("restore") == (["state.db"], ["home"])
    for machine in (old, new):
        with closing(Store(machine.state, os.urandom)) as store:
            assert store.load().meshes[0].manifest.was_damaged


def test_a_backup_without_a_usable_mesh_replaces_none(old: Machine, new: Machine) -> None:
    (home,) = old.create("home")
    (kept,) = new.create("kept")
    damage(old.state / "meshes" / home / "mesh.json", "truncated")
    old.run("backup")
    result = new.run("restore", "--replace")
    assert (result.exit_code, os.listdir(new.state / "meshes")) == (1, [kept])
    assert "mesh.json" in result.stderr


def test_keys_that_were_deleted_on_purpose_are_no_damage(old: Machine, new: Machine) -> None:
    (home,) = old.create("home")
    for name in ("root.key", "admin.key"):
        (old.state / "meshes" / home / name).unlink()
    assert (old.run("backup").exit_code, new.run("restore").exit_code) == (0, 0)


@pytest.mark.parametrize("count", [0, 2])
def test_a_restore_bridges_exactly_the_meshes_of_the_backup(old: Machine, new: Machine, count: int) -> None:
    meshes = old.create("home", "work", "lab")
    new.create()
    save_bridged(old.state, frozenset(meshes[:count]))
    save_bridged(new.state, frozenset(meshes))
    assert (old.run("backup").exit_code, new.run("restore").exit_code) == (0, 0)
    assert load_bridged(new.state) == (set(meshes[:count]), None)
