"""A mesh whose files are damaged is not loaded until they are repaired, and the others load. No key is ever removed."""

import json
import os
import shutil
import tempfile
from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.keys import wireguard_text
from smeg.edges.disk.damage_log import READ_RETRY_SECONDS
from smeg.edges.disk.loader import MAX_DAMAGED_COPIES
from smeg.edges.disk.store import Store
from smeg.model.storage.damage import StateDamage
from smeg.model.storage.manifest import Manifest
from smeg.util.replacing import replace
from tests.edges.damages import DAMAGES, damage, without_root_access
from tests.edges.disk_faults import MEMORY
from tests.edges.stores import ID, OTHER, codes, everything, keep, load, mesh, opened, seed


def test_an_unfinished_join_is_removed_and_its_documents_with_it(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(documents=(b"1",)), mesh(OTHER))
    folder = tmp_path / "state" / "meshes" / ID
    (folder / "mesh.json").unlink()
    (folder / ".mesh.json.0123456789ab.tmp").write_bytes(b"{")
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(OTHER),)
    assert loaded.problems == ()
    assert os.listdir(tmp_path / "state" / "meshes") == [OTHER]
    keep(tmp_path / "state", mesh())
    assert load(tmp_path / "state").meshes == (mesh(), mesh(OTHER))


@pytest.mark.parametrize("name", ["root.key", "admin.key"])
def test_a_folder_with_authority_over_a_mesh_is_renamed_and_never_removed(tmp_path: Path, name: str) -> None:
    keep(tmp_path / "state", mesh())
    folder = tmp_path / "state" / "meshes" / ID
    (folder / "mesh.json").unlink()
    for number in (1, 2):
        folder.mkdir(exist_ok=True)
        (folder / name).write_text("precious")
        loaded = load(tmp_path / "state")
        assert codes(loaded) == ["mesh-damaged"]
        assert loaded.meshes == ()
        aside = folder.with_name(f"{ID}.damaged-{number}")
        assert (aside / name).read_text() == "precious"
        assert aside.name in loaded.problems[0].message
    assert codes(load(tmp_path / "state")) == []


DAMAGED_DESCRIPTIONS = {
    "empty": b"",
    "cut": b'{"format": 1, "id": "',
    "no object": b"[1]",
    "not text": b"\xff\xfe",
    "format": b'{"format": "1"}',
    "missing": b'{"format": 1}',
}


@pytest.mark.parametrize("content", DAMAGED_DESCRIPTIONS.values(), ids=DAMAGED_DESCRIPTIONS.keys())
def test_a_damaged_description_stops_its_mesh_and_the_others_load(tmp_path: Path, content: bytes) -> None:
    keep(tmp_path / "state", mesh(documents=(b"1",)), mesh(OTHER, documents=(b"2",)))
    folder = tmp_path / "state" / "meshes" / ID
    whole = (folder / "mesh.json").read_bytes()
    (folder / "mesh.json").write_bytes(content)
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(OTHER, documents=(b"2",)),)
    assert codes(loaded) == ["mesh-damaged"]
    assert loaded.damage.stopped == {ID}
    (folder / "mesh.json").write_bytes(whole)
    assert load(tmp_path / "state").meshes == (mesh(documents=(b"1",)), mesh(OTHER, documents=(b"2",)))


def test_an_unknown_key_in_a_description_is_named_as_the_damage(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh())
    path = tmp_path / "state" / "meshes" / ID / "mesh.json"
    path.write_text(path.read_text().replace('"keys": {', '"keys": {"other": "",'))
    assert "unknown field `other` - at `$.keys`" in load(tmp_path / "state").damage.problems[0].message


@given(st.data())
def test_no_changed_description_ever_loads_as_something_impossible(data: st.DataObject) -> None:
    with tempfile.TemporaryDirectory(dir=MEMORY) as folder:
        state = Path(folder) / "state"
        keep(state, mesh())
        path = state / "meshes" / ID / "mesh.json"
        body = json.loads(path.read_text())
        container: object = body
        while isinstance(container, dict | list) and container:
            keys = list(container) if isinstance(container, dict) else list(range(len(container)))
            key = data.draw(st.sampled_from(keys))
            if not isinstance(container[key], dict | list) or data.draw(st.booleans()):
                container[key] = data.draw(
                    st.one_of(st.none(), st.integers(), st.text(max_size=5), st.lists(st.text()))
                )
                break
            container = container[key]
        path.write_text(json.dumps(body))
        loaded = load(state)
        for one in loaded.meshes:
            keep(state, one)
        assert [one.id for one in loaded.meshes] == [ID] if not codes(loaded) else loaded.meshes == ()


