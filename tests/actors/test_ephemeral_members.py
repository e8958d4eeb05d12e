"""Ephemeral members in the simulated world: they leave when they are stopped, and are hidden when they are dead."""

from typing import Any

import pytest

from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.dns.index import MeshNames
from smeg.documents.presence_reports import DAY
from smeg.errors import LocalError
from tests.mesh.worlds import UntracedWorld

pytestmark = pytest.mark.slow

HIDE_AFTER = 40.0


def fleet(jobs: int, spare: int = 0, permanent: int = 1, **invitation: Any) -> tuple[World, str]:
    """The first hosts are permanent members, the next `jobs` are ephemeral, and the last `spare` have not joined."""
    world = UntracedWorld(seed=1, hosts=permanent + jobs + spare, hide_after=HIDE_AFTER, restart_grace=5.0)
    world.start()
    admin = world.hosts[0]
    admin.ask("new-mesh", name="ci")
    for host in world.hosts[1:permanent]:
        host.ask("join-mesh", token=admin.ask("invite", mesh="ci")["token"])
    token = admin.ask("invite", mesh="ci", uses=100, ephemeral=True, **invitation)["token"]
    for host in world.hosts[permanent : permanent + jobs]:
        host.ask("join-mesh", token=token)
    world.run(10)
    return world, token


def alive(*hosts: Host) -> dict[str, str]:
    return {host.name: "alive" for host in hosts}


def test_a_job_leaves_when_it_is_stopped_but_not_when_it_restarts() -> None:
    world, token = fleet(3)
    admin, stopped, restarted, upgraded = world.hosts
    stopped.shut_down()
    for host, stays in ((restarted, m.Leftovers.TUNNELS), (upgraded, m.Leftovers.EVERYTHING)):
        host._node.tell(m.Shutdown(stays))
    assert world.run(5, lambda: all(host.ended == [None] for host in world.hosts[1:]))
    assert set(admin.members("ci")) == {admin.name, restarted.name, upgraded.name}
    for host in world.hosts[1:]:
        host.start()
    world.run(2)
    stopped.ask("join-mesh", token=token)
    assert world.run(30, lambda: admin.members("ci") == alive(*world.hosts))
    assert admin.ask("list-tokens", mesh="ci")["tokens"][0]["used"] == 3


def test_jobs_of_one_token_share_an_alias_which_leads_to_a_living_job() -> None:
    world, _ = fleet(2, spare=1)
    admin, *jobs, stranger = world.hosts
    first, second = sorted(jobs, key=lambda job: job.key)
    stranger.ask("join-mesh", token=admin.ask("invite", mesh="ci", ephemeral=True)["token"])
    for job in jobs:
        job.ask("put-alias", mesh="ci", alias="graphs")
        world.run(2)
    with pytest.raises(LocalError, match="graphs is the alias of"):
        stranger.ask("put-alias", mesh="ci", alias="graphs")

    def seen() -> tuple[object, ...]:
        index, view, status = MeshNames(), second.dashboard.find("ci"), second.dashboard.status(None, 0.0)
        index.set_members(view.table)
        index.set_pruned(view.pruned)
        return *index.members_named("graphs"), status["healthy"], "alias-shared" in str(status["notes"])

    assert seen() == (first.key, True, True)
    first.crash()
    assert world.run(30, lambda: seen() == (second.key, True, False))


def test_a_permanent_member_neither_leaves_nor_is_hidden() -> None:
    world, _ = fleet(1, permanent=2)
    admin, server, job = world.hosts
    server.shut_down()
    job.crash()
    world.run(HIDE_AFTER + 30)
    assert admin.members("ci") == {admin.name: "alive", server.name: "pruned"}


@pytest.mark.parametrize("role", ["peer", pytest.param("client", marks=pytest.mark.long)])
def test_a_dead_job_is_hidden_after_its_time_and_back_when_it_answers(role: str) -> None:
    world, _ = fleet(2, role=role)
    admin, job, other = world.hosts
    job.crash()
    assert world.run(30, lambda: admin.members("ci")[job.name] == "pruned")
    digest = admin.dashboard.find("ci").digest
    world.run(HIDE_AFTER - 1)
    assert job.name in admin.members("ci")
    world.run(5)
    assert admin.members("ci") == other.members("ci") == alive(admin, other)
    assert admin.dashboard.find("ci").digest == digest
    (row,) = admin.ask("list-tokens", mesh="ci")["tokens"]
    assert (row["used"], row["used_by"]) == (2, [other.name])
    job.start()
    assert world.run(15, lambda: admin.members("ci") == other.members("ci") == alive(*world.hosts))


