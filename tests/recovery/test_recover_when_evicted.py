"""`smeg-cli recover` on a member that the thief has evicted, in the simulator."""

import pytest

from tests.daemons.simulated import is_dormant, problems
from tests.helpers.variations import long_cases
from tests.recovery.home import Home

pytestmark = pytest.mark.slow


def evict(world, *hosts):
    for host in hosts:
        world.laptop.does("evict", host.name)
    world.laptop.crash()
    for host in hosts:
        host.restart()
        assert is_dormant(host)


@pytest.mark.parametrize("is_first", [False, True])
@pytest.mark.parametrize("has_renewed", [True, *long_cases(False)])
def test_an_evicted_member_brings_back_itself_and_the_others(has_renewed, is_first):
    world = Home(3)
    web, nas = world.web, world.nas
    world.steal()
    for host in (web, nas) if has_renewed else ():
        world.laptop.does("grant", host.name, "--exit")
    evict(world, *((web, nas) if is_first else (nas, web)))
    world.run(200)

    assert "`smeg-cli recover`" in web.dashboard.status(None, 0.0)["problems"][0]["hint"]
    preview = world.preview()
    assert [row["name"] for row in preview["returning"]] == ([] if is_first else [nas.name])
    assert [row["code"] for row in preview["warnings"]] == ["was-cut-off"]
    assert is_dormant(web)
    answer = web.does("recover", world.laptop.name, "--since", world.since, "--readmit", "all", input=world.code)
    assert answer["delivered"]
    web.does("invite")
    world.run(40)
    world.assert_restored()
    assert web.ports_for(world.phone) is not None
    assert "not-delivered" not in problems(web)


def test_the_reply_says_if_no_other_peer_has_the_recovery_yet():
    world = Home(3)
    world.steal()
    evict(world, world.web, world.nas)
    world.nas.crash()
    assert world.recover("--readmit", "all")["delivered"] is False
    world.nas.start()
    world.run(60)
    world.assert_restored()


def test_a_member_that_is_not_readmitted_stays_dormant():
    world = Home(3)
    world.steal()
    evict(world, world.nas, world.web)
    world.recover("--readmit", "none")
    assert list(world.web.members("demo")) == [world.web.name]
    assert is_dormant(world.nas)
    assert not world.nas.dashboard.meshes
    assert "smeg-cli recover" in world.nas.refuses("members")["hint"]


def test_an_evicted_member_knows_nothing_of_the_time_after_its_eviction():
    world = Home(3)
    world.run(30)
    evict(world, world.web)
    world.run(60)
    assert world.web.refuses("recover", world.laptop.name, "--since", "30s", "--dry-run")["code"] == "was-cut-off"
