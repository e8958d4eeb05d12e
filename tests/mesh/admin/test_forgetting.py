"""An admin forgets dead members, in virtual time: their token goes on working, and nobody that lives is lost."""

from typing import Any

import pytest

from scenarios.simulated.simulation import Host
from smeg.documents.tokens import read_token
from tests.mesh.admin.workers import agree, die, workers
from tests.mesh.name_targets import led_to
from tests.mesh.worlds import DAY, codes, days_pass, only_via, refusal


def forget(admin: Host, **arguments: Any) -> list[str]:
    return [row["name"] for row in admin.ask("forget", mesh="demo", **arguments)["forgotten"]]


@pytest.mark.slow
def test_a_dead_member_is_forgotten_by_all_and_its_token_and_its_guests_stay() -> None:
    world, token = workers(2, spare=2)
    admin, dead, other, guest, late = world.hosts
    from_dead = admin.ask("invite", mesh="demo")["token"]
    guest.ask("join-mesh", token=only_via(dead, from_dead))
    assert agree(world, (admin, dead, other, guest))
    die(world, dead)
    assert forget(admin, node=dead.name) == [dead.name]
    assert agree(world, (admin, other, guest))
    assert not admin.ask("forget", mesh="demo", node=dead.name)["changed"]
    admin.crash()
    late.ask("join-mesh", token=only_via(other, token))
    admin.start()
    assert agree(world, (admin, other, guest, late))


@pytest.mark.slow
def test_forget_refuses_the_living_admins_and_those_who_are_no_admins() -> None:
    world, _ = workers(3)
    admin, deputy, dead, living, _ = world.hosts
    admin.ask("admin-add", mesh="demo", node=deputy.name)
    die(world, deputy, dead)
    assert refusal(admin, "forget", node=living.name).code == "not-dead"
    assert refusal(admin, "forget", node=admin.name).code == "evict-self"
    assert refusal(admin, "forget", node=deputy.name).code == "forget-admin"
    assert refusal(admin, "forget", node="nobody").code == "unknown-node"
    assert refusal(admin, "forget").code == refusal(admin, "forget", node=dead.name, dead_for=1).code == "bad-argument"
    assert refusal(living, "forget", node=dead.name).code == "not-an-admin"
    answer = admin.ask("forget", mesh="demo", dead_for=0, dry_run=True)
    assert [[row["name"] for row in answer[kind]] for kind in ("forgotten", "admins")] == [[dead.name], [deputy.name]]
    assert not answer["changed"]
    assert dead.name in admin.members("demo")


@pytest.mark.slow
def test_the_time_of_a_death_survives_a_restart_and_begins_again_after_a_return() -> None:
    world, _ = workers(4)
    admin, early, returned, late, living, _ = world.hosts
    die(world, early, returned)
    since = admin.dashboard.find("demo").dead_since[early.key]
    days_pass(world, 5)
    returned.start()
    assert world.run(60, lambda: admin.members("demo")[returned.name] == "alive")
    die(world, returned, late)
    days_pass(world, 3)
    admin.crash()
    admin.start()
    assert world.run(60, lambda: bool(admin.dashboard.meshes) and len(admin.dashboard.find("demo").dead_since) == 3)
    assert admin.dashboard.find("demo").dead_since[early.key] == since
    assert forget(admin, dead_for=9 * DAY) == []
    assert forget(admin, dead_for=7 * DAY) == [early.name]
    assert forget(admin, dead_for=DAY) == sorted([returned.name, late.name])
    assert agree(world, (admin, living))


@pytest.mark.slow
@pytest.mark.parametrize("role", ["peer", pytest.param("client", marks=pytest.mark.long)])
def test_a_forgotten_machine_that_starts_again_is_back(role: str) -> None:
    world, _ = workers(2, spare=0, role=role)
    admin, dead, _ = world.hosts
    for _ in range(2):
        die(world, dead)
        assert forget(admin, node=dead.name) == [dead.name]
        world.run(30)
        dead.start()
        world.run(1)
        assert agree(world, world.hosts)
    assert not any(map(codes, world.hosts))


