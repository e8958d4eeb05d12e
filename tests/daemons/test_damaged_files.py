"""Real daemons apply each policy for damaged state files, and recover without a restart once the cause is gone."""

import json
import os
import signal
import stat
from pathlib import Path

import pytest

from scenarios.real.hosts import World
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN
from tests.edges.damages import damage
from tests.helpers.nodes import Node, left_over, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow

ONLY_EXIT = "a" * 52


@pytest.fixture(scope="module")
def pair(world: World) -> tuple[Node, Node]:
    admin, server = Node(world.host("admin"), world.wireguard()), Node(world.host("server"), world.wireguard())
    start_mesh([admin, server], "home")
    return admin, server


@pytest.fixture
def admin(pair: tuple[Node, Node]) -> Node:
    return pair[0]


@pytest.fixture
def server(pair: tuple[Node, Node]) -> Node:
    wait_until_it_works(*pair)
    return pair[1]


def wait_until_it_works(admin: Node, server: Node) -> None:
    wait_for("the server answers", server.answers, 20)
    wait_for("its mesh runs", lambda: [row["state"] for row in server.call("list-meshes")["meshes"]] == ["active"], 20)
    wait_for("the admin reaches it", lambda: admin.pings(server.address("home")), 20)
    wait_for_value("it is healthy", server.problems, [], 20)


def file_of(node: Node, name: str) -> Path:
    (path,) = (node.host.folder / "state").rglob(name)
    return path


def restart_with(node: Node, name: str, how: str) -> tuple[Path, bytes]:
    """The tunnels stay, as in an upgrade. Returns the damaged file and its former contents."""
    node.stop(signal.SIGUSR1)
    path = file_of(node, name)
    whole = path.read_bytes()
    damage(path, how)
    node.start()
    return path, whole


def restart(node: Node) -> None:
    node.stop(signal.SIGUSR1)
    node.start()


def reports(node: Node, name: str) -> list[str]:
    return [each["code"] for each in node.call("status")["problems"] if name in each["message"] and each["hint"]]


def wait_for_report(node: Node, name: str, code: str) -> None:
    wait_for_value(f"status names {name}", lambda: reports(node, name), [code], 10)


def has_kill_switch(node: Node) -> bool:
    return KILL_SWITCH_CHAIN in node.host.run(["nft", "list", "ruleset"]).stdout


def put_back(path: Path, whole: bytes) -> None:
    (new := path.with_name("new")).write_bytes(whole)
    new.chmod(0o600)
    new.replace(path)


@pytest.mark.parametrize(
    ("name", "how", "code"),
    [("mesh.json", "missing", "mesh-damaged"), ("identity.key", "zeroed", "key-file-damaged")],
)
def test_without_its_identity_a_mesh_has_no_interface_until_the_file_is_back(
    admin: Node, server: Node, name: str, how: str, code: str
) -> None:
    path, whole = restart_with(server, name, how)
    wait_for_report(server, name, code)
    assert server.interfaces() == []
    wait_for("its table is gone", lambda: "smeg-home" not in server.host.run(["nft", "list", "tables"]).stdout, 15)
    restart(server)
    wait_for_report(server, name, code)
    assert name in server.cli("up", "--no-invite", check=False).stderr, "it creates no other mesh instead"
    put_back(path, whole)
    wait_for("it answers with its mesh", lambda: server.interfaces() == ["smeg-home"], 20)
    wait_until_it_works(admin, server)


def test_an_identity_that_was_damaged_while_the_daemon_ran_survives_a_restart(admin: Node, server: Node) -> None:
    for name in ("identity.key", "curve.key", "mesh.json", "wireguard.key"):
        damage(file_of(server, name), "zeroed")
    restart(server)
    wait_until_it_works(admin, server)


def test_a_node_can_join_again_instead_of_repairing_the_file(admin: Node, server: Node) -> None:
    restart_with(server, "wireguard.key", "truncated")
    wait_for_report(server, "wireguard.key", "mesh-damaged")
    server.call("join-mesh", token=admin.call("invite", mesh="home")["token"])
    wait_until_it_works(admin, server)


def test_the_kill_switch_stays_as_it_was_until_a_command_sets_it_anew(server: Node) -> None:
    server.call("exit", use=True, node=ONLY_EXIT, or_direct=False)
    before = server.call("status")["exit"]
    restart_with(server, "exit.json", "missing")
    restart(server)
    wait_for_report(server, "exit.json", "state-file-damaged")
    server.call("ipv4", on=False)  # The reply shows that the host is set up.
    assert (has_kill_switch(server), server.call("status")["exit"]) == (True, before)
    server.call("exit", use=False)
    assert (has_kill_switch(server), reports(server, "exit.json")) == (False, [])
    restart_with(server, "exit.json", "zeroed")
    wait_for_report(server, "exit.json", "state-file-damaged")
    server.call("ipv4", on=False)
    assert not has_kill_switch(server)
    server.call("exit", use=False)


