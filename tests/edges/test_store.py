"""The store: acknowledged data is on disk, damaged data is kept and reported, and keys survive everything."""

import errno
import os
import random
import resource
import stat
import traceback
from pathlib import Path

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, wireguard_text
from smeg.documents.tokens import Contact
from smeg.edges.disk.store import Store
from smeg.errors import LocalError, Problem
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device
from smeg.model.devices.device_states import record
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh
from smeg.util.replacing import replace
from tests.edges.stores import ID, OTHER, codes, digest, everything, keep, load, mesh, opened, refused, seed


def test_first_use_makes_keys_that_every_restart_finds_again(tmp_path: Path) -> None:
    first = load(tmp_path / "state")
    assert first.identity != first.curve
    assert first.meshes == ()
    assert first.problems == ()
    assert load(tmp_path / "state") == first
    for name in ("identity.key", "curve.key", "state.db"):
        assert stat.S_IMODE((tmp_path / "state" / name).stat().st_mode) == 0o600
    assert stat.S_IMODE((tmp_path / "state").stat().st_mode) == 0o700


def test_keys_come_from_the_given_entropy(tmp_path: Path) -> None:
    store = Store(tmp_path / "state", random.Random(3).randbytes)
    expected = random.Random(3)
    loaded = store.load()
    assert [loaded.identity, loaded.curve] == [Secret(expected.randbytes(32)), Secret(expected.randbytes(32))]
    store.close()


def test_a_mesh_comes_back_as_it_was_saved(tmp_path: Path) -> None:
    own = mesh(root=seed(2), admin=seed(3), documents=(b"z", b"\x00", b"a" * 8000))
    bare = replace(mesh(OTHER), contacts=(), admission=())
    keep(tmp_path / "state", own, bare)
    assert load(tmp_path / "state").meshes == (own, bare)
    folder = tmp_path / "state" / "meshes" / ID
    assert sorted(os.listdir(folder)) == ["admin.key", "mesh.json", "root.key", "wireguard.key"]
    assert (folder / "wireguard.key").read_text() == wireguard_text(seed(1).reveal()) + "\n"
    assert {stat.S_IMODE(path.stat().st_mode) for path in folder.iterdir()} == {0o600}


def test_one_mesh_can_be_read_again(tmp_path: Path) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_mesh(mesh(documents=(b"1",)))
        store.save_mesh(mesh(OTHER, documents=(b"2",)))
        assert store.load_mesh(OTHER) == mesh(OTHER, documents=(b"2",))
        (tmp_path / "state" / "meshes" / OTHER / "mesh.json").write_text("{}")
        assert store.load_mesh(OTHER) == mesh(OTHER, documents=(b"2",)), "the store still knows the file"
        (tmp_path / "state" / "meshes" / OTHER / "mesh.json").unlink()
        with pytest.raises(LocalError) as caught:
            store.load_mesh(OTHER)
        assert store.damage.stopped == {OTHER}
    assert caught.value.problem.code == "mesh-damaged"


def test_a_changed_mesh_replaces_the_old_one_and_its_documents_add_up(tmp_path: Path) -> None:
    changed = replace(mesh(documents=(b"2",)), name="new", wireguard=seed(9), contacts=(), listen_port=0)
    keep(tmp_path / "state", mesh(documents=(b"1",)), changed)
    assert load(tmp_path / "state").meshes == (replace(changed, documents=(b"1", b"2")),)


def test_saving_a_mesh_whose_description_was_damaged_meanwhile_keeps_its_documents(tmp_path: Path) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_mesh(mesh(documents=(b"1",)))
        (tmp_path / "state" / "meshes" / ID / "mesh.json").write_text("{}")
        store.save_mesh(mesh(documents=(b"2",)))
    assert load(tmp_path / "state").meshes == (mesh(documents=(b"1", b"2")),)


def test_a_seed_that_is_not_given_leaves_the_key_file_alone(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(root=seed(2), admin=seed(3)), mesh())
    assert load(tmp_path / "state").meshes == (mesh(root=seed(2), admin=seed(3)),)


def test_a_root_key_that_its_owner_moved_away_is_not_missed(tmp_path: Path) -> None:
    keep(tmp_path / "state", mesh(root=seed(2)))
    (tmp_path / "state" / "meshes" / ID / "root.key").unlink()
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(),)
    assert loaded.problems == ()


