"""The end of a daemon: the order in which its actors end, how long that takes at most, and that nothing is left."""

import re
from collections.abc import Callable, Iterable
from importlib.resources import files

import pytest

from actors.daemon import SHUTDOWN_TIMEOUT_SECONDS
from actors.node.stop_order import STAGES
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.wiring import MESH_ACTORS
from scenarios.simulated.fakes import Console
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.edges.system.delayed_cleanup import MAX_SHUTDOWN_SECONDS
from smeg.errors import LocalError, Problem
from smeg.model.membership.startup import Keys
from tests.actors.failing import (
    HB,
    actor_of,
    actors,
    devices_of,
    fail,
    freeze,
    give_devices,
    is_working,
    raising,
    two_meshes,
)
from tests.helpers.variations import long_cases
from tests.mesh.worlds import UntracedWorld


@pytest.fixture
def world() -> World:
    return two_meshes(hosts=2)


@pytest.mark.slow
def test_the_root_that_fails_ends_the_daemon_with_a_problem(world: World) -> None:
    host = world.hosts[1]
    fail(actors(host)["node"])
    world.run(1.0)
    assert [problem.code for problem in host.ended if problem is not None] == ["node-failed"]


def test_a_daemon_that_cannot_begin_ends_and_says_why() -> None:
    made = World(1, 1)
    made.runtime.tolerant = True
    host = made.hosts[0]

    def no_disk() -> m.Loaded:
        raise LocalError("store-locked", "another daemon uses this directory", "stop it first")

    vars(host.disk)["load"] = no_disk
    host.start()
    assert made.run(30.0, lambda: bool(host.ended))
    assert host.ended == [Problem("store-locked", "another daemon uses this directory", "stop it first")]


def record_ends(host: Host) -> list[str]:
    """Returns a list that gets the kind of each actor of this host when the actor ends."""
    ended: list[str] = []

    def noting(actor: Actor, close: Callable[[], None]) -> Callable[[], None]:
        def closing() -> None:
            ended.append(actor.kind.value)
            close()

        return closing

    for actor in actors(host).values():
        vars(actor)["close"] = noting(actor, actor.close)
    return ended


@pytest.mark.slow
def test_the_order_of_ending_is_the_stated_one_and_no_device_stays() -> None:
    made = UntracedWorld(1, 3, heartbeat_interval=HB)
    devices = [give_devices(host) for host in made.hosts]
    made.start()
    made.form("one")
    host = made.hosts[0]
    host.ask("new-mesh", name="two")
    made.run(3.0)
    assert len(devices[0].existing) == 2
    ended = record_ends(host)
    host.shut_down()
    assert made.run(5.0, lambda: bool(host.ended))
    assert host.ended == [None]
    assert devices[0].existing == []
    assert len(devices[1].existing) == 1, "another machine's"
    made.run(1.0)
    assert actors(host) == {}
    stage_of = {kind.value: number for number, (kinds, _) in enumerate(STAGES) for kind in kinds}
    assert ended[-1] == "node"
    numbers = [stage_of[kind] for kind in ended[:-1]]
    assert numbers == sorted(numbers)
    assert set(numbers) == set(range(len(STAGES)))
    assert len(numbers) == 4 + 2 * len(MESH_ACTORS)


def test_a_receiver_is_stopped_after_its_senders() -> None:
    order = [kind for kinds, _ in STAGES for kind in kinds]
    assert order[0] is ActorKind.CONTROL, "no more commands arrive"
    assert (
        order.index(ActorKind.MESH)
        < order.index(ActorKind.MEMBERSHIP)
        < order.index(ActorKind.WIREGUARD_DEVICE)
        < order.index(ActorKind.GOSSIP)
    )
    assert order[-1] is ActorKind.STORE, "the last messages of the others are saved"
    assert sorted(order) == sorted(kind for kind in ActorKind if kind is not ActorKind.NODE)


@pytest.mark.slow
def test_a_daemon_that_was_ended_comes_back_as_the_same_member() -> None:
    made = UntracedWorld(1, 3, heartbeat_interval=HB)
    made.start()
    made.form("one")
    host = made.hosts[1]
    address = host.dashboard.list_meshes()["meshes"][0]["address"]
    made.run(3.0)
    host.shut_down()
    assert made.run(5.0, lambda: bool(host.ended))
    host.start()
    assert made.run(5.0, lambda: is_working(host, "one") and len(host.members("one")) == 3)
    assert host.dashboard.list_meshes()["meshes"][0]["address"] == address


@pytest.mark.slow
@pytest.mark.parametrize(("kinds", "limit"), STAGES)
def test_each_stage_ends_within_its_limit_although_an_actor_never_does(
    world: World, kinds: tuple[ActorKind, ...], limit: float
) -> None:
    host = world.hosts[1]
    for actor in actors(host).values():
        if actor.kind in kinds:
            freeze(actor)
    began = world.runtime.time
    host.shut_down()
    assert world.run(60.0, lambda: bool(host.ended))
    assert world.runtime.time - began == pytest.approx(limit, abs=0.5)