def test_a_description_of_a_later_format_is_left_as_it_is(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(documents=(b"1",)), mesh(OTHER))
    path = tmp_path / "state" / "meshes" / ID / "mesh.json"
    whole = path.read_text()
    path.write_text('{"format": 2}')
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(OTHER),)
    assert codes(loaded) == ["mesh-newer"]
    path.write_text(whole)
    assert load(tmp_path / "state").meshes == (mesh(documents=(b"1",)), mesh(OTHER))


@pytest.mark.parametrize("content", [b"", b"garbage\n", (wireguard_text(bytes(32)) + "\n").encode(), None])
def test_a_mesh_whose_wireguard_key_is_damaged_missing_or_anothers_is_stopped(
    tmp_path: Path, content: bytes | None
) -> None:
    keep(tmp_path / "state", mesh(root=seed(2)), mesh(OTHER))
    path = tmp_path / "state" / "meshes" / ID / "wireguard.key"
    if content is None:
        path.unlink()
    else:
        path.write_bytes(content)
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(OTHER),)
    assert codes(loaded) == ["mesh-damaged"]
    assert (tmp_path / "state" / "meshes" / ID / "root.key").exists()


def test_a_mesh_runs_on_without_a_damaged_admin_key(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(root=seed(2), admin=seed(3)))
    (tmp_path / "state" / "meshes" / ID / "admin.key").write_bytes(b"garbage\n")
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(root=seed(2)),)
    assert codes(loaded) == ["key-file-damaged"]


@pytest.mark.slow
@pytest.mark.parametrize("committed", [True, False])
def test_a_new_key_counts_exactly_when_the_description_names_it(tmp_path: Path, committed: bool) -> None:
    before, after = mesh(), replace(mesh(), wireguard=seed(9), name="rekeyed")
    keep(tmp_path / "before", before)
    keep(tmp_path / "after", after)
    folder = tmp_path / "before" / "meshes" / ID
    write = tmp_path / "after" / "meshes" / ID
    shutil.copy(write / "wireguard.key", folder / "wireguard.key.next")
    if committed:
        shutil.copy(write / "mesh.json", folder / "mesh.json")
    loaded = load(tmp_path / "before")
    assert loaded.meshes == (after if committed else before,)
    assert loaded.problems == ()
    assert sorted(os.listdir(folder)) == ["manifest.json", "mesh.json", "wireguard.key"]


ADMIN = mesh(root=seed(2), admin=seed(3), documents=(b"1",))
IDENTITY_FILES = ("identity.key", "curve.key", f"meshes/{ID}/mesh.json", f"meshes/{ID}/wireguard.key")


@pytest.fixture
def state(tmp_path: Path) -> Path:
    keep(tmp_path / "state", ADMIN)
    with opened(tmp_path / "state") as store:
        store.save_manifest(ID, Manifest(entries=()))
    return tmp_path / "state"


@pytest.mark.parametrize("name", [*IDENTITY_FILES, f"meshes/{ID}/admin.key"])
def test_a_file_that_was_damaged_while_the_store_was_open_is_rewritten_unless_it_is_missing(
    state: Path, name: str
) -> None:
    whole = (state / name).read_bytes()
    for how in sorted(DAMAGES, key=lambda each: each == "missing"):
        with opened(state) as store, without_root_access():
            store.load()
            damage(state / name, how)
            store.repair()
        assert not (state / name).exists() if how == "missing" else (state / name).read_bytes() == whole, how
    copies = sorted(path.name for path in state.glob(f"{name}.damaged-*"))
    assert [copy[-1] for copy in copies] == list("23456")
    assert len(copies) == MAX_DAMAGED_COPIES


