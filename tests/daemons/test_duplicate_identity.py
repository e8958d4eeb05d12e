"""A real daemon in a clone of a running machine pauses, returns, or becomes a new member."""

import json
import shutil
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import World
from smeg.edges.disk.machine_file import save_machine, this_machine
from smeg.model.storage.machine import Machine
from tests.daemons.natted import Nat
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow
MESH = "fleet"
PASSPHRASE = "a long passphrase for a test"


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        yield made


def start_as_clone(copy: Node, original: Node) -> None:
    shutil.copytree(original.host.folder / "state", copy.host.folder / "state")
    copy.start()
    wait_for_value("the clone pauses", lambda: (states(copy), copy.problems()), (["paused"], ["second-daemon"]), 10)


def states(node: Node) -> list[str]:
    return [row["state"] for row in node.call("list-meshes")["meshes"]]


@pytest.mark.long
def test_a_clone_behind_nat_leaves_the_traffic_to_the_original_until_that_is_gone(world: World) -> None:
    admin = Node(world.host("admin"), world.wireguard())
    laptop, copy = (
        Node(Nat(world, number).host, world.wireguard(), role="client", publicEndpoint=None) for number in (1, 2)
    )
    start_mesh([admin, laptop], MESH)
    address = laptop.address(MESH)
    wait_for("the original is reached", lambda: admin.pings(address), 10)
    start_as_clone(copy, laptop)
    wait_for_value("the clone has no tunnels", copy.interfaces, [], 10)
    wait_for("the original is reached again", lambda: admin.pings(address), 10)
    wait_for_value("the original is healthy", laptop.problems, [], 10)
    assert "answers in fleet" in copy.cli("status", check=False).stdout
    laptop.stop()
    wait_for_value("the clone returns", lambda: (states(copy), copy.problems()), (["active"], []), 40)
    wait_for("the clone is reached", lambda: admin.pings(address), 20)
    wait_for_value("no alarm remains", admin.problems, [], 10)


def test_a_clone_of_the_only_peer_pauses_and_can_be_stopped(world: World) -> None:
    admin, copy = (Node(world.host(name), "dry-run") for name in ("admin", "copy"))
    admin.start()
    admin.call("new-mesh", name=MESH)
    start_as_clone(copy, admin)
    assert "root key" in copy.call("status")["problems"][0]["hint"]
    for command in (("rules", "status"), ("rules", "show"), ("members",)):
        refused = copy.cli(*command, check=False)
        assert (refused.returncode, "while it is paused" in refused.stderr) == (1, True), command
    checks = json.loads(copy.cli("doctor", "--json", check=False).stdout)["checks"]
    assert not any("while it is paused" in check["message"] for check in checks)
    copy.stop()
    assert states(admin) == ["active"]
    assert list(copy.host.folder.glob("state/meshes/*/root.key"))


@pytest.mark.skipif(this_machine().id_hash is None, reason="needs a machine id")
def test_a_join_with_the_state_of_another_machine_stops_before_it_uses_the_code(world: World) -> None:
    copy = Node(world.host("copy"), "dry-run")
    copy.start()
    copy.call("new-mesh", name=MESH)
    copy.stop()
    save_machine(copy.host.folder / "state", Machine("original", "another id"))
    copy.start()
    refused = copy.cli("join-mesh", "7-amber-fox@127.0.0.1", check=False)
    assert refused.returncode == 1
    assert "keys and meshes of original" in refused.stderr
    wait_for_value("it works as a moved disk", lambda: (states(copy), copy.problems()), (["active"], []), 10)


@pytest.mark.long
def test_a_clone_with_a_token_file_becomes_a_new_member(world: World) -> None:
    admin = Node(world.host("admin"), "dry-run")
    web, copy = (Node(world.host(name), "dry-run", tokenFile="/run/home/token") for name in ("web", "copy"))
    admin.start()
    admin.call("new-mesh", name=MESH)
    token = admin.call("invite", mesh=MESH, uses=5)["token"]
    for node in (web, copy):
        (node.host.folder / "token").write_text(token)
    web.start()
    wait_for_value("the original is a member", lambda: states(web), ["active"], 10)
    start_as_clone(copy, web)
    all_alive = dict.fromkeys(("admin", "web", "copy"), "alive")
    wait_for_value("the clone is a member of its own", lambda: admin.states(MESH), all_alive, 120)
    wait_for_value("both are healthy", lambda: web.problems() + copy.problems(), [], 10)
    aside = copy.host.folder / "state/copy-1"
    assert (aside / "identity.key").read_text() == (web.host.folder / "state/identity.key").read_text()
    assert list(aside.glob("meshes/*/mesh.json"))


@pytest.mark.long
def test_a_backup_that_is_restored_beside_the_running_original_replaces_it(world: World) -> None:
    admin, web, restored = (Node(world.host(name), "dry-run") for name in ("admin", "web", "restored"))
    start_mesh([admin, web], MESH)
    web.cli("backup", "web.backup", "--passphrase-file", "-", input=PASSPHRASE)
    shutil.copy(web.host.folder / "web.backup", restored.host.folder)
    restored.cli("restore", "web.backup", "--passphrase-file", "-", "--config", "node.yaml", input=PASSPHRASE)
    restored.start()
    wait_for_value("the original has left", lambda: list(web.host.folder.glob("state/meshes/*/mesh.json")), [], 30)
    wait_for_value("the restored machine works", lambda: (states(restored), restored.problems()), (["active"], []), 30)
