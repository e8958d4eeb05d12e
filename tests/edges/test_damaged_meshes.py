"""A mesh whose files are damaged or unfinished is set aside, and the other meshes load. No key is ever removed."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.keys import wireguard_text
from smeg.replacing import replace
from tests.edges.disk_faults import MEMORY
from tests.edges.stores import ID, OTHER, codes, everything, keep, load, mesh, seed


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
def test_a_damaged_description_sets_its_mesh_aside_and_the_others_load(tmp_path: Path, content: bytes) -> None:
    keep(tmp_path / "state", mesh(documents=(b"1",)), mesh(OTHER, documents=(b"2",)))
    folder = tmp_path / "state" / "meshes" / ID
    whole = (folder / "mesh.json").read_bytes()
    (folder / "mesh.json").write_bytes(content)
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(OTHER, documents=(b"2",)),)
    assert codes(loaded) == ["mesh-damaged"]
    aside = folder.with_name(f"{ID}.damaged-1")
    assert sorted(os.listdir(aside)) == ["mesh.json", "wireguard.key"]
    (aside / "mesh.json").write_bytes(whole)
    aside.rename(folder)
    assert load(tmp_path / "state").meshes == (mesh(documents=(b"1",)), mesh(OTHER, documents=(b"2",)))


def test_an_unknown_key_in_a_description_is_named_as_the_damage(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh())
    path = tmp_path / "state" / "meshes" / ID / "mesh.json"
    path.write_text(path.read_text().replace('"keys": {', '"keys": {"other": "",'))
    assert "an unknown key" in load(tmp_path / "state").problems[0].message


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
        assert [one.id for one in loaded.meshes] == [ID] if not loaded.problems else loaded.meshes == ()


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
def test_a_mesh_whose_wireguard_key_is_damaged_missing_or_anothers_is_set_aside(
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
    assert (tmp_path / "state" / "meshes" / f"{ID}.damaged-1" / "root.key").exists()


def test_a_mesh_runs_on_without_a_damaged_admin_key(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(root=seed(2), admin=seed(3)))
    (tmp_path / "state" / "meshes" / ID / "admin.key").write_bytes(b"garbage\n")
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(root=seed(2)),)
    assert codes(loaded) == ["key-file-damaged"]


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
