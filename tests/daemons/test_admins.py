"""The root key of a mesh can be exported to a safe place. When the machine of the only admin is lost, another machine
uses the key to make a new admin."""

from __future__ import annotations

import signal

import pytest

from smeg.errors import LocalError
from tests.nodes import Node, form_mesh, make_world, wait_for

PASSPHRASE = ("--passphrase-file", "-")


def admins(node: Node) -> list[str]:
    return [row["name"] for row in node.call("admin-list", mesh="home")["admins"]]


def test_the_root_key_leaves_its_node_and_makes_an_admin_elsewhere() -> None:
    with make_world() as world:
        nodes = [Node(world.host(name), "dry-run") for name in ("one", "two")]
        one, two = nodes
        for node in nodes:
            node.start()
        form_mesh(nodes, "home")
        with pytest.raises(LocalError, match="nowhere else"):
            one.ask("root", "forget", "home")
        with pytest.raises(LocalError, match="not on this node"):
            two.ask("root", "export", "home", "two.root", *PASSPHRASE, input="correct horse\n")
        assert not (two.host.folder / "two.root").exists()

        one.ask("root", "export", "home", "home.root", *PASSPHRASE, input="correct horse\n")
        assert "notes" not in one.call("status"), "who has the root key can make admins"
        keys = next((one.host.folder / "state/meshes").iterdir())
        secret = (keys / "root.key").read_text().strip()
        exported = (one.host.folder / "home.root").read_bytes()
        assert secret.encode() not in exported
        one.ask("root", "forget", "home")
        assert not (keys / "root.key").exists()
        with pytest.raises(LocalError, match="root key"):
            one.ask("admin", "add", "home", "two")
        assert one.call("invite", mesh="home")["token"], "an admin needs no root key"

        # The machine of the only admin is lost.
        one.kill9()
        (two.host.folder / "home.root").write_bytes(exported)
        two.ask("root", "use", "home.root", *PASSPHRASE, input="correct horse\n")
        two.ask("admin", "add", "home", "two")
        two.ask("root", "forget", "home")
        wait_for("two is an admin", lambda: admins(two) == ["one", "two"], 20)
        two.ask("evict", "home", "one")
        wait_for("one is none", lambda: admins(two) == ["two"], 20)
        two.stop(signal.SIGTERM)
        two.start()
        wait_for("its mesh works", lambda: two.call("list-meshes")["meshes"][0]["state"] == "active", 20)
        assert admins(two) == ["two"]
        assert two.call("invite", mesh="home")["token"]