@pytest.mark.parametrize("name", [*IDENTITY_FILES[2:], f"meshes/{ID}/manifest.json", "state.db"])
def test_a_read_error_that_passes_costs_nothing(state: Path, name: str) -> None:
    before, now = everything(state), 0.0
    damage(state / name, "unreadable")
    with closing(Store(state, os.urandom, clock=lambda: now)) as store, without_root_access():
        assert store.load().damage.retrying == {ID}
        now = READ_RETRY_SECONDS - 1
        store.check_damage()
        assert store.damage.retrying == {ID}
        (state / name).chmod(0o600)
        store.check_damage()
        assert store.damage == StateDamage(readable=frozenset({ID}))
        assert (store.load_mesh(ID), store.damage, store.take_problems()) == (ADMIN, StateDamage(), ())
    assert everything(state).keys() == before.keys()


@pytest.mark.parametrize("name", [*IDENTITY_FILES, f"meshes/{ID}/manifest.json", "state.db"])
def test_a_read_error_that_lasts_counts_as_damage(state: Path, name: str) -> None:
    now = 0.0
    damage(state / name, "unreadable")
    with closing(Store(state, os.urandom, clock=lambda: now)) as store, without_root_access():
        assert store.load().damage.retrying == {ID}
        now = READ_RETRY_SECONDS
        store.check_damage()
        if name in IDENTITY_FILES:
            assert store.damage.stopped == {ID}
        else:
            assert store.damage.readable == {ID}
            assert store.load_mesh(ID).manifest.was_damaged


def test_a_mesh_is_reloaded_when_its_admin_key_is_back(state: Path) -> None:
    whole = (path := state / "meshes" / ID / "admin.key").read_bytes()
    path.unlink()
    with opened(state) as store:
        store.save_mesh(store.load().meshes[0])
        assert store.check_damage() == []
        assert [each.code for each in store.damage.problems] == ["admin-key-missing"], "also after a save"
        path.write_bytes(whole)
        path.chmod(0o644)
        assert (store.check_damage(), store.damage.problems[0].code) == ([], "key-file-exposed")
        path.chmod(0o600)
        assert (store.check_damage(), store.damage) == ([ID], StateDamage())


def test_joining_again_replaces_the_damaged_file_but_a_failed_attempt_removes_nothing(state: Path) -> None:
    damage(state / "meshes" / ID / "mesh.json", "zeroed")
    with opened(state) as store:
        store.load()
        before = everything(state / "meshes")
        store.forget_mesh(ID)
        assert (everything(state / "meshes"), store.damage.stopped) == (before, {ID})
        store.save_mesh(replace(mesh(), wireguard=seed(9)))
        assert store.damage == StateDamage()
    assert load(state).meshes == (replace(ADMIN, wireguard=seed(9)),)
    assert (state / "meshes" / ID / "mesh.json.damaged-1").read_bytes() == before[f"{ID}/mesh.json"]


@pytest.mark.parametrize(("name", "moved"), [("identity.key", "meshes"), (IDENTITY_FILES[2], f"meshes/{ID}")])
def test_the_report_ends_when_the_user_gives_the_mesh_up(state: Path, name: str, moved: str) -> None:
    damage(state / name, "garbage")
    with opened(state) as store:
        assert f"move {state / moved} elsewhere" in store.load().damage.problems[0].hint
        (state / moved).rename(state.with_name("elsewhere"))
        store.check_damage()
        assert store.damage == StateDamage(has_regained_node_keys=name == "identity.key")
    assert codes(load(state)) == []


def test_a_damaged_manifest_beside_a_damaged_database_denies_everything(state: Path) -> None:
    for name in ("state.db", f"meshes/{ID}/manifest.json"):
        damage(state / name, "zeroed")
    assert [load(state).meshes[0].manifest for _ in range(2)] == [Manifest(entries=None, was_damaged=True)] * 2


def test_strange_things_among_the_meshes_are_left_alone(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh())
    load(tmp_path / "state")
    meshes = tmp_path / "state" / "meshes"
    (meshes / "notes.txt").write_text("mine")
    (meshes / "abc").write_text("mine")
    (meshes / "link").symlink_to(tmp_path)
    before = everything(meshes)
    assert load(tmp_path / "state").meshes == (mesh(),)
    assert everything(meshes) == before
