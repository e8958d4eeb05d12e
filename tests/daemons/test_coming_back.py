"""Simulated nodes that restart, lose their databases or have wrong clocks, and what that costs the mesh."""

from collections.abc import Iterable

import pytest

from actors.membership.core import Membership
from actors.mesh.record import COUNTER_JUMP
from scenarios.simulated.simulation import Host, World
from smeg.documents.keys import NodeKey
from smeg.util.replacing import replace
from tests.daemons.simulated import HB, all_see, core, cut, digests, world
from tests.mesh.worlds import UntracedWorld

pytestmark = pytest.mark.slow


def test_a_lost_database_comes_back_by_the_contacts_and_the_counter_goes_on_above() -> None:
    made = world(8)
    made.run(70.0)
    victim, other = made.hosts[3], made.hosts[0]
    before = core(other, "membership@", Membership).store.replica.clock()[NodeKey(victim.key)]
    victim.crash()
    victim.disk.corrupt()
    victim.start()
    assert made.run(10.0, lambda: bool(victim.dashboard.list_meshes()["meshes"]))
    assert made.run(20.0, lambda: len(victim.members("demo")) == 8)
    assert made.run(20.0, lambda: len(digests(made.hosts)) == 1)
    after = core(other, "membership@", Membership).store.replica.clock()[NodeKey(victim.key)]
    assert after > before
    assert after >= COUNTER_JUMP
    made.run(5.0)
    assert all_see(made.hosts, "alive", made.hosts)


def damaged(made: World, victims: Iterable[Host], contacts: bool) -> None:
    """Let these hosts crash and lose their databases, and without `contacts` also the contacts that they have stored.
    They start again when the others have noticed."""
    for victim in victims:
        victim.crash()
        victim.disk.corrupt()
        if not contacts:
            victim.disk._meshes = {key: replace(mesh, contacts=()) for key, mesh in victim.disk._meshes.items()}
    made.run(20.0)
    for victim in victims:
        victim.start()


def test_the_two_oldest_of_a_young_mesh_lose_their_databases_at_once_and_do_not_found_one_of_their_own() -> None:
    made = world(5, seed=4, repair_interval=10.0)
    made.run(10.0)
    damaged(made, made.hosts[:2], contacts=True)
    assert made.run(10.0, lambda: all_see(made.hosts, "alive", made.hosts))


def test_a_node_that_lost_its_database_and_its_contacts_is_found_by_the_others() -> None:
    made = world(5, seed=5, repair_interval=10.0)
    made.run(10.0)
    damaged(made, made.hosts[:1], contacts=False)
    assert made.run(60.0, lambda: all_see(made.hosts, "alive", made.hosts))


def test_after_a_restart_the_members_are_known_before_anybody_was_heard() -> None:
    made = world(6)
    made.run(15.0)
    victim = made.hosts[2]
    victim.crash()
    cut(made, [victim], [host for host in made.hosts if host is not victim])
    victim.start()
    assert made.run(2.0, lambda: bool(victim.dashboard.list_meshes()["meshes"]) and len(victim.members("demo")) == 6)


def test_an_idle_mesh_sends_few_messages() -> None:
    """A few seconds after a restart, nodes no longer introduce themselves to members that they know."""
    made = world(4)
    for host in made.hosts:
        host.crash()
    made.run(1.0)
    for host in made.hosts:
        host.start()
    made.run(10.0)
    before = made.network.messages
    made.run(20.0)
    a_node_a_second = (made.network.messages - before) / (20.0 * 4)
    # Each second a node sends six heartbeats, a refresh to and fro with three neighbours, two messages for its answers,
    # and half a repair.
    assert a_node_a_second < 14.5


def test_a_clock_that_is_wrong_or_started_elsewhere_changes_nothing() -> None:
    """Monotonic clocks can start at any value, and rounding must not make a timer fire for ever. A wrong wall clock
    must not get anybody pruned."""
    made = UntracedWorld(3, 6, heartbeat_interval=HB, repair_interval=2.0)
    for number, host in enumerate(made.hosts):
        host.runtime.offset = -(1e6 / 3) * (number + 0.1)
        host.runtime.wall_error = number * 40
    made.start()
    made.form()
    made.run(30.0)
    assert all_see(made.hosts, "alive", made.hosts)
    made.hosts[2].runtime.wall_error = 10 * 24 * 3600
    made.run(30.0)
    assert all_see(made.hosts, "alive", made.hosts)
