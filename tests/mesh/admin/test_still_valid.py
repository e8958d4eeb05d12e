"""The removal of an admin that has signed more documents than a removal can list."""

import pytest

from actors.mesh.admin import admin_removal
from tests.mesh.worlds import quick_mesh

pytestmark = pytest.mark.slow


def test_an_admin_is_removed_however_much_it_has_signed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admin_removal, "MAX_RETAINED", 6)
    world = quick_mesh(1, 3)
    founder, admin, thief = world.hosts
    founder.ask("admin-add", mesh="demo", node=admin.name)
    world.run(1.0)
    for _ in range(10):
        admin.ask("invite", mesh="demo", tags=["ci"])
    world.run(2.0)
    server = world.make_host(4)
    server.start()
    world.run(0.3)
    server.ask("join-mesh", token=admin.ask("invite", mesh="demo", tags=["server"])["token"])
    world.run(1.0)
    admin.ask("evict", mesh="demo", node=thief.name)
    world.run(1.0)
    assert founder.ask("admin-remove", mesh="demo", node=admin.name)["left_out"] == 8
    world.run(5.0)
    assert [row["name"] for row in server.ask("admin-list", mesh="demo")["admins"]] == [founder.name]
    tags = {row["name"]: row.get("tags") or [] for row in founder.dashboard.members("demo")["members"]}
    assert tags == {founder.name: [], admin.name: [], server.name: ["server"]}