def test_documents_are_kept_once_and_replaced_by_their_hash(tmp_path: Path) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_mesh(mesh())
        store.save_mesh(mesh(OTHER, documents=(b"old",)))
        store.replace_documents(ID, (), (b"old", b"kept", b"old"))
        store.replace_documents(ID, (), (b"kept",))
        store.replace_documents(ID, (digest(b"old"), digest(b"never known"), digest(b"same")), (b"new", b"same"))
    loaded = load(tmp_path / "state")
    assert [one.documents for one in loaded.meshes] == [(b"kept", b"new", b"same"), (b"old",)]


def test_forgetting_leaves_nothing_and_the_other_meshes(tmp_path: Path) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_mesh(mesh(documents=(b"1",)))
        store.save_mesh(mesh(OTHER, documents=(b"2",)))
        assert store.forget_mesh(ID) is None
        assert store.forget_mesh(ID) is None
        assert os.listdir(tmp_path / "state" / "meshes") == [OTHER]
        with pytest.raises(LocalError) as caught:
            store.replace_documents(ID, (), (b"late",))
        assert caught.value.problem.code == "mesh-unknown"
        store.save_mesh(mesh())
    loaded = load(tmp_path / "state")
    assert loaded.meshes == (mesh(), mesh(OTHER, documents=(b"2",)))
    assert loaded.problems == ()


def test_the_folder_that_an_admin_keeps_after_leaving_has_no_webhook(tmp_path: Path) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_mesh(mesh(root=seed(2)))
        (tmp_path / "state" / "meshes" / ID / "notify.json").touch()
        store.forget_mesh(ID)
    assert any(tmp_path.rglob("root.key"))
    assert not any(tmp_path.rglob("notify.json"))


def test_why_a_mesh_has_ended_is_remembered_until_the_node_enters_one(tmp_path: Path) -> None:
    why = Problem("evicted", "an admin evicted this node", "ask")
    with opened(tmp_path) as store:
        for name in (ID, OTHER):
            store.save_mesh(mesh(name))
        for name in (ID, OTHER, ID):
            store.forget_mesh(name, EndedMesh(name, why, 7))
    for _ in range(2):
        with opened(tmp_path) as store:
            assert store.load().ended == (EndedMesh(OTHER, why, 7), EndedMesh(ID, why, 7))
    with opened(tmp_path) as store:
        store.save_mesh(mesh(ID))
        assert store.load().ended == ()
    (tmp_path / "ended.json").write_text('{"ended": [{"mesh": 1}]}')
    with opened(tmp_path) as store:
        assert store.load().ended == (), "a damaged notice costs nothing else"


@pytest.mark.parametrize("stems", [{"root", "admin"}, {"root"}, {"admin"}])
def test_forgetting_sets_the_keys_of_a_meshs_authority_aside_as_often_as_it_takes(
    tmp_path: Path, stems: set[str]
) -> None:
    folder = tmp_path / "state" / "meshes"
    with opened(tmp_path / "state") as store:
        store.load()
        for number in (1, 2):
            root, admin = (seed(at + number) if stem in stems else None for at, stem in ((20, "root"), (30, "admin")))
            store.save_mesh(mesh(root=root, admin=admin, documents=(b"1",)))
            keys = {f"{stem}.key": (folder / ID / f"{stem}.key").read_bytes() for stem in stems}
            kept = store.forget_mesh(ID)
            assert kept == folder / f"{ID}.left-{number}"
            assert {path.name for path in kept.iterdir()} == {"mesh.json", *keys}
            assert {name: (kept / name).read_bytes() for name in keys} == keys
            assert store.forget_mesh(ID) is None
    loaded = load(tmp_path / "state")
    assert (loaded.meshes, loaded.problems) == ((), ())
    assert len(list(folder.glob("*/*.key"))) == 2 * len(stems)


def test_forgetting_removes_the_keys_of_a_mesh_that_was_never_really_founded(tmp_path: Path) -> None:
    folder = tmp_path / "state" / "meshes" / ID
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_mesh(mesh(root=seed(2), admin=seed(3)))
        (folder / "mesh.json").unlink()
        assert store.forget_mesh(ID) is None
    assert os.listdir(folder.parent) == []


