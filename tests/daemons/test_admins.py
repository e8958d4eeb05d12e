"""The keys of an admin outlive its machine. With the exported root key another machine becomes an admin, and a backup
that was made while the daemon ran restores a lost disk."""

import shutil
import signal

import pytest

from scenarios.real.hosts import World
from smeg.errors import LocalError
from tests.helpers.nodes import Node, start_mesh, wait_for

pytestmark = pytest.mark.slow

PASSPHRASE = ("--passphrase-file", "-")
TYPED = "correct horse\n"


@pytest.fixture(scope="module")
def nodes(world: World) -> list[Node]:
    """Their configurations have no `name`, so they are called like their hosts."""
    made = [Node(world.host(name), "dry-run", name=None) for name in ("one", "two")]
    start_mesh(made, "home")
    return made


def admins(node: Node) -> list[str]:
    return [row["name"] for row in node.call("admin-list", mesh="home")["admins"]]


def test_members_that_only_plan_their_interfaces_accept_rules(nodes: list[Node]) -> None:
    admin = nodes[0]
    admin.cli_in_process("rules", "apply", "-", "--yes", input="allow: [{from: one, to: all}]")
    wait_for("all have the rules", lambda: admin.cli_in_process("rules", "status", check=False).exit_code == 0, 20)
    admin.cli_in_process("rules", "remove")


def test_the_root_key_leaves_its_node_and_makes_an_admin_elsewhere(nodes: list[Node]) -> None:
    one, two = nodes
    with pytest.raises(LocalError, match="nowhere else"):
        one.ask_in_process("root", "forget", "home")
    with pytest.raises(LocalError, match="not on this node"):
        two.ask("root", "export", "home", "home.root", *PASSPHRASE, input=TYPED)
    file = two.host.folder / "home.root"
    assert not file.exists()

    one.ask("root", "export", "home", "home.root", *PASSPHRASE, input=TYPED)
    file.write_bytes((one.host.folder / "home.root").read_bytes())
    assert not one.call("status")["notes"], "with the root key, new admins can be made"
    keys = next((one.host.folder / "state/meshes").iterdir())
    assert (keys / "root.key").read_bytes().strip() not in file.read_bytes()
    one.ask_in_process("root", "forget", "home")
    assert not (keys / "root.key").exists()
    with pytest.raises(LocalError, match="root key"):
        one.ask_in_process("admin", "add", "home", "two")
    assert one.call("invite", mesh="home")["token"], "an admin needs no root key"

    # The machine of the only admin is lost.
    one.kill9()
    two.ask_in_process("root", "use", str(file), *PASSPHRASE, input=TYPED)
    two.ask_in_process("admin", "add", "home", "two")
    two.ask_in_process("root", "forget", "home")
    wait_for("two is an admin", lambda: admins(two) == ["one", "two"], 20)
    two.ask_in_process("evict", "home", "one")
    wait_for("one is no admin", lambda: admins(two) == ["two"], 20)


def test_a_lost_disk_is_restored_from_a_backup(nodes: list[Node]) -> None:
    node = nodes[1]
    host = node.host
    node.call("new-mesh", name="own")
    node.call("put-alias", mesh="own", alias="printer")
    assert "smeg-cli recovery-code own" in node.cli_in_process("status", check=False).stdout

    node.ask("backup", "home.backup", *PASSPHRASE, input=TYPED)
    assert b"printer" not in (host.folder / "home.backup").read_bytes()
    address = node.address("own")
    restore = ("restore", "home.backup", "--config", "node.yaml", *PASSPHRASE)
    with pytest.raises(LocalError, match="already uses"):
        node.ask(*restore, input=TYPED)

    node.stop(signal.SIGTERM)
    shutil.rmtree(host.folder / "state")
    host.run(["hostname", "spare"])
    assert sorted(node.ask(*restore, input=TYPED)["meshes"]) == ["home", "own"]
    node.start()
    wait_for(
        "its meshes work", lambda: [row["state"] for row in node.call("list-meshes")["meshes"]] == ["active"] * 2, 20
    )
    assert {name: (row["alias"], row["address"]) for name, row in node.members("own").items()} == {
        "two": ("printer", address)
    }
    assert admins(node) == ["two"]
    for mesh in ("home", "own"):
        assert node.call("invite", mesh=mesh)["token"]
