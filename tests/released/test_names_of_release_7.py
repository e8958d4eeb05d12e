"""The wrappers in `smeg/compat/` do what the functions of 1.6.0 did."""

import socket

import pytest

from smeg.edges.disk.ended_meshes import read_ended_meshes
from smeg.edges.disk.exit_override import read_exit_override
from smeg.edges.disk.mesh_folder import MeshFolder
from smeg.edges.disk.restored_name import read_restored_name
from smeg.edges.disk.shares_file import read_shares_file
from smeg.edges.disk.short_names_file import read_bindings, write_bindings
from smeg.edges.gossip.descriptors import set_user_timeout, source, tcp_info
from smeg.edges.host_setup.kill_switch import restore_kill_switch
from smeg.edges.system.sd_notify import notify_ready
from smeg.errors import LocalError
from smeg.model.routes.local_shares import LocalShares
from tests.released.folders import put_state
from tests.released.kept import RELEASES


def test_missing_and_damaged_files_fail_closed(tmp_path):
    assert (read_exit_override(tmp_path).use, restore_kill_switch(tmp_path)) == (None, False)
    write_bindings(names := tmp_path / "short-names.json", {"web": "web.home.smeg"})
    (tmp_path / "name").write_text("web\n")
    assert (read_bindings(names), read_restored_name(tmp_path)) == ({"web": "web.home.smeg"}, "web")
    for name in ("exit.json", "shares.json", "ended.json", names.name):
        (tmp_path / name).write_text("{")
    assert read_exit_override(tmp_path).use
    assert (read_shares_file(tmp_path), read_ended_meshes(tmp_path)) == (LocalShares(), ())
    with pytest.raises(LocalError, match=names.name):
        read_bindings(names)


def test_a_mesh_is_read_unless_its_wireguard_key_is_lost(tmp_path):
    put_state(RELEASES[7]["lab"]["states"]["one"], tmp_path / "state")
    (path,), problems = (tmp_path / "state/meshes").iterdir(), []
    (path / "admin.key").write_text("?")
    assert (MeshFolder(path).read(problems).name, len(problems)) == ("home", 1)
    (path / "wireguard.key").unlink()
    with pytest.raises(ValueError, match=r"wireguard\.key"):
        MeshFolder(path).read(problems)


def test_readiness_is_reported(tmp_path, monkeypatch):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
        notify_ready(())
        assert systemd.recv(64) == b"READY=1"


def test_a_connection_is_inspected_by_its_descriptor():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        client.send(b"abc")
        with server.accept()[0] as accepted:
            accepted.recv(3)
            set_user_timeout(accepted.fileno(), 2)
            assert accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 2000
            assert (source(accepted.fileno()), tcp_info(accepted.fileno()).received) == ("127.0.0.1", 3)
