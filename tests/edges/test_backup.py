"""A backup can only be opened with its passphrase, and is restored completely or not at all."""

import io
import os
import pwd
import re
import shutil
import tarfile
import zlib
from contextlib import closing
from hashlib import blake2b
from ipaddress import IPv4Network
from pathlib import Path

import pytest
from click import Command
from click.testing import CliRunner, Result

from actors.mesh.mesh_creation import create_mesh
from smeg.cli.daemon.backups import backup, restore
from smeg.cli.daemon.saved_settings import SavedSettings
from smeg.client.portable_settings import Origin
from smeg.documents.keys import Secret
from smeg.edges.disk.accepted_names import read_accepted, write_accepted
from smeg.edges.disk.backup import COMMITTED_FOLDER, STAGING_FOLDER, restore_archive
from smeg.edges.disk.backup_encryption import seal, unseal, unseal_all
from smeg.edges.disk.copied_state import set_aside
from smeg.edges.disk.exit_override import load_exit_override, write_exit_override
from smeg.edges.disk.shares_file import load_shares, write_shares_file
from smeg.edges.disk.store import Store
from smeg.errors import LocalError, Problem
from smeg.messages import Loaded
from smeg.model.routes.exit_choice import ExitExceptions, ExitOverride
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.shares import Share
from smeg.model.storage.dormancy import Dormancy
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import EndedMesh
from smeg.util.replacing import replace
from tests.helpers.builders import WALL, secret

SHARED = LocalShares((Share(IPv4Network("192.168.1.0/24"), "office"),))
PASSPHRASE = Secret("häuser".encode())


def load(folder: Path) -> Loaded:
    store = Store(folder, os.urandom)
    try:
        return store.load()
    finally:
        store.close()


def archive_of(store: Store) -> bytes:
    return store.take_backup(spare_folder=Path("/nonexistent"))[0].read_bytes()


def backed_up(folder: Path) -> bytes:
    """The backup of a new state folder with one mesh."""
    store = Store(folder, os.urandom)
    loaded = store.load()
    mesh = create_mesh("home", loaded.identity, loaded.curve, secret("w"), "smeg-home", 51820, os.urandom, WALL)
    store.save_mesh(replace(mesh, documents=mesh.admission))
    write_shares_file(folder, SHARED)
    assert store.unbacked_meshes() == {mesh.id}
    archive = archive_of(store)
    store.close()
    return archive


def test_a_backup_restores_the_state_and_counts_as_a_copy_of_the_keys(tmp_path: Path) -> None:
    archive = backed_up(tmp_path / "old")
    (tmp_path / "new").mkdir(mode=0o700)
    assert restore_archive(tmp_path / "new", archive) == (("home",), [])
    old, new = load(tmp_path / "old"), load(tmp_path / "new")
    assert new.meshes[0].stale
    assert new.meshes[0].restored > 0
    assert load_shares(tmp_path / "new") == (SHARED, None)
    assert replace(new, meshes=(replace(new.meshes[0], restored=0, stale=False),)) == old
    assert not list((tmp_path / "new").glob(".*"))
    store = Store(tmp_path / "new", os.urandom)
    assert store.unbacked_meshes() == frozenset()
    store.close()
    with pytest.raises(LocalError, match="already meshes"):
        restore_archive(tmp_path / "new", archive)


def test_a_restore_keeps_the_networks_that_bypass_the_exit_node_but_no_user_ids(tmp_path: Path) -> None:
    networks = (IPv4Network("203.0.113.0/24"),)
    write_exit_override(tmp_path / "old", ExitOverride(use=True, exceptions=ExitExceptions(networks, users=(734,))))
    (tmp_path / "new").mkdir(mode=0o700)
    restore_archive(tmp_path / "new", backed_up(tmp_path / "old"))
    assert load_exit_override(tmp_path / "new") == (ExitOverride(use=True, exceptions=ExitExceptions(networks)), None)


def run(command: Command, folder: Path, config: str) -> Result:
    arguments = [str(folder / "backup"), "--config", str(folder / config), "--passphrase-file", "-"]
    return CliRunner().invoke(command, arguments, input="häuser\n")


