"""`non-guests` matches nobody on release 9. Admins name such a member, and sign the name no more."""

import pytest

from smeg.errors import LocalError
from tests.released import programs
from tests.released.network import Node, side_by_side, until

STAFF_ONLY = "allow: [{from: non-guests}]"


@pytest.mark.long
def test_a_member_that_joins_later_fails_closed_and_is_named(world, tmp_path_factory):
    release = programs.install(9, tmp_path_factory.mktemp("release"))
    admin = Node(world.host("admin"), "dry-run")
    old = Node(world.host("attic"), "dry-run", release)
    side_by_side(admin.start, old.start)
    admin.call("new-mesh", name="home")
    admin.call("rules-apply", mesh="home", text=STAFF_ONLY)
    old.join("home", admin)
    until("it has the rules", lambda: old.call("rules", mesh="home")["text"] and "attic" in admin.members("home"))

    assert not old.call("why", source="admin", destination="attic", port="22")["allowed"]
    members = admin.call("rules", mesh="home")["members"]
    assert [row["name"] for row in members if row["state"] == "cannot"] == ["attic"]
    assert "too-old-for-rules" in [row["code"] for row in admin.call("status")["notes"]]
    with pytest.raises(LocalError, match=r"attic runs a version before 1\.9\.0"):
        admin.call("rules-apply", mesh="home", text="allow: [{from: non-guests, ports: 22}]")
    admin.call("rules-apply", mesh="home", text="allow: [{from: all}]")
    side_by_side(admin.stop, old.stop)
