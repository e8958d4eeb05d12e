"""A member of release 4 keeps the names that an admin gives, and uses them after its upgrade."""

from __future__ import annotations

import pytest

from scenarios.real.hosts import World
from tests.released import programs
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long


def test_release_4_keeps_working_and_is_listed(world: World, tmp_path_factory: pytest.TempPathFactory) -> None:
    old = Node(world.host("old"), world.wireguard(), programs.install(4, tmp_path_factory.mktemp("release")))
    admin = Node(world.host("admin"), world.wireguard())
    side_by_side(old.start, admin.start)
    admin.ask("new-mesh", "home")
    old.join("home", admin)
    until("the admin knows it", lambda: "old" in admin.members("home"))
    admin.ask("name", "add", "wiki", "old")
    admin.ask("name", "forward", "office.lan", "old")
    until("both have the same documents", lambda: admin.cli("converge").returncode == 0)
    old.wait_until_it_pings(admin.members("home")["admin"]["address"])
    assert old.call("status")["problems"] == []
    assert "on old does not support these DNS records" in admin.cli("name", "list").stderr

    side_by_side(old.stop, admin.stop)
    upgraded = Node(old.host, world.wireguard())
    upgraded.start()
    until("it has the names", lambda: len(upgraded.ask("name", "list")["names"]) == 2)
    upgraded.stop()
