"""Actors that fail, also at unlikely moments: which actors are started again, and which are left alone."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from actors.node.actor import Node
from actors.node.environment import ActorEnvironment, OptionalActor
from actors.node.meshes import LOAD_RETRY_SECONDS
from actors.node.node_problems import NodeProblems
from actors.node.supervision import DAY, STOP_TIMEOUT
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.wiring import MESH_ACTORS
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.config.configuration import Config, defaults
from smeg.edges.disk.exit_override import load_exit_override
from smeg.errors import LocalError, Problem
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.backoff import RESET_AFTER
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.actors.failing import (
    actor_of,
    actors,
    codes,
    devices_of,
    fail,
    freeze,
    give_devices,
    is_working,
    raising,
    row_of,
    two_meshes,
)
from tests.helpers.variations import long_cases
from tests.mesh.worlds import UntracedWorld

MESH_ACTOR_CASES = [
    ActorKind.MEMBERSHIP,
    ActorKind.MESH,
    *long_cases(ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.HEARTBEAT),
]


@pytest.fixture
def world() -> World:
    return two_meshes(hosts=3)


def peers_of_device(host: Host, mesh: str) -> int:
    interface = vars(actor_of(host, ActorKind.WIREGUARD_DEVICE, mesh))["_interface"]
    return len(interface.backend.read().peers)


@pytest.mark.slow
@pytest.mark.parametrize("kind", MESH_ACTORS)
def test_an_actor_that_fails_is_started_again_with_its_mesh_and_no_other_mesh_is_touched(
    world: World, kind: ActorKind
) -> None:
    host = world.hosts[1]
    before = actors(host)
    one, two = host.dashboard.find("one").id, host.dashboard.find("two").id
    epoch = host.dashboard.find("one").epoch
    fail(actor_of(host, kind, "one"))
    world.run(0.2)
    assert "actor-down" in codes(host), "it shows in `status` while it is down"
    assert row_of(host, kind, "one")["state"] == "restarting"
    assert world.run(10.0, lambda: is_working(host, "one"))
    world.run(0.1)
    after = actors(host)
    replaced = {name for name in after if after[name] is not before.get(name)}
    assert replaced == {f"{kind.value}@{one}" for kind in MESH_ACTORS}
    assert all(after[f"{kind.value}@{two}"] is before[f"{kind.value}@{two}"] for kind in MESH_ACTORS)
    row = row_of(host, kind, "one")
    assert (row["state"], row["restarts"]) == ("running", 1)
    assert "somebody broke this actor" in row["last_error"]
    # The mesh works again: it has its members, its interface and its heartbeats, and news travels in both directions.
    assert len(host.members("one")) == 3
    assert peers_of_device(host, "one") == 2
    assert world.run(10.0, lambda: host.dashboard.find("one").epoch > epoch + 3)
    assert set(host.members("one").values()) == {"alive"}
    assert all(set(other.members("one").values()) == {"alive"} for other in world.hosts)
    newcomer = Host(world, 30)
    newcomer.start()
    world.run(0.5)
    newcomer.ask("join-mesh", token=world.hosts[0].ask("invite", mesh="one")["token"])
    assert world.run(3.0, lambda: len(host.members("one")) == 4)
    assert world.run(3.0, lambda: peers_of_device(host, "one") == 3)


@pytest.mark.slow
def test_the_mesh_of_the_founder_invites_again_after_a_restart(world: World) -> None:
    host = world.hosts[0]
    fail(actor_of(host, ActorKind.MESH, "one"))
    assert world.run(10.0, lambda: not is_working(host, "one"))
    with pytest.raises(LocalError) as refused:
        host.ask("invite", mesh="one")
    assert refused.value.problem.code == "mesh-not-ready"
    assert world.run(10.0, lambda: is_working(host, "one"))
    assert host.ask("invite", mesh="one")["token"]


@pytest.mark.slow
def test_each_failure_waits_longer_than_the_one_before(world: World) -> None:
    host = world.hosts[1]
    waits: list[float] = []
    for _ in range(6):
        fail(actor_of(host, ActorKind.HEARTBEAT, "one"))
        assert world.run(1.0, lambda: not is_working(host, "one"))
        began = world.runtime.time
        assert world.run(60.0, lambda: is_working(host, "one"))
        waits.append(world.runtime.time - began)
    assert waits == sorted(waits)
    assert waits[0] < 1.0
    assert waits[-1] > 8.0
    world.run(RESET_AFTER)
    fail(actor_of(host, ActorKind.HEARTBEAT, "one"))
    assert world.run(1.0, lambda: not is_working(host, "one"))
    assert world.run(1.0, lambda: is_working(host, "one")), "a long time without a failure is forgiven"
    assert row_of(host, ActorKind.HEARTBEAT, "one")["restarts"] == 7


@pytest.mark.slow
def test_actors_of_one_mesh_that_fail_together_are_started_once(world: World) -> None:
    host = world.hosts[1]
    fail(*(actor_of(host, kind, "one") for kind in MESH_ACTORS))
    world.run(0.2)
    assert not is_working(host, "one")
    assert world.run(10.0, lambda: is_working(host, "one"))
    for _ in range(40):
        world.run(0.5)
        actors(host)
    assert is_working(host, "one")


@pytest.mark.slow
def test_an_actor_that_fails_while_its_mesh_is_being_restarted_makes_no_second_mesh(world: World) -> None:
    host = world.hosts[1]
    stuck = actor_of(host, ActorKind.MEMBERSHIP, "one")
    stuck.supervisor = None
    fail(actor_of(host, ActorKind.HEARTBEAT, "one"))
    assert world.run(STOP_TIMEOUT + 5.0, lambda: is_working(host, "one")), (
        "an actor that never reports its end times out"
    )
    fresh = actors(host)
    world.run(20.0)
    assert actors(host) == fresh


@pytest.mark.slow
def test_a_mesh_that_is_loaded_twice_is_started_once(world: World) -> None:
    host = world.hosts[1]
    mesh = host.dashboard.find("one").id
    before = actors(host)
    before["node"].address.tell(m.MeshLoaded(host.disk.load_mesh(mesh)))
    world.run(1.0)
    assert actors(host) == before


@pytest.mark.slow
def test_the_others_do_not_see_a_member_restart_its_actors(world: World) -> None:
    """The member's answers are missing for less than three epochs, so nobody prunes it."""
    fail(actor_of(world.hosts[1], ActorKind.HEARTBEAT, "one"))
    for _ in range(100):
        world.run(0.1)
        assert all(
            "pruned" not in other.members("one").values() for other in world.hosts if other.dashboard.find("one")
        )