@pytest.mark.long
def test_members_that_were_only_cut_off_are_back_after_the_partition() -> None:
    world, _ = workers(5, spare=0)
    here, there = world.hosts[:2], world.hosts[2:]
    world.network.partition(*([host.station.curve for host in side] for side in (here, there)))
    world.run(60)
    assert forget(here[0], dead_for=10) == sorted(host.name for host in there)
    assert agree(world, here)
    world.network.heal()
    assert agree(world, world.hosts, 120)


@pytest.mark.slow
def test_a_forgotten_machine_can_still_be_evicted_and_evict_says_that_it_ends_the_token() -> None:
    world, _ = workers(2)
    admin, stolen, other, late = world.hosts
    (row,) = admin.ask("list-tokens", mesh="demo")["tokens"]
    die(world, stolen)
    forget(admin, node=stolen.name)
    assert admin.ask("evict", mesh="demo", node=stolen.name)["ended_tokens"] == [row["id"]]
    stolen.start()
    world.run(60)
    assert agree(world, (admin, other))
    assert admin.ask("evict", mesh="demo", node=other.name)["ended_tokens"] == []
    late.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    assert agree(world, (admin, late))
    assert admin.ask("evict", mesh="demo", node=late.name)["ended_tokens"] == []


@pytest.mark.slow_variations
@pytest.mark.parametrize("how", ["left", "forgotten", "hidden"])
def test_a_new_machine_gets_the_name_of_one_that_is_gone_at_once(how: str) -> None:
    world, token = workers(1, ephemeral=how == "hidden")
    admin, old, new = world.hosts
    if how == "left":
        old.ask("leave-mesh", mesh="demo")
    else:
        die(world, old)
    if how == "forgotten":
        forget(admin, node=old.name)
    assert agree(world, (admin,), 700)
    new.crash()
    new.configured_name = old.name
    new.start()
    world.run(1)
    new.ask("join-mesh", token=token)
    assert world.run(1, lambda: all(led_to(host, old.name) == {new.name} for host in (admin, new)))
    world.run(10)
    assert not [
        note
        for host in (admin, new)
        for note in host.dashboard.status(None, 0.0)["notes"]
        if old.name in note["message"]
    ]
    if how != "left":
        old.start()
        assert world.run(120, lambda: led_to(admin, old.name) == {old.name})


def test_a_name_that_a_dead_and_a_living_member_share_means_the_dead_one() -> None:
    world, token = workers(1)
    admin, old, new = world.hosts
    die(world, old)
    new.crash()
    new.configured_name = old.name
    new.start()
    world.run(1)
    new.ask("join-mesh", token=token)
    world.run(10)
    assert forget(admin, node=old.name) == [old.name]
    assert agree(world, (admin, new))
    assert refusal(admin, "forget", node=old.name).code == "not-dead"


@pytest.mark.slow
def test_a_new_token_names_living_peers_and_the_lasting_ones_first() -> None:
    world, _ = workers(3, spare=3, ephemeral=True)
    admin, jobs, servers = world.hosts[0], world.hosts[1:4], world.hosts[4:]
    for server in servers:
        server.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    assert agree(world, world.hosts)
    die(world, *jobs[2:], *servers[2:])

    def named() -> list[bytes]:
        return [contact.curve for contact in read_token(admin.ask("invite", mesh="demo")["token"]).contacts]

    for _ in range(2):
        first, *others = named()
        assert first == admin.station.curve
        assert [set(others[:2]), set(others[2:])] == [
            {host.station.curve for host in some[:2]} for some in (servers, jobs)
        ]
        # Just after a start, only the disk says who is dead.
        admin.crash()
        admin.start()
        world.run(0.5)


def test_a_token_from_the_outage_of_the_only_other_peer_works_when_that_is_back() -> None:
    world, _ = workers(1, spare=1)
    admin, server, newcomer = world.hosts
    die(world, server)
    token = admin.ask("invite", mesh="demo")["token"]
    admin.crash()
    server.start()
    world.run(5.0)
    newcomer.ask("join-mesh", token=token)
    assert world.run(20.0, lambda: newcomer.name in server.members("demo"))