def test_an_excepted_user_is_found_by_name_or_else_reported(tmp_path: Path) -> None:
    write_exit_override(tmp_path / "old", ExitOverride(use=True, exceptions=ExitExceptions(users=(1, 734, 735, 736))))
    saved = SavedSettings(origin=Origin({734: "nobody", 735: "no-such-user", 736: "root"}))
    (tmp_path / "backup").write_bytes(seal(backed_up(tmp_path / "old"), PASSPHRASE, saved.encode()))
    (tmp_path / "node.yaml").write_text(f"stateDir: {tmp_path / 'new'}\n")
    said = run(restore, tmp_path, "node.yaml").stderr
    assert re.findall(r"user:(\S+) no longer bypasses", said) == ["1", "no-such-user", "root"]
    assert load_exit_override(tmp_path / "new")[0].exceptions.users == (pwd.getpwnam("nobody").pw_uid,)


def test_the_settings_come_back_with_the_meshes_or_not_at_all(tmp_path: Path) -> None:
    old, new, config = tmp_path / "old", tmp_path / "new", tmp_path / "new.yaml"
    backed_up(old)
    accepted = {"office.example": load(old).meshes[0].id}
    write_accepted(old, accepted, 0o600)
    (tmp_path / "old.yaml").write_text(f"stateDir: {old}\nruntimeDir: {tmp_path}/run\nremoteDevices: false\n")
    (tmp_path / "old.yaml").chmod(0o600)
    assert run(backup, tmp_path, "old.yaml").exit_code == 0

    config.write_text(f"stateDir: {old}\n")
    assert "already meshes" in str(run(restore, tmp_path, "new.yaml").exception)
    assert config.read_text() == f"stateDir: {old}\n"

    config.write_text(f"stateDir: {new}\n")
    assert "differ from the backup: stateDir" in run(restore, tmp_path, "new.yaml").stderr
    assert "\nremoteDevices: false\n" in config.read_text()
    assert config.stat().st_mode & 0o777 == 0o600
    assert read_accepted(new) == accepted


def test_the_archive_of_a_daemon_cannot_supply_settings() -> None:
    planted = SavedSettings(configuration="hostsFile: /etc/passwd").encode()
    content = zlib.compress(b"archive") + planted
    assert unseal_all(seal(content, PASSPHRASE), PASSPHRASE) == (content, b"")


@pytest.mark.parametrize("name", ["node.yaml", "../renamed", "/renamed", "meshes/../notify.json", "exit.nft"])
def test_an_archive_with_a_foreign_file_is_refused(tmp_path: Path, name: str) -> None:
    planted = io.BytesIO()
    with tarfile.open(fileobj=planted, mode="w") as tar:
        tar.addfile(tarfile.TarInfo(name))
    with pytest.raises(LocalError, match="unexpected files"):
        restore_archive(tmp_path / "new", backed_up(tmp_path / "old") + planted.getvalue())


def test_a_dormant_mesh_is_restored_as_dormant_and_is_in_the_way_of_no_restore(tmp_path: Path) -> None:
    folder, dormancy = tmp_path / "evicted", Dormancy(WALL, hours=3)
    backed_up(folder)
    with closing(Store(folder, os.urandom)) as store:
        (mesh,) = store.load().meshes
        store.save_dormancy(mesh.id, dormancy)
        assert store.unbacked_meshes() == set()
        archive = archive_of(store)
    (tmp_path / "new").mkdir(mode=0o700)
    assert restore_archive(tmp_path / "new", archive) == ((), [])
    (restored,) = load(tmp_path / "new").meshes
    assert (restored.dormancy, restored.wireguard, restored.documents) == (dormancy, mesh.wireguard, mesh.documents)

    assert restore_archive(folder, backed_up(tmp_path / "other")) == (("home",), [])
    assert [each.dormancy for each in load(folder).meshes] == [None]
    assert (folder / "copy-1" / "meshes" / mesh.id / "root.key").exists()