def test_a_problem_is_shown_until_it_expires_or_is_cleared() -> None:
    problems = NodeProblems()
    written, damaged, lasting = (Problem(code, code) for code in ("store-failed", "database-damaged", "reload-failed"))
    problems.add(lasting)
    problems.add(written, 10.0)
    problems.add(damaged, DAY)
    schedule = Schedule(10.0)
    problems.act(schedule)
    assert (problems.all({}), schedule.deadline) == ([lasting, damaged], DAY)
    problems.clear("reload-failed")
    problems.act(Schedule(DAY))
    assert problems.all({}) == []


@pytest.mark.slow
@pytest.mark.parametrize("kind", [ActorKind.ROUTING, ActorKind.STORE, ActorKind.GOSSIP, ActorKind.CONTROL])
def test_an_actor_of_the_daemon_is_replaced_alone_and_everything_goes_on(world: World, kind: ActorKind) -> None:
    host = world.hosts[0]
    before = actors(host)
    shown = host.dashboard.list_meshes()["meshes"]
    fail(before[kind.value])
    assert world.run(5.0, lambda: actors(host).get(kind.value, before[kind.value]) is not before[kind.value])
    world.run(0.5)
    after = actors(host)
    assert {name for name in after if after[name] is not before.get(name)} == {kind.value}
    assert row_of(host, kind)["restarts"] == 1
    again = host.dashboard.list_meshes()["meshes"]
    steady = ("id", "name", "interface", "backend", "address", "members", "alive", "leader", "state")
    assert [[row[key] for key in steady] for row in again] == [[row[key] for key in steady] for row in shown]
    newcomer = Host(world, 30)
    newcomer.start()
    world.run(0.5)
    newcomer.ask("join-mesh", token=host.ask("invite", mesh="two")["token"])
    assert world.run(5.0, lambda: len(host.members("two")) == 3)
    world.run(5.0)
    assert set(host.members("one").values()) == {"alive"}
    host.ask("new-mesh", name="three")
    assert is_working(host, "three")