@pytest.mark.parametrize("name", ["", "..", "A2", "a1", "a" * 64, "a/b", "a\n", "a2\n", "ä", "../../etc"])
def test_an_invalid_mesh_id_never_becomes_a_path(tmp_path: Path, name: str) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        before = everything(tmp_path)
        for action in (store.forget_mesh, store.load_mesh, lambda id_: store.replace_documents(id_, (), (b"1",))):
            with pytest.raises(LocalError):
                action(name)
        with pytest.raises(LocalError) as caught:
            store.save_mesh(mesh(name))
        assert caught.value.problem.code == "mesh-invalid"
        assert everything(tmp_path) == before


@pytest.mark.parametrize(
    "wrong",
    [
        replace(mesh(), name=""),
        replace(mesh(), name="\ud800"),
        replace(mesh(), interface="../../x"),
        replace(mesh(), interface=".."),
        replace(mesh(), interface="sixteen-letters-"),
        replace(mesh(), listen_port=65536),
        replace(mesh(), listen_port=-1),
        replace(mesh(), root=bytes(31)),
        replace(mesh(), admission=(b"",)),
        replace(mesh(), admission=(b"x",) * 4097),
        replace(mesh(), admission=(bytes(1 << 20),)),
        replace(mesh(), contacts=(Contact(bytes(5), ()),)),
        replace(mesh(), contacts=(Contact(bytes(32), (Endpoint("", 1),)),)),
        replace(mesh(), documents=(b"",)),
        replace(mesh(), documents=(bytes(50_000),)),
    ],
)
def test_a_mesh_that_could_not_be_read_again_is_not_saved(tmp_path: Path, wrong: StoredMesh) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        with pytest.raises(LocalError) as caught:
            store.save_mesh(wrong)
        assert caught.value.problem.code == "mesh-invalid"
    assert load(tmp_path / "state").meshes == ()


def test_a_second_store_on_the_same_folder_is_refused_and_the_first_goes_on(tmp_path: Path) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        assert refused(tmp_path / "state").problem.code == "already-running"
        store.save_mesh(mesh())
    assert load(tmp_path / "state").meshes == (mesh(),)


def test_after_close_nothing_is_written(tmp_path: Path) -> None:
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_mesh(mesh())
    for action in (store.load, lambda: store.replace_documents(ID, (), (b"1",)), lambda: store.forget_mesh(ID)):
        with pytest.raises(LocalError):
            action()
    assert not (tmp_path / "state" / "lock").exists()


def test_a_folder_that_others_can_enter_is_refused(tmp_path: Path) -> None:
    load(tmp_path / "state")
    (tmp_path / "state").chmod(0o755)
    error = refused(tmp_path / "state")
    assert error.problem.code == "folder-exposed"
    assert error.problem.hint == f"chmod 700 {tmp_path / 'state'}"


@pytest.mark.parametrize("name", ["identity.key", "curve.key", "wireguard.key", "admin.key", "root.key"])
def test_any_exposed_key_file_keeps_the_store_from_loading_and_nothing_is_moved(tmp_path: Path, name: str) -> None:
    keep(tmp_path / "state", mesh(root=seed(2), admin=seed(3)))
    (path,) = (tmp_path / "state").rglob(name)
    path.chmod(0o644)
    before = everything(tmp_path)
    error = refused(tmp_path / "state")
    assert error.problem.code == "key-file-exposed"
    assert error.problem.hint == f"chmod 600 {path}"
    assert everything(tmp_path) == before
    path.chmod(0o600)
    assert load(tmp_path / "state").meshes == (mesh(root=seed(2), admin=seed(3)),)


@pytest.mark.parametrize("name", ["identity.key", "curve.key"])
def test_own_keys_are_never_made_anew_while_a_mesh_relies_on_them(tmp_path: Path, name: str) -> None:
    keep(tmp_path / "state", mesh())
    path = tmp_path / "state" / name
    for damage in (lambda: path.write_bytes(b"garbage\n"), path.unlink):
        damage()
        before = everything(tmp_path)
        loaded = load(tmp_path / "state")
        assert (loaded.meshes, loaded.damage.stopped, codes(loaded)) == ((), {ID}, ["key-file-damaged"])
        assert everything(tmp_path) == before