def test_a_backup_is_restored_beside_the_keys_of_meshes_that_were_left(tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    backed_up(new)
    with closing(Store(new, os.urandom)) as store:
        kept = store.forget_mesh(store.load().meshes[0].id, EndedMesh("gone", Problem("evicted", "evicted", ""), WALL))
    backed_up(old)
    shutil.copytree(kept, old / "meshes" / kept.name)
    with closing(Store(old, os.urandom)) as store:
        before, archive = store.load(), archive_of(store)
    assert restore_archive(new, archive) == (("home",), [])
    after = load(new)
    assert (after.identity, after.meshes[0].id) == (before.identity, before.meshes[0].id)
    assert (after.problems, after.ended) == ((), ())
    assert len(list(new.glob("meshes/*.left-*/root.key"))) == 2


def test_nothing_changes_when_it_is_damaged_and_a_crash_does_not_leave_half_of_it(tmp_path: Path) -> None:
    archive, folder = backed_up(tmp_path / "old"), tmp_path / "new"
    before = load(folder)
    with pytest.raises(LocalError) as caught:
        restore_archive(folder, archive[:3000])
    assert caught.value.problem.code == "backup-damaged"
    assert load(folder) == before
    # The machine is switched off before all files are written, and then before all files are moved to their places.
    shutil.copytree(tmp_path / "old" / "meshes", folder / STAGING_FOLDER / "meshes")
    assert load(folder) == before
    shutil.copytree(tmp_path / "old", folder / COMMITTED_FOLDER)
    os.replace(folder / COMMITTED_FOLDER / "curve.key", folder / "curve.key")
    assert load(folder) == load(tmp_path / "old")


def test_only_a_sound_backup_replaces_meshes_and_it_brings_its_own_manifest(tmp_path: Path) -> None:
    folder, manifest = tmp_path / "state", Manifest((), tokens_since=WALL)
    backed_up(folder)
    with closing(Store(folder, os.urandom)) as store:
        mesh = store.load().meshes[0].id
        store.replace_documents(mesh, (), (b"document",))
        store.save_manifest(mesh, manifest)
        archive = archive_of(store)
        store.save_manifest(mesh, Manifest(was_damaged=True))
    with pytest.raises(LocalError, match="cannot be unpacked"):
        restore_archive(folder, archive[:3000], lambda: set_aside(folder))
    assert load(folder).meshes[0].manifest.was_damaged
    restore_archive(folder, archive, lambda: set_aside(folder))
    assert load(folder).meshes[0].manifest == manifest
    assert (folder / "copy-1" / "meshes" / mesh / "root.key").exists()


def test_a_backup_opens_only_by_its_passphrase(monkeypatch: pytest.MonkeyPatch) -> None:
    # A file names its own cost, so a cheap one is read in the same way.
    monkeypatch.setattr("smeg.edges.disk.backup_encryption.COST", 2**8)
    sealed = seal(b"keys", PASSPHRASE)
    assert unseal(sealed, PASSPHRASE) == b"keys"
    # The same passphrase, with the umlaut composed as on another keyboard.
    assert unseal(sealed, Secret("ha\u0308user".encode())) == b"keys"
    half, other = sealed[:-1], sealed.replace(b"backup 1", b"backup 2")
    header = sealed[: sealed.index(b"\n") + 1]
    without_body = header + blake2b(header, digest_size=32).digest()
    too_costly = sealed[:-32].replace(b"scrypt 256 8 ", b"scrypt 65536 1 ")
    for data, passphrase, code in (
        (too_costly + blake2b(too_costly, digest_size=32).digest(), PASSPHRASE, "backup-damaged"),
        (sealed, Secret(b"hauser"), "wrong-passphrase"),
        (half, PASSPHRASE, "backup-damaged"),
        (without_body, PASSPHRASE, "backup-damaged"),
        (other, PASSPHRASE, "backup-newer"),
        (b"PK", PASSPHRASE, "not-a-backup"),
    ):
        with pytest.raises(LocalError) as caught:
            unseal(data, passphrase)
        assert caught.value.problem.code == code


@pytest.mark.parametrize("key", ["admin_seed", "root_seed"])
def test_a_signing_key_from_after_the_backup_needs_a_new_one(tmp_path: Path, key: str) -> None:
    with closing(Store(tmp_path, os.urandom)) as store:
        loaded = store.load()
        mesh = create_mesh("home", loaded.identity, loaded.curve, secret("w"), "smeg-home", 51820, os.urandom, WALL)
        before = replace(mesh, **{key: None})
        store.save_mesh(before)
        store.mark_backed_up([mesh.id])
        store.save_mesh(replace(before, wireguard=secret("rotated")))
        assert not store.unbacked_meshes()
        store.save_mesh(mesh)
        assert store.unbacked_meshes() == {mesh.id}
