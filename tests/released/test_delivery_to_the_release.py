"""A peer of the newest release confirms the changes of today's admin, and is its partner for a sync."""

import json

import pytest

from tests.helpers.nodes import Node, form_mesh, make_world, wait_for, wait_until_all_alive
from tests.released import programs
from tests.released.kept import NEWEST

pytestmark = pytest.mark.long


def test_a_peer_of_the_release_is_a_witness_and_a_partner_for_a_sync(tmp_path):
    release = programs.launcher(programs.install(NEWEST, tmp_path))
    with make_world() as world:
        admin, old = nodes = [Node(world.host(name), "dry-run") for name in ("admin", "old")]
        admin.start()
        old.start(*release)
        form_mesh(nodes, "home")
        wait_until_all_alive(nodes, "home")
        admin.call("admin-add", mesh="home", node="old")

        def apply(*options):
            done = admin.cli("--json", "rules", "apply", "-", *options, input="allow: [{from: admin}]", check=False)
            return done.returncode, json.loads(done.stdout)

        # With a second admin, this needs the sync. It also waits until `old` reports the rules.
        status, applied = apply()
        assert (status, applied["delivered"]) == (0, True)
        assert old.call("rules", mesh="home")["version"] == applied["version"]

        # A device with a spare peer is in annexes, which are confirmed by another request.
        admin.call("add-device", mesh="home", name="phone", wireguard="A" * 42 + "E=", spare="old")
        assert admin.call("delete-static", mesh="home", name="phone")["delivered"] is True

        token = admin.call("invite", mesh="home")["id"]
        old.stop()
        assert admin.call("cancel-token", mesh="home", token=token)["delivered"] is False
        assert apply()[1]["error"]["code"] == "not-synced"

        def is_pending():
            return any(each["code"] == "not-delivered" for each in admin.call("status")["problems"])

        wait_for("the status shows the change", is_pending, 30)
        old.start(*release)
        wait_for("the change is delivered", lambda: not is_pending(), 60)