def test_no_text_about_the_store_shows_a_byte_of_a_secret(tmp_path: Path) -> None:
    secrets = [seed(1), seed(2), seed(3)]
    state = tmp_path / "state"
    keep(state, mesh(root=seed(2), admin=seed(3), documents=(b"1",)))
    texts: list[str] = []
    with opened(state) as store:
        loaded = store.load()
        secrets += [loaded.identity, loaded.curve]
        texts += [repr(store), str(store), repr(loaded), repr(loaded.meshes), str(loaded.meshes[0])]
        for wrong in (replace(mesh(root=seed(2)), name=""), mesh("no id"), replace(mesh(), interface="/")):
            with pytest.raises(LocalError) as caught:
                store.save_mesh(wrong)
            texts += traceback.format_exception(caught.value)
    paths = [path for path in state.rglob("*.key")]
    for path in paths:
        path.chmod(0o640)
        texts += traceback.format_exception(refused(state))
        path.chmod(0o600)
    for path in sorted(paths, key=lambda path: path.name != "admin.key"):
        path.write_bytes(path.read_bytes()[:-4])
        texts.append(repr(load(state).damage))
    shown = "".join(texts)
    assert "key-file-damaged" in shown
    for secret in secrets:
        value = secret.reveal()
        for form in (wireguard_text(value)[:40], wireguard_text(value)[:12], value.hex()[:12], repr(value)[2:14]):
            assert form not in shown


def test_where_wireguard_answered_is_remembered_and_only_ignored_when_it_is_damaged(tmp_path: Path) -> None:
    endpoints = (Endpoint("192.0.2.1", 51820), Endpoint("2001:db8::1", 51821))
    keep(tmp_path / "state", mesh())
    with opened(tmp_path / "state") as store:
        store.load()
        store.save_endpoints(ID, endpoints)
        # The mesh is saved for another reason, without these endpoints. They must stay.
        store.save_mesh(mesh())
    (loaded,) = load(tmp_path / "state").meshes
    assert loaded.worked == endpoints
    (tmp_path / "state" / "meshes" / ID / "endpoints").write_bytes(b"\xff no endpoint\n")
    assert load(tmp_path / "state").meshes == (mesh(),)


def with_devices(*names: str, documents: tuple[bytes, ...] = (b"first",)) -> StoredMesh:
    keys = {name: digest(name.encode()) for name in names}
    devices = (Device(name, key, 2**31, DeviceDetails(key), is_listed=False) for name, key in keys.items())
    return replace(mesh(documents=documents), devices=tuple(devices))


@pytest.mark.parametrize("full_at", ["mesh.json", "devices.json"])
@pytest.mark.parametrize(("before", "after"), [((), ("phone",)), (("phone",), ("phone", "tablet")), (("a",), ("b",))])
def test_a_change_of_devices_that_finds_no_space_changes_no_file_and_no_document(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, before: tuple[str, ...], after: tuple[str, ...], full_at: str
) -> None:
    """The documents of a renewal take the tags from the old key."""
    keep(tmp_path / "state", with_devices(*before))
    saved, write = everything(tmp_path / "state" / "meshes"), os.write

    def write_unless_full(descriptor: int, data: bytes) -> int:
        if full_at in os.readlink(f"/proc/self/fd/{descriptor}"):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return write(descriptor, data)

    with monkeypatch.context() as patch:
        patch.setattr(os, "write", write_unless_full)
        with pytest.raises(LocalError, match="No space"):
            keep(tmp_path / "state", with_devices(*after, documents=(b"tags",)))
    assert everything(tmp_path / "state" / "meshes") == saved
    assert load(tmp_path / "state").meshes[0].documents == (b"first",)


def test_a_failed_removal_of_the_last_unlisted_device_keeps_its_copy(tmp_path: Path) -> None:
    keep(tmp_path / "state", with_devices("phone"))
    saved, limits = everything(tmp_path / "state" / "meshes"), resource.getrlimit(resource.RLIMIT_FSIZE)
    with opened(tmp_path / "state") as store:
        store.load()
        resource.setrlimit(resource.RLIMIT_FSIZE, (100, limits[1]))
        try:
            with pytest.raises(LocalError):
                store.save_mesh(with_devices(documents=()))
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert everything(tmp_path / "state" / "meshes") == saved


def test_an_unfinished_recovery_and_the_states_of_devices_are_saved(tmp_path: Path) -> None:
    phone = with_devices("phone")
    states = record((), {b"k" * 32: "stolen", phone.devices[0].wireguard: phone.devices[0]}, at=5)
    restored = replace(phone, restored=5, awaits_member=True, device_states=states)
    keep(tmp_path / "state", restored)
    assert load(tmp_path / "state").meshes == (restored,)