def test_a_setting_has_its_default_until_its_file_can_be_read(server: Node) -> None:
    server.call("rename", name="store")
    server.stop(signal.SIGUSR1)
    path = file_of(server, "renamed")
    whole = path.read_bytes()
    path.unlink()
    os.mknod(path, stat.S_IFSOCK)  # Not even root can read this.
    server.start()
    wait_for_report(server, "renamed", "store-failed")
    assert server.call("status")["name"] == "server"
    put_back(path, whole)
    wait_for("it has its name again", lambda: server.call("status")["name"] == "store", 10)
    server.call("rename", name="server")


def test_the_files_about_names_are_reported_until_they_are_replaced_or_deleted(server: Node) -> None:
    state = server.host.folder / "state"
    for name in ("accepted-names", "short-names.json"):
        (state / name).write_bytes(bytes(50))
    (server.host.folder / "hosts").touch()
    server.reconfigure(hostsFile="/run/home/hosts")
    for name in ("accepted-names", "short-names.json"):
        wait_for_report(server, name, "state-file-damaged")
    wait_for("names still resolve", lambda: "admin.home" in (server.host.folder / "hosts").read_text(), 10)
    server.ask_in_process("name", "accept", "home", "office.lan")
    assert reports(server, "accepted-names") == []
    assert (state / "accepted-names.damaged-1").read_bytes() == (state / "short-names.json").read_bytes() == bytes(50)
    (state / "short-names.json").unlink()
    wait_for("the file is written anew", (state / "short-names.json").exists, 10)
    wait_for_value("the report ends", server.problems, [], 10)
    server.reconfigure(hostsFile=None)


def test_a_damaged_cache_is_not_reported(admin: Node, server: Node) -> None:
    path, whole = restart_with(server, "last-host", "garbage")
    wait_until_it_works(admin, server)
    assert path.read_bytes() == whole


def test_a_damaged_manifest_costs_no_tunnel_and_is_reported_until_a_member_confirms(admin: Node, server: Node) -> None:
    address = admin.address("home")
    server.kill9()  # Its tunnels stay, but it cannot confirm the admin's database.
    restart_with(admin, "manifest.json", "empty")
    restart(admin)
    wait_for_report(admin, "manifest.json", "state-file-damaged")
    wait_for("the admin is reached", lambda: server.pings(address), 20)
    server.start()
    wait_for_value("a member confirms the database", lambda: reports(admin, "manifest.json"), [], 20)
    assert file_of(admin, "manifest.json.damaged-1").read_bytes() == b""


def test_a_lost_former_key_costs_only_its_own_interface(admin: Node, server: Node) -> None:
    server.cli("rotate-key", "home")
    wait_for("it has two interfaces", lambda: len(server.interfaces()) == 2, 10)
    restart_with(server, "former.key", "zeroed")
    wait_for("its mesh runs", lambda: server.call("list-meshes")["meshes"][0]["state"] == "active", 20)
    assert server.interfaces() == [server.call("list-meshes")["meshes"][0]["interface"]]
    wait_for("the admin reaches it", lambda: admin.pings(server.address("home")), 20)
    assert "former.key is damaged" in server.log()


def test_a_lost_webhook_is_reported_until_alerts_are_turned_off(admin: Node) -> None:
    (folder,) = admin.host.folder.glob("state/meshes/*/")
    file = folder / "notify.json"
    admin.stop()
    # As a backup or release 1.9.0 leaves it. Nothing listens on this port in the host's own network namespace.
    webhook = {"url": "http://127.0.0.1:8080/", "format": "text", "watch": [], "ignore": [], "after": 180}
    file.write_text(json.dumps({"webhook": webhook, "bindings": {}, "reported": [], "reported_to": ""}))
    admin.start()
    wait_for("the webhook is in use", lambda: admin.call("notify-list")["webhooks"], 30)

    admin.stop()
    file.unlink()
    admin.start()
    wait_for("the loss is shown", lambda: "notify.json is missing" in str(admin.call("status")["problems"]), 30)
    admin.cli("notify", "off")
    wait_for_value("the problems", admin.problems, [], 30)
    assert not any(folder.glob("notify*"))


def test_the_clean_up_removes_the_interface_of_a_damaged_mesh(admin: Node) -> None:
    admin.kill9()
    damage(file_of(admin, "mesh.json"), "missing")
    admin.host.run(["smeg-node", "--config", "node.yaml", "--clean-up"], timeout=120)
    # A killed daemon leaves the files of its control socket.
    wait_for_value("nothing is left", lambda: [each for each in left_over(admin) if each[:5] != "file "], [], 10)


def test_the_clean_up_removes_the_names_that_a_killed_daemon_has_left(world: World) -> None:
    node = Node(world.host("killed"), world.wireguard(), hostsFile="/run/home/hosts")
    hosts = node.host.folder / "hosts"
    hosts.write_text("127.0.0.1 localhost\n")
    start_mesh([node], "alone")
    wait_for("the name is written", lambda: "killed.alone.smeg" in hosts.read_text(), 20)
    node.kill9()
    node.host.run(["smeg-node", "--config", "node.yaml", "--clean-up"], timeout=120)
    assert hosts.read_text() == "127.0.0.1 localhost\n"
