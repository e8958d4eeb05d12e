"""A machine whose disk is lost comes back from a backup that was made while its daemon ran."""

from __future__ import annotations

import shutil
import signal

from tests.nodes import Node, make_world, wait_for


def test_a_lost_disk_is_restored_from_a_backup() -> None:
    with make_world() as world:
        host = world.host("one")
        node, option = Node(host, "dry-run", name=None), ("--passphrase-file", "-")
        node.start()
        node.call("new-mesh", name="home")
        node.ask("put-alias", "home", "printer")
        status = node.call("status")
        assert status["healthy"]
        assert [note["code"] for note in status["notes"]] == ["admin-key-only-here"]
        assert "smeg-cli backup" in node.cli("status").stdout
        node.ask("backup", "home.backup", *option, input="correct horse\n")
        assert "notes" not in node.call("status")
        before = node.members("home")

        # Nothing is restored while the daemon runs, or into a state folder that already has meshes.
        refused = node.cli(
            "restore", "home.backup", "--config", "node.yaml", *option, check=False, input="correct horse"
        )
        assert refused.returncode == 1
        assert "already uses" in refused.stderr
        node.stop(signal.SIGTERM)
        assert b"printer" not in (host.folder / "home.backup").read_bytes()
        shutil.rmtree(host.folder / "state")
        # It is restored on a machine with another name.
        host.run(["hostname", "spare"])
        restored = node.ask("restore", "home.backup", "--config", "node.yaml", *option, input="correct horse")
        assert restored["meshes"] == ["home"]
        node.start()
        wait_for("its mesh works", lambda: node.call("list-meshes")["meshes"][0]["state"] == "active", 20)
        assert node.members("home").keys() == before.keys()
        assert node.members("home")["one"]["alias"] == "printer"
        assert node.address("home") == next(str(row["address"]) for row in before.values())
        assert node.call("invite", mesh="home")["token"]
