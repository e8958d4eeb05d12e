"""The refusals and warnings of commands in a mesh whose rules use `via`."""

import pytest

from smeg.config.command_keys import ANY_EXIT
from tests.access.company import Company, Machine

pytestmark = pytest.mark.slow

RULES = "allow: [{from: all, to: all}, {from: all, to: internet, via: tag:public}]"


def test_a_reach_cannot_have_the_internet():
    admin = Company(1).hosts[0]
    admin.do("rules-apply", text=RULES)
    admin.world.run(2)
    assert "`via`" in admin.refuses("invite", "--member", "--owner", "priya", "--reach", "internet:dns")["message"]


class ExitUser(Machine):
    def _environment(self, settings):
        return super()._environment({**settings, "exit_use": ANY_EXIT})


class CompanyOfExitUsers(Company):
    def make_host(self, number):
        return ExitUser(self, number)


@pytest.mark.parametrize(("tag", "is_warned"), [("sales", True), ("staff", False)])
def test_a_new_device_that_the_rules_leave_without_internet_is_warned_of(tag, is_warned):
    world = CompanyOfExitUsers(3)
    admin, cheap, office = world.hosts
    world.hire(cheap, "--tag", "public")
    world.hire(office)
    limited = "{from: tag:sales, to: internet, via: tag:public}"
    admin.do("rules-apply", text=f"allow: [{limited}, {{from: [{admin.name}, tag:staff], to: internet, via: all}}]")
    world.run(2)
    added = admin.shows("device", "add", "phone", "--exit", "--tag", tag, "--public-key", admin.new_key())
    assert ("phone has no internet" in str(added["warnings"])) is is_warned, added["warnings"]
    assert "cannot tell" not in str(added["warnings"])


def test_a_guests_full_tunnel_without_internet_is_warned_of_in_a_mesh_without_rules():
    admin = CompanyOfExitUsers(1).hosts[0]
    admin.does("rules", "remove")

    def warnings(name, *options):
        added = admin.does("device", "add", name, "--owner", "priya", *options, "--public-key", admin.new_key())
        return str(added["warnings"])

    assert "grant --owner priya --reach internet" in warnings("phone", "--exit", "--reach", admin.name)
    admin.does("grant", "--owner", "priya", "--reach", "internet")
    assert "no internet" not in warnings("tablet", "--exit")


def test_an_earlier_reach_of_the_internet_is_shown_as_void():
    admin = Company(1).hosts[0]
    admin.does("invite", "--member", "--owner", "priya", "--reach", "internet", "--reach", admin.name)
    assert "no internet" not in admin.cli("owners").output
    admin.do("rules-apply", text=RULES)
    admin.world.run(2)
    assert admin.shows("owners")["owners"][0]["void_reach"] == ["internet"]
    for command in (["owners"], ["rules", "status"]):
        assert "internet (no internet: the rules use `via`)" in " ".join(admin.cli(*command).output.split())
