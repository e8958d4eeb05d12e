"""Commands that compare a typed name with the daemon's answers accept every spelling that the daemon accepts. `ping`
accepts both kinds of addresses."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier

import orjson
import pytest

from smeg.cli.daemon.config_update import update_config
from smeg.cli.setup import up
from tests.cli.commands import LONG, STATUS, WHY, run
from tests.helpers.canned_daemon import CannedDaemon
from tests.helpers.left_out import need_address


@pytest.mark.parametrize("typed", ["xn--zrich-kva", "Zürich", "zürich", "bbb"])
def test_an_exit_is_found_by_any_spelling_of_its_name(daemon: CannedDaemon, typed: str) -> None:
    exits = [
        {"name": name, "node": letter * 52, "ipv4": True} for name, letter in (("oslo", "a"), ("xn--zrich-kva", "b"))
    ]
    daemon.answers |= {"exits": {"exits": exits}, "exit": {}}
    assert run(daemon, "exit", "use", typed).exit_code == 0
    assert [each.arguments["node"] for each in daemon.asked if each.name == "exit"] == ["b" * 52]


@pytest.mark.parametrize(("typed", "name"), [("Home", "home"), ("zürich", "xn--zrich-kva")])
def test_up_finds_its_mesh_again(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch, typed: str, name: str) -> None:
    # These two would depend on the services and the addresses of the host that runs the test.
    monkeypatch.setattr(
        "smeg.cli.setup.daemon_options.ensure_running",
        lambda settings: {"started": False, "at_boot": True, "changed": False},
    )
    monkeypatch.setattr(up, "local_addresses", lambda: [])
    mesh = {"name": name, "id": "p" * 32, "state": "active"}
    daemon.answers |= {"status": STATUS, "list-meshes": {"meshes": [mesh]}, "members": {"members": []}}
    daemon.answers["admin-list"] = {"root": False, "admins": []}
    done = run(daemon, "up", "--mesh", typed, "--json")
    assert done.exit_code == 0, done.stderr
    assert orjson.loads(done.stdout)["already"]
    assert not orjson.loads(done.stdout)["changed"]


def test_up_pings_each_of_the_members_that_share_a_name(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "smeg.cli.setup.daemon_options.ensure_running",
        lambda settings: {"started": False, "at_boot": True, "changed": False},
    )
    monkeypatch.setattr(up, "local_addresses", lambda: [])
    monkeypatch.setattr(up, "await_names", lambda *_: [])
    monkeypatch.setattr("smeg.client.overlay.ping_once", lambda *_: 0.01)
    mesh = {"name": "home", "id": "p" * 32, "state": "active"}
    members = [{"name": "pi", "address": f"fd00::{n}", "state": "alive"} for n in (7, 8)]
    daemon.answers |= {"status": STATUS, "list-meshes": {"meshes": [mesh]}, "members": {"members": members}}
    done = run(daemon, "up", "--no-invite", "--json")
    assert orjson.loads(done.stdout)["reached"] == ["pi", "pi"]


def test_up_does_not_rewrite_a_name_that_only_differs_in_spelling(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "node.yaml"
    file.write_text("name: web\n")
    monkeypatch.setattr("smeg.cli.daemon.config_update.trusted_config_files", lambda root: (file,))
    assert not update_config({"name": "Web"})
    assert update_config({"name": "shop"})


def test_a_new_configuration_is_on_the_disk_before_it_replaces_the_old_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "node.yaml"
    file.write_text("name: web\n")
    file.chmod(0o640)
    monkeypatch.setattr("smeg.cli.daemon.config_update.trusted_config_files", lambda root: (file,))
    synced = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append((os.fstat(descriptor).st_size, file.read_text())))
    assert update_config({"name": "shop"})
    assert synced[:1] == [(file.stat().st_size, "name: web\n")]
    assert file.stat().st_mode & 0o777 == 0o640


@pytest.mark.slow
def test_settings_that_are_written_at_the_same_time_are_all_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "node.yaml"
    monkeypatch.setattr("smeg.cli.daemon.config_update.trusted_config_files", lambda root: (file,))
    settings = [{"name": "shop"}, {"alias": "till"}, {"role": "client"}, {"dnsZone": "lan"}]
    start = Barrier(len(settings))

    def update(values: dict[str, str]) -> bool:
        start.wait(LONG)
        return update_config(values)

    with ThreadPoolExecutor(len(settings)) as pool:
        for _ in range(10):
            file.write_text("hostsFile: ''\n")
            assert all(pool.map(update, settings))
            assert not any(map(update_config, settings))


@pytest.mark.skipif(shutil.which("ping") is None, reason="ping is not installed")
@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
def test_ping_sends_packets_to_both_kinds_of_addresses(daemon: CannedDaemon, address: str) -> None:
    need_address(address)
    daemon.answers["why"] = {**WHY, "destination": address}
    done = run(daemon, "ping", address, "--count", "1", "--json")
    assert (done.exit_code, orjson.loads(done.stdout)["received"]) == (0, 1)
