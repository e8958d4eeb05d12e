"""What the daemon says about guests in the rules."""

import pytest

from actors.control.reports.status.notes import general_notes
from smeg.messages import KeysWithoutBackup
from smeg.model.routes.route_policy import RoutePolicy
from tests.mesh.worlds import quick_mesh, refusal

pytestmark = pytest.mark.slow
STAFF_ONLY = "allow: [{from: non-guests}]"


def apply(world, text, **arguments):
    world.hosts[0].ask("rules-apply", mesh="demo", text=text, **arguments)
    world.run(2)


def notes(view, host, code):
    found = general_notes([view], host.key, KeysWithoutBackup(frozenset(), frozenset()), RoutePolicy())
    return [each.message for each in found if each.code == code]


def report(host):
    return host.dashboard.rules("demo", host.runtime.wall())


def test_only_an_admin_is_told_that_a_guest_has_access_without_being_named():
    world = quick_mesh(1, 2)
    admin, guest = world.hosts

    def noted(host=admin):
        return notes(host.dashboard.find("demo"), host, "guests-unlimited")

    assert not noted()
    admin.ask("grant", mesh="demo", node=guest.name, tags=["guest"])
    world.run(2)
    assert noted() == [f"demo has no access rules, so its guests reach everything: {guest.name}"]
    assert not noted(guest)
    apply(world, "allow:\n- {from: non-guests}\n- {ports: icmp}")
    assert noted()[0].startswith("line 3 ")
    apply(world, "allow: [{from: [non-guests, tag:guest], ports: icmp}]")
    assert not noted()

    assert refusal(admin, "rules-undo").code == "no-trial"
    assert {row["from"] for row in report(admin).preview_removal()["guest_changes"]} == {guest.name}
    apply(world, STAFF_ONLY, trial=60)
    assert {row["services"] for row in report(admin).preview_rollback()["changes"] if row["gained"]} == {"icmp"}
