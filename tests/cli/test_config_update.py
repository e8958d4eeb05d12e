"""Replacing the configuration file keeps its permissions, and explains a failure."""

import errno
import os
from pathlib import Path

import pytest

from smeg.cli.daemon.config_update import _write_atomically, update_config
from smeg.commands.values import MeshName
from smeg.errors import LocalError


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another user")
def test_the_owner_group_and_mode_stay(tmp_path: Path) -> None:
    path = tmp_path / "node.yaml"
    path.write_text("old")
    os.chown(path, 1234, 5678)
    path.chmod(0o640)
    _write_atomically(path, "new")
    status = path.stat()
    assert (path.read_text(), status.st_uid, status.st_gid, status.st_mode & 0o777) == ("new", 1234, 5678, 0o640)


def test_a_link_in_place_of_the_temporary_file_is_not_followed(tmp_path: Path) -> None:
    path, other = tmp_path / "node.yaml", tmp_path / "other"
    other.write_text("other")
    (tmp_path / ".node.yaml.new").symlink_to(other)
    _write_atomically(path, "new")
    assert (path.read_text(), other.read_text()) == ("new", "other")


@pytest.mark.parametrize(
    ("number", "hint"), [(errno.EACCES, "as root"), (errno.EROFS, "read-only"), (errno.ENOSPC, "has space")]
)
def test_the_hint_fits_the_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int, hint: str) -> None:
    def fail(descriptor: int) -> None:
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(LocalError) as raised:
        _write_atomically(tmp_path / "node.yaml", "new")
    assert hint in raised.value.problem.hint


@pytest.fixture
def config_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "node.yaml"
    monkeypatch.setattr("smeg.cli.daemon.config_update.trusted_config_files", lambda root: (path,))
    return path


def test_a_linked_configuration_is_changed_at_its_target(config_file: Path) -> None:
    target = config_file.with_name("managed.yaml")
    target.write_text("name: web\n")
    config_file.symlink_to(target)
    update_config({"name": "shop"})
    assert config_file.is_symlink()
    assert "shop" in target.read_text()


def test_the_layout_of_a_changed_line_stays(config_file: Path) -> None:
    config_file.write_text("  name: web  # see #4\n")
    update_config({"name": "shop", "alias": "till"})
    assert config_file.read_text() == "  name: shop  # see #4\n  alias: till\n"


@pytest.mark.parametrize(
    ("text", "mesh"),
    [
        ("{ipv4Address: 10.0.0.4, name: web}", None),
        ("{name: web}", None),
        ("meshes: {home: {ipv4Address: 10.0.0.4}}", {"id": "home-id", "name": "home"}),
    ],
)
def test_flow_style_is_refused(config_file: Path, text: str, mesh: MeshName | None) -> None:
    config_file.write_text(text)
    with pytest.raises(LocalError, match="YAML style"):
        update_config({"ipv4Address": "10.0.0.5"}, mesh)
    assert config_file.read_text() == text


@pytest.mark.parametrize("is_daemons", [False, True])
def test_the_daemons_user_cannot_choose_a_file_to_create(
    config_file: Path, monkeypatch: pytest.MonkeyPatch, is_daemons: bool
) -> None:
    hosts = config_file.with_name("hosts")
    config_file.write_text(f"hostsFile: {hosts}\n")
    monkeypatch.setattr("smeg.cli.daemon.config_update.belongs_to_daemon", lambda _: is_daemons)
    update_config({})
    assert hosts.exists() != is_daemons
