"""Devices in a mesh whose peers are upgraded from release 4 one after another."""

import pytest

from tests.daemons.lans import plug
from tests.daemons.phones import Phone
from tests.helpers.nodes import wait_for_value
from tests.released import programs
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long


def test_an_old_file_is_not_outdated_by_a_share_and_an_old_spare_follows_all_changes(world, tmp_path_factory):
    release = programs.install(4, tmp_path_factory.mktemp("release"))
    first, spare = (Node(world.host(name), world.wireguard(), release, role="peer") for name in ("first", "spare"))
    plug(world, first.host, "192.168.1.10/24")
    side_by_side(first.start, spare.start)
    first.ask("new-mesh", "home")
    spare.join("home", first)
    until("both are members", lambda: len(first.call("members", mesh="home")["members"]) == 2)
    made = first.ask("device", "add", "phone", "--spare", "spare")
    first.stop()
    first.env = None
    first.start()

    def reasons():
        return {row["name"]: row["outdated"] for row in first.call("list-devices", mesh="home")["devices"]}

    first.ask("device", "add", "tablet")
    first.ask("share", "192.168.1.0/24")
    wait_for_value("the reasons", reasons, {"phone": [], "tablet": ["its file has no route to 192.168.1.0/24"]}, 20)

    phone, address = Phone(world), spare.call("list-meshes")["meshes"][0]["address"]
    phone.up(made["spare_configuration"])
    until("the phone reaches the spare", lambda: phone.pings(address))
    (key,) = (row["wireguard"] for row in spare.call("list-devices", mesh="home")["devices"] if row["name"] == "phone")
    first.ask("device", "disable", "phone")
    until("the spare has no tunnel", lambda: key not in str(spare.call("plan", mesh="home")))
    assert not phone.pings(address)
    phone.up(first.ask("device", "renew", "phone")["spare_configuration"])
    first.ask("device", "enable", "phone")
    until("the new file works at the spare", lambda: phone.pings(address))