@pytest.mark.parametrize("role", ["peer", pytest.param("client", marks=pytest.mark.long)])
def test_a_newcomer_and_a_restarted_node_hide_the_long_dead_at_once(role: str) -> None:
    world, token = fleet(6, spare=1)
    admin, *jobs, newcomer = world.hosts
    for job in jobs:
        job.crash()
    assert world.run(HIDE_AFTER + 40, lambda: admin.members("ci") == alive(admin))
    admin.crash()
    admin.start()
    world.run(2)
    assert set(admin.members("ci")) == {admin.name}
    newcomer.crash()
    newcomer.start(role=role)
    world.run(1)
    newcomer.ask("join-mesh", token=token)
    assert world.run(2, lambda: newcomer.members("ci") == alive(admin, newcomer))


def test_hidden_members_outlast_the_end_of_their_token_and_can_be_evicted() -> None:
    world, _ = fleet(3)
    admin, returning, evicted, _ = world.hosts
    returning.crash()
    evicted.crash()
    assert world.run(HIDE_AFTER + 30, lambda: len(admin.members("ci")) == 2)
    admin.ask("evict", mesh="ci", node=evicted.name)
    returning.start()
    evicted.start()
    world.run(40)
    assert set(admin.members("ci")) == {host.name for host in world.hosts if host is not evicted}
    with pytest.raises(LocalError):
        evicted.members("ci")


def let_days_pass(world: World, days: float, seconds: float) -> None:
    """All clocks jump, and then the world runs for some time."""
    for host in world.hosts:
        host.runtime.wall_error += days * DAY
    world.run(seconds)


def known(host: Host) -> set[str]:
    """The names of all members, hidden or not."""
    return {member.record.name for member in host.dashboard.find("ci").members.with_hidden.values()}


def problems(host: Host) -> set[str]:
    return {problem["code"] for problem in host.dashboard.status(None, host.runtime.now())["problems"]}


@pytest.mark.parametrize("role", ["peer", pytest.param("client", marks=pytest.mark.long)])
def test_a_job_that_returns_after_its_end_is_told_so_and_can_join_again(role: str) -> None:
    world, token = fleet(2, role=role, expires=30 * DAY)
    admin, living, away = world.hosts
    away.crash()
    let_days_pass(world, 3, 0)
    assert world.run(1000, lambda: known(admin) == known(living) == {admin.name, living.name})
    away.start()
    assert world.run(30, lambda: "membership-ended" in problems(away))
    assert away.name not in known(admin)
    world.run(2)
    away.ask("join-mesh", token=token)
    assert world.run(20, lambda: all(host.members("ci") == alive(*world.hosts) for host in world.hosts))
    assert admin.ask("list-tokens", mesh="ci")["tokens"][0]["used"] == 3


@pytest.mark.long
def test_a_job_that_returns_after_its_end_and_finds_nobody_gives_up() -> None:
    world, _ = fleet(1, expires=30 * DAY)
    admin, job = world.hosts
    admin.crash()
    job.crash()
    let_days_pass(world, 3, 1)
    job.start()
    assert world.run(200, lambda: "membership-ended" in problems(job))


@pytest.mark.long
@pytest.mark.parametrize("days", [-3650, -3, 3, 200])
def test_a_job_with_a_wrong_clock_stays_for_days_and_is_dropped_in_time(days: int) -> None:
    world, _ = fleet(1, permanent=3, expires=30 * DAY)
    admin, *_, job = world.hosts
    job.crash()
    job.runtime.wall_error += days * DAY
    job.start()
    for _ in range(4):
        let_days_pass(world, 0.6, 200)
        assert admin.members("ci") == job.members("ci") == alive(*world.hosts)
    job.crash()
    let_days_pass(world, 2, 0)
    assert world.run(1000, lambda: job.name not in known(admin))


@pytest.mark.long
def test_a_job_that_is_alone_with_a_clock_years_ahead_does_not_give_up() -> None:
    world, _ = fleet(1, expires=30 * DAY)
    admin, job = world.hosts
    admin.crash()
    job.runtime.wall_error += 300 * DAY
    world.run(700)
    admin.start()
    assert world.run(30, lambda: admin.members("ci") == job.members("ci") == alive(admin, job))


@pytest.mark.long
def test_sides_that_have_hidden_each_other_become_one_mesh_again() -> None:
    world, _ = fleet(6)
    admin, *jobs = world.hosts
    admin.crash()
    for job in jobs[:3]:
        job.station.side = 1
    assert world.run(HIDE_AFTER + 60, lambda: all(len(job.members("ci")) == 4 for job in jobs))
    world.network.heal()
    assert world.run(30, lambda: all(job.members("ci") == alive(*jobs) | {admin.name: "pruned"} for job in jobs))
