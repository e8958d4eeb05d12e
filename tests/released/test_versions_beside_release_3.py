"""The version of a member that runs release 3 is known, and changes when it is upgraded."""

from __future__ import annotations

import pytest

from scenarios.real.hosts import World
from smeg import __version__
from tests.released import programs
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long


def test_status_notes_release_3_until_it_is_upgraded(world: World, tmp_path_factory: pytest.TempPathFactory) -> None:
    old = Node(world.host("old"), "dry-run", programs.install(3, tmp_path_factory.mktemp("release")))
    admin = Node(world.host("admin"), "dry-run")
    side_by_side(old.start, admin.start)

    def seen() -> tuple[str | None, bool]:
        notes = [each["code"] for each in admin.call("status")["notes"]]
        return admin.members("fleet").get("old", {}).get("version"), "older-version" in notes

    admin.ask("new-mesh", "fleet")
    old.join("fleet", admin)
    until("the admin knows its version", lambda: seen() == (old.call("status")["version"], True))
    until("release 3 accepts a record with a version", lambda: "admin" in old.members("fleet"))
    old.stop()
    upgraded = Node(old.host, "dry-run")
    upgraded.start()
    until("the admin sees the upgrade", lambda: seen() == (__version__, False))
    side_by_side(upgraded.stop, admin.stop)
