"""What commands refuse and say in a mesh whose rules use `via`."""

import pytest

from smeg.errors import LocalError
from tests.access.company import Company

pytestmark = pytest.mark.slow

RULES = "allow: [{from: all, to: all}, {from: all, to: internet, via: tag:public}]"


def with_member_of_1_9(*options):
    world = Company(2)
    admin, old = world.hosts
    old.kill()
    old.start(protocol=12)
    world.hire(old, *options)
    admin.does("rules", "remove", "--yes")
    return admin, old


def test_a_client_with_1_9_is_only_named():
    admin, old = with_member_of_1_9()
    admin.do("rules-apply", text=RULES)
    admin.world.run(2)
    assert f"left without internet: {old.name}" in " ".join(admin.cli("rules", "status").output.split())


def test_an_admin_with_1_9_prevents_signing():
    admin, old = with_member_of_1_9()
    admin.does("admin", "add", old.name)
    [mistake] = admin.cli("rules", "check", "-", input=RULES).output.split("via needs")[1:]
    assert old.name in mistake
    with pytest.raises(LocalError, match="via needs version"):
        admin.do("rules-apply", text=RULES)


def test_a_reach_cannot_have_the_internet():
    admin = Company(1).hosts[0]
    admin.do("rules-apply", text=RULES)
    admin.world.run(2)
    assert "`via`" in admin.refuses("invite", "--owner", "priya", "--reach", "internet:dns")["message"]