@pytest.mark.slow
def test_a_replaced_control_actor_gets_every_snapshot_again(world: World) -> None:
    host = world.hosts[1]
    before = host.dashboard
    fail(actor_of(host, ActorKind.CONTROL))
    assert world.run(5.0, lambda: host.dashboard is not before)
    world.run(0.2)
    for name in ("one", "two"):
        was, now = before.members(name)["members"], host.dashboard.members(name)["members"]
        assert [row["node"] for row in now] == [row["node"] for row in was]
        assert host.dashboard.find(name).plan is not None
    assert {row["name"] for row in host.dashboard.status(None, 0.0)["actors"]} == {
        row["name"] for row in before.status(None, 0.0)["actors"]
    }


@pytest.mark.slow
def test_a_mesh_is_read_again_although_the_store_failed_meanwhile(world: World) -> None:
    host = world.hosts[1]
    fail(actor_of(host, ActorKind.HEARTBEAT, "one"))
    world.run(0.1)
    for _ in range(4):
        # Whenever the mesh asks for its documents, the store is down or about to fail.
        fail(actor_of(host, ActorKind.STORE))
        world.run(0.3)
        assert world.run(20.0, lambda: ActorKind.STORE.value in actors(host))
    assert world.run(30.0, lambda: is_working(host, "one"))


@pytest.mark.slow
def test_a_join_is_finished_although_the_store_failed_in_its_middle(world: World) -> None:
    host = Host(world, 30)
    host.start()
    world.run(0.5)
    token = world.hosts[0].ask("invite", mesh="one")["token"]
    assert host.console is not None
    store = actor_of(host, ActorKind.STORE)
    vars(store)["handle"] = raising
    host.console.tell(m.Request(900, "join-mesh", {"token": token}))
    assert world.run(20.0, lambda: 900 in host.replies)
    assert host.replies[900].problem is None
    assert world.run(5.0, lambda: len(host.members("one")) == 4)


@pytest.mark.slow
def test_a_leave_is_finished_although_the_store_failed_in_its_middle(world: World) -> None:
    host = world.hosts[2]
    assert host.console is not None
    host.console.tell(m.Request(900, "leave-mesh", {"mesh": "one"}))
    assert world.run(5.0, lambda: not is_working(host, "one"))
    fail(actor_of(host, ActorKind.STORE))
    assert world.run(20.0, lambda: 900 in host.replies)
    assert host.replies[900].problem is None
    assert host.dashboard.list_meshes() == {"meshes": []}
    assert not host.disk._meshes


@pytest.mark.slow
@pytest.mark.parametrize("kind", MESH_ACTOR_CASES)
def test_a_failure_while_joining_fails_the_join_clearly_and_leaves_nothing(world: World, kind: ActorKind) -> None:
    host = Host(world, 30)
    devices = give_devices(host)
    host.start()
    world.run(0.5)
    token = world.hosts[0].ask("invite", mesh="one")["token"]
    assert host.console is not None
    host.console.tell(m.Request(900, "join-mesh", {"token": token}))
    mesh = world.hosts[0].dashboard.find("one").id
    assert world.run(1.0, lambda: f"{kind.value}@{mesh}" in actors(host))
    fail(actors(host)[f"{kind.value}@{mesh}"])
    assert world.run(20.0, lambda: 900 in host.replies)
    problem = host.replies[900].problem
    assert problem is not None
    assert (problem.code, problem.message) == ("sabotage", "somebody broke this actor")
    world.run(10.0)
    assert host.dashboard.list_meshes() == {"meshes": []}
    assert not host.disk._meshes
    assert devices.existing == []
    assert not [name for name in actors(host) if "@" in name]
    assert not [row for row in host.dashboard.status(None, 0.0)["actors"] if "@" in row["name"]]


