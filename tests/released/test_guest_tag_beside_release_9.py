"""Release 9 accepts the certificates that repeat the tag `guest`, and serves a guest's device."""

import pytest

from tests.released import programs
from tests.released.network import Node, side_by_side, until


@pytest.mark.long
def test_release_9_joins_as_a_guest_and_adopts_a_renewal(world, tmp_path_factory):
    release = programs.install(9, tmp_path_factory.mktemp("release"))
    admin = Node(world.host("admin"), world.wireguard(), None)
    old = Node(world.host("old"), world.wireguard(), release)
    side_by_side(admin.start, old.start)
    admin.call("new-mesh", name="home")
    old.call("join-mesh", token=admin.call("invite", mesh="home", owner="priya", tags=["guest"])["token"])
    until("it is known", lambda: "old" in admin.members("home"))
    admin.call("grant", mesh="home", node="old", prefixes=["10.9.0.0/24"])
    until("it has adopted the renewal", lambda: old.members("home")["old"]["rights"]["prefixes"])
    old.wait_until_it_pings(admin.members("home")["admin"]["address"])
    assert ["guest" in node.members("home")["old"]["tags"] for node in (admin, old)] == [True, True]

    admin.cli("device", "add", "phone", "--peer", "old", "--owner", "priya").check_returncode()

    def is_phone_a_guest():
        return any("guest" in row["tags"] for row in old.call("list-devices", mesh="home")["devices"])

    until("the phone is a guest", is_phone_a_guest)
    side_by_side(admin.stop, old.stop)