@pytest.mark.slow
def test_the_log_names_an_actor_that_has_not_ended_in_time(world: World) -> None:
    host, logged = world.hosts[1], []
    vars(actors(host)["node"].runtime)["log"] = lambda level, event, **fields: logged.append((level, event, fields))
    freeze(actors(host)["gossip"])
    host.shut_down()
    assert world.run(60.0, lambda: bool(host.ended))
    assert [(level, fields["actor"]) for level, event, fields in logged if "stop" in event] == [("warning", "gossip")]


def test_systemd_and_the_commands_wait_for_the_longest_orderly_end() -> None:
    unit = files("smeg.edges.system").joinpath("units/smeg-node.service").read_text()
    assert (
        int(re.findall(r"^TimeoutStopSec=(\d+)$", unit, re.MULTILINE)[0])
        >= MAX_SHUTDOWN_SECONDS
        > SHUTDOWN_TIMEOUT_SECONDS
    )


@pytest.mark.slow
def test_everybody_stuck_takes_the_sum_of_the_limits_and_no_more(world: World) -> None:
    host = world.hosts[1]
    for name, actor in actors(host).items():
        if name != "node":
            freeze(actor)
    began = world.runtime.time
    host.shut_down()
    assert world.run(60.0, lambda: bool(host.ended))
    assert world.runtime.time - began == pytest.approx(sum(limit for _, limit in STAGES), abs=0.5)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [MESH_ACTORS[0], *long_cases(*MESH_ACTORS[1:]), ActorKind.GOSSIP, ActorKind.STORE])
def test_an_actor_that_fails_during_the_end_neither_delays_it_nor_comes_back(world: World, kind: ActorKind) -> None:
    host = world.hosts[1]
    broken = actor_of(host, kind, "one" if kind in MESH_ACTORS else "")
    host.shut_down()
    fail(broken)
    began = world.runtime.time
    assert world.run(60.0, lambda: bool(host.ended))
    assert world.runtime.time - began < 0.5
    world.run(30.0)
    assert actors(host) == {}
    assert devices_of(host).existing == []


@pytest.mark.slow
@pytest.mark.parametrize("stays", [m.Leftovers.TUNNELS, m.Leftovers.EVERYTHING])
def test_interfaces_stay_for_the_next_daemon_even_if_a_device_actor_fails(world: World, stays: m.Leftovers) -> None:
    host = world.hosts[1]
    device = actor_of(host, ActorKind.WIREGUARD_DEVICE, "one")
    vars(device)["end"] = lambda: raising(m.Stop(), 0.0)
    actors(host)["node"].address.tell(m.Shutdown(stays))
    assert world.run(5.0, lambda: bool(host.ended))
    assert devices_of(host).existing == ["smeg-one", "smeg-two"]


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [0.05, *long_cases(0.0, 0.2, 1.0)])
def test_an_end_while_a_mesh_is_being_restarted_removes_its_device_too(world: World, seconds: float) -> None:
    host = world.hosts[1]
    for _ in range(3):
        fail(actor_of(host, ActorKind.WIREGUARD_DEVICE, "one"))
        assert world.run(1.0, lambda: not is_working(host, "one"))
        assert world.run(9.0, lambda: is_working(host, "one"))
    fail(actor_of(host, ActorKind.WIREGUARD_DEVICE, "one"))
    world.run(seconds)
    assert devices_of(host).existing == ["smeg-one", "smeg-two"]
    host.shut_down()
    assert world.run(5.0, lambda: bool(host.ended))
    assert devices_of(host).existing == []
    world.run(30.0)
    assert actors(host) == {}


def deliver(world: World, messages: int) -> None:
    """Deliver this many messages, or all that are waiting."""
    ready = world.runtime.ready
    for _ in range(messages):
        if not ready:
            return
        inbox = ready[0]
        if not inbox.step():
            ready.remove(inbox)


@pytest.mark.slow
@pytest.mark.parametrize(("meshes", "step"), [((), 2), (("demo",), 6), *long_cases((("demo",), 2))])
def test_an_end_at_any_moment_of_the_start_leaves_nothing(meshes: tuple[str, ...], step: int) -> None:
    world = World(1, 1)
    world.runtime.tracing = False
    (host,) = world.hosts
    devices = give_devices(host)
    world.start()
    for name in meshes:
        host.ask("new-mesh", name=name)
    for messages in range(0, 100, step):
        host.shut_down()
        world.run(30.0)
        assert host.ended == [None]
        assert actors(host) == {}
        assert devices.existing == []
        host.start()
        deliver(world, messages)


class Unreachable(Console):
    """The Control actor of a daemon whose control socket belongs to another daemon."""

    def begin(self, now: float) -> Iterable[object]:
        raise LocalError("already-running", "a daemon already uses this folder", "stop it first")


class Second(Host):
    def _console(self, keys: Keys) -> Actor:
        return Unreachable(self._runtime, self)


@pytest.mark.parametrize("seed", range(8))
def test_a_daemon_whose_control_socket_is_anothers_ends_whichever_of_its_actors_is_first(seed: int) -> None:
    world = World(seed, 0)
    world.runtime.tolerant = True
    host = Second(world, 1)
    host.start()
    world.run(10.0)
    (problem,) = host.ended
    assert problem is not None
    assert problem.code == "already-running"