@pytest.mark.slow
@pytest.mark.parametrize("kind", MESH_ACTOR_CASES)
def test_a_failure_while_leaving_neither_stops_the_leave_nor_restarts_the_mesh(world: World, kind: ActorKind) -> None:
    host = world.hosts[1]
    mesh = host.dashboard.find("one").id
    broken = actor_of(host, kind, "one")
    assert host.console is not None
    host.console.tell(m.Request(900, "leave-mesh", {"mesh": "one"}))

    node = actors(host)["node"]
    assert isinstance(node, Node)
    stop_mesh = node._meshes.end_membership

    def fail_and_stop(*arguments: object) -> None:
        del vars(node._meshes)["end_membership"]
        fail(broken)
        stop_mesh(*arguments)

    vars(node._meshes)["end_membership"] = fail_and_stop
    assert world.run(STOP_TIMEOUT + 5.0, lambda: 900 in host.replies)
    assert host.replies[900].problem is None
    assert "end_membership" not in vars(node._meshes), "the failure was injected"
    world.run(20.0)
    assert [row["name"] for row in host.dashboard.list_meshes()["meshes"]] == ["two"]
    assert not [name for name in actors(host) if name.endswith(mesh)]
    assert mesh not in host.disk._meshes
    assert devices_of(host).existing == ["smeg-two"]
    assert "actor-down" not in codes(host)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["leave-mesh", "invite", "evict"])
def test_a_request_that_a_failing_mesh_lost_is_answered_and_can_be_made_again(world: World, command: str) -> None:
    host = world.hosts[0]
    arguments: dict[str, Any] = {"mesh": "one", "node": "host3"} if command == "evict" else {"mesh": "one"}
    vars(actor_of(host, ActorKind.MESH, "one"))["handle"] = raising
    with pytest.raises(LocalError) as refused:
        host.ask(command, within=5.0, **arguments)
    assert refused.value.problem.code == "interrupted"
    assert world.run(10.0, lambda: is_working(host, "one"))
    assert len(host.members("one")) == 3
    assert host.ask(command, **arguments)


@pytest.mark.slow
def test_a_mesh_that_never_ends_its_actors_is_left_within_the_limit(world: World) -> None:
    host = world.hosts[1]
    freeze(actor_of(host, ActorKind.MEMBERSHIP, "one"))
    began = world.runtime.time
    host.ask("leave-mesh", mesh="one")
    assert world.runtime.time - began < STOP_TIMEOUT + 3.0


@pytest.mark.slow
def test_a_request_is_answered_if_an_actor_of_the_daemon_fails_with_it_or_is_down(world: World) -> None:
    host = world.hosts[0]
    vars(actor_of(host, ActorKind.STORE))["handle"] = raising
    for _ in range(2):
        with pytest.raises(LocalError) as refused:
            host.ask("backup-written", within=0.1)
        assert refused.value.problem.code == "interrupted"
    world.run(1.0)
    assert host.ask("backup-written") == {"changed": False}


@pytest.mark.slow
def test_an_eviction_is_shown_although_a_leave_has_failed_before(world: World) -> None:
    host = world.hosts[1]
    host.disk.is_full = True
    with pytest.raises(LocalError):
        host.ask("leave-mesh", mesh="one")
    host.disk.is_full = False
    world.hosts[0].ask("evict", mesh="one", node=host.name)
    assert world.run(20.0, lambda: len(host.disk._meshes) == 1)
    assert "evicted" in codes(host)


@pytest.mark.slow
def test_a_mesh_that_ends_while_it_is_being_restarted_leaves_no_interface(world: World) -> None:
    host = world.hosts[1]
    mesh = host.dashboard.find("one").id
    # The WireGuard device actor has its `Stop` before the `Release` is due.
    for message in (m.MeshRekeyed(mesh), m.MeshStopped(mesh)):
        actors(host)["node"].handle(message, host.runtime.now())
    assert world.run(5.0, lambda: mesh not in host.disk._meshes)
    assert devices_of(host).existing == ["smeg-two"]


def test_a_mesh_for_which_no_configured_port_is_left_takes_any() -> None:
    world = UntracedWorld(1, 1, wireguard_port=65535)
    world.start()
    (host,) = world.hosts
    for name in ("one", "two"):
        host.ask("new-mesh", name=name)
    assert world.run(1.0, lambda: is_working(host, "one") and is_working(host, "two"))


@pytest.mark.slow
def test_a_mesh_that_cannot_be_read_is_read_again_later(world: World) -> None:
    host = world.hosts[1]

    def unreadable(mesh: str) -> StoredMesh:
        del vars(host.disk)["load_mesh"]
        raise LocalError("store-failed", "input/output error")

    vars(host.disk)["load_mesh"] = unreadable
    fail(actor_of(host, ActorKind.MESH, "one"))
    assert world.run(1.0, lambda: "store-failed" in codes(host))
    assert world.run(LOAD_RETRY_SECONDS + 1.0, lambda: is_working(host, "one"))


class ConfirmingHost(Actor):
    """Emulates the Host actor, and answers every command with the setting that it has."""

    kind = ActorKind.HOST
    ipv4_for_all = False

    def handle(self, message: object, now: float) -> Iterable[object]:
        if isinstance(message, m.HostConfigured):
            self.ipv4_for_all = message.settings.shared.ipv4_for_all
        return [m.Reply(message.request_id, {"on": self.ipv4_for_all})] if isinstance(message, m.Request) else []


def host_with_exit(state_dir: Path, ready: bool = True) -> Host:
    world = UntracedWorld(1, 1)
    (host,) = world.hosts
    host.start()
    if ready:
        world.run(1.0)
    world.runtime.tolerant = True
    node = actors(host)["node"]
    assert isinstance(node, Node)
    simulated = node._factory.environment

    def for_config(config: Config) -> ActorEnvironment:
        host_actor = OptionalActor(lambda _: ConfirmingHost(host.runtime))
        return replace(simulated, config=config, optional={ActorKind.HOST: host_actor}, for_config=for_config)

    node._factory.environment = for_config(replace(defaults("own", True, {}), state_dir=state_dir))
    return host


def test_a_setting_is_confirmed_by_the_host_actor_after_it_has_got_it(tmp_path: Path) -> None:
    host = host_with_exit(tmp_path)
    settings = [False, True, True, False]
    assert [host.ask("ipv4", on=on)["on"] for on in settings] == settings


@pytest.mark.parametrize("sleeps", [False, True])
def test_an_exit_that_was_left_for_a_while_is_used_again_by_itself(tmp_path: Path, sleeps: bool) -> None:
    host = host_with_exit(tmp_path)
    host.ask("exit", use=True, node="", or_direct=False)
    host.ask("exit", use=False, **{"for": 300})
    host.world.run(100.0)
    assert load_exit_override(tmp_path)[0].use_now is False
    if sleeps:
        vars(host.runtime)["wall"] = lambda: load_exit_override(tmp_path)[0].paused_until
    host.world.run(2.0 if sleeps else 202.0)
    assert load_exit_override(tmp_path)[0] == ExitOverride(use=True)


def test_a_setting_that_comes_before_the_daemon_is_ready_is_confirmed(tmp_path: Path) -> None:
    host = host_with_exit(tmp_path, ready=False)
    actors(host)["node"].address.tell(m.Request(1, "ipv4", {"on": False}))
    assert host.world.run(1.0, lambda: 1 in host.replies)
    assert host.replies[1].problem is None


def test_a_command_in_the_inbox_of_a_host_actor_that_fails_is_answered(tmp_path: Path) -> None:
    host = host_with_exit(tmp_path)
    host.ask("ipv4", on=True)
    vars(actor_of(host, ActorKind.HOST))["handle"] = raising
    with pytest.raises(LocalError, match="the setting is saved"):
        host.ask("ipv4", within=0.1, on=True)
    assert host.ask("ipv4", within=0.1, on=False), "a new setting does not wait for the time of the restart"


@pytest.mark.slow
def test_the_last_error_of_an_actor_is_shown_for_a_day() -> None:
    world = UntracedWorld(1, 1)
    world.start()
    world.runtime.tolerant = True
    (host,) = world.hosts
    fail(actor_of(host, ActorKind.ROUTING))
    world.run(DAY - 1.0)
    assert row_of(host, ActorKind.ROUTING)["last_error"]
    world.run(2.0)
    assert not row_of(host, ActorKind.ROUTING)["last_error"]
