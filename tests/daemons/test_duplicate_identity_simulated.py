"""Of two daemons with the keys of one node, the copy or else the later one pauses for as long as the other answers."""

from collections.abc import Iterable
from typing import Any

import pytest

from actors.node.duplicate_detector import RESUME_AFTER
from scenarios.simulated.simulation import Host, World
from smeg.documents.keys import Secret
from smeg.errors import LocalError
from smeg.model.storage.machine import MachineChange
from smeg.util.replacing import replace
from smeg.wire.payloads import PayloadKind
from tests.daemons.simulated import HB, problems

ROLES = pytest.mark.parametrize("role", ["peer", "client"])
OTHER_MACHINE = MachineChange("original", is_other_machine=True)


def mesh_of(*settings: dict[str, Any], seed: int = 1) -> World:
    """A mesh with one host for each of these settings, and a last host that is not started."""
    world = World(seed, len(settings) + 1, heartbeat_interval=HB, repair_interval=2.0)
    world.runtime.tracing = False
    members = world.hosts[:-1]
    for host, own in zip(members, settings, strict=True):
        host.start(**own)
    world.run(1.0)
    enter(members, "demo")
    world.run(70.0)
    return world


def enter(members: list[Host], mesh: str) -> None:
    members[0].ask("new-mesh", name=mesh)
    for host in members[1:]:
        host.ask("join-mesh", token=members[0].ask("invite", mesh=mesh)["token"])


def clone(original: Host, change: MachineChange | None = None, **settings: Any) -> Host:
    copy = original.world.hosts[-1]
    copy.disk = original.disk.copy()
    copy.disk.machine_change = change
    original.world.network.share_key(copy.station, original.station.curve)
    copy.start(**settings)
    original.world.run(0.01)
    return copy


def states(host: Host) -> set[str]:
    return {view.state for view in host.dashboard.meshes.values()}


def gives_way(host: Host, within: float = 10.0) -> bool:
    return host.world.run(within, lambda: states(host) == {"paused"})


def stay_active(hosts: Iterable[Host], seconds: float) -> bool:
    hosts = list(hosts)
    return not hosts[0].world.run(seconds, lambda: any("paused" in states(host) for host in hosts))


def published(observer: Host, member: Host) -> set[str]:
    members = next(iter(observer.dashboard.meshes.values())).members
    assert members is not None
    return {endpoint.host for endpoint in members.members[member.key].record.gossip}


@pytest.mark.slow
@ROLES
@pytest.mark.parametrize("seed", [1, 2])
def test_a_clone_pauses_says_so_and_the_original_goes_on(role: str, seed: int) -> None:
    world = mesh_of({}, {}, {"role": role}, seed=seed)
    admin, _, original, _ = world.hosts
    before = published(admin, original)
    copy = clone(original, role=role)
    assert gives_way(copy)
    world.run(3.0)
    assert problems(original) == ["second-daemon"]
    assert stay_active([original], 200.0)
    assert (states(copy), problems(copy)) == ({"paused"}, ["second-daemon"])
    assert copy.disk.load().meshes, "without a token it keeps its state"
    assert (published(admin, original), problems(original)) == (before, [])
    assert set(admin.members("demo").values()) == {"alive"}


@pytest.mark.slow
@ROLES
def test_a_clone_returns_when_the_original_is_gone_and_then_keeps_its_place(role: str) -> None:
    world = mesh_of({}, {"role": role})
    admin, original, _ = world.hosts
    copy = clone(original, role=role)
    assert gives_way(copy)
    world.run(30.0)
    original.crash()
    assert world.run(RESUME_AFTER[1] + 2.0, lambda: states(copy) == {"active"})
    world.run(20.0)
    assert set(admin.members("demo").values()) == {"alive"}
    assert "second-daemon" not in problems(copy)
    original.start(role=role)
    world.run(0.01)
    assert gives_way(original)
    assert stay_active([copy], 60.0)


@pytest.mark.slow
def test_a_clone_waits_through_a_restart_of_the_original() -> None:
    world = mesh_of({}, {})
    original = world.hosts[1]
    copy = clone(original)
    assert gives_way(copy)
    world.run(30.0)
    original.kill()
    world.run(5.0)
    original.start()
    assert not world.run(100.0, lambda: states(copy) != {"paused"} or "paused" in states(original))


@pytest.mark.slow
def test_a_clone_of_the_only_peer_finds_the_original_at_its_address() -> None:
    world = mesh_of({}, {"role": "client"})
    copy = clone(world.hosts[0])
    assert gives_way(copy)
    assert not world.run(200.0, lambda: states(copy) != {"paused"})


@pytest.mark.slow
def test_a_clone_pauses_in_all_its_meshes_and_cannot_leave_them_for_the_original() -> None:
    world = mesh_of({}, {})
    enter(world.hosts[:2], "second")
    world.run(10.0)
    copy = clone(world.hosts[1])
    assert gives_way(copy)
    assert len(copy.dashboard.meshes) == 2
    for command, arguments in (("leave-mesh", {"mesh": "demo"}), ("new-mesh", {"name": "third"})):
        with pytest.raises(LocalError) as refusal:
            copy.ask(command, **arguments)
        assert refusal.value.problem.code == "second-daemon"


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 7))
def test_of_two_that_start_together_exactly_one_stays(seed: int) -> None:
    world = mesh_of({}, {}, seed=seed)
    original = world.hosts[1]
    original.crash()
    original.start()
    copy = clone(original)
    world.run(90.0)
    assert sorted([*states(original), *states(copy)]) == ["active", "paused"]


@pytest.mark.slow_variations
@pytest.mark.parametrize("offset", [-3600.0, 3600.0])
def test_the_clock_of_the_clone_does_not_matter(offset: float) -> None:
    world = mesh_of({}, {})
    world.hosts[-1].runtime.wall_error = offset
    assert gives_way(clone(world.hosts[1]))
    assert stay_active([world.hosts[1]], 30.0)


@pytest.mark.slow
@ROLES
def test_a_machine_that_was_moved_or_restarted_never_pauses(role: str) -> None:
    world = mesh_of({}, {"role": role})
    world.hosts[1].crash()
    moved = clone(world.hosts[1], role=role)
    assert stay_active([moved], 100.0)
    moved.kill()
    moved.start(role=role)
    assert stay_active([moved], 100.0)
    assert states(moved) == {"active"}


@pytest.mark.slow
def test_a_restored_backup_takes_the_place_of_the_original() -> None:
    world = mesh_of({}, {})
    original, restored = world.hosts[1:]
    (stored,) = original.disk.load().meshes
    backup = original.disk.copy()
    backup.save_mesh(replace(stored, restored=world.hosts[0].runtime.wall(), stale=True))
    restored.disk = backup
    world.network.share_key(restored.station, original.station.curve)
    restored.start()
    world.run(0.01)
    assert stay_active([restored], 100.0)
    assert [problem and problem.code for problem in original.ended] == ["replaced"]


@pytest.mark.slow
def test_a_mesh_at_rest_sends_no_greetings() -> None:
    world = mesh_of({}, {}, {"role": "client"})
    kinds: set[bytes] = set()
    world.network.recorder = lambda _, to, payload: kinds.add(payload[:1])
    world.run(300.0)
    assert kinds.isdisjoint({PayloadKind.DUPLICATE_HELLO.value, PayloadKind.DUPLICATE_HELLO_FORWARDED.value})


def token_of(world: World) -> Secret:
    return Secret(str(world.hosts[0].ask("invite", mesh="demo")["token"]).encode())


@pytest.mark.slow
def test_after_a_minute_a_clone_with_a_token_sets_its_state_aside() -> None:
    world = mesh_of({}, {})
    copy = clone(world.hosts[1], token=token_of(world))
    assert not world.run(60.0, lambda: bool(copy.ended))
    assert world.run(15.0, lambda: bool(copy.ended))
    assert [problem and problem.code for problem in copy.ended] == ["second-daemon"]
    assert not copy.disk.load().meshes
    assert set(world.hosts[0].members("demo").values()) == {"alive"}


@pytest.mark.slow
def test_a_clone_with_a_token_keeps_its_state_if_the_original_goes_within_the_minute() -> None:
    world = mesh_of({}, {})
    copy = clone(world.hosts[1], token=token_of(world))
    world.run(55.0)
    world.hosts[1].crash()
    world.run(60.0)
    assert (copy.ended, states(copy)) == ([], {"active"})


@pytest.mark.slow
def test_a_clone_of_an_admin_keeps_its_keys() -> None:
    world = mesh_of({}, {})
    copy = clone(world.hosts[0], token=token_of(world))
    world.run(200.0)
    assert (copy.ended, states(copy)) == ([], {"paused"})


@pytest.mark.slow
@ROLES
def test_a_clone_that_starts_first_yields_to_the_original_and_only_it_sets_its_state_aside(role: str) -> None:
    world = mesh_of({}, {"role": role})
    admin, original, _ = world.hosts
    before, token = published(admin, original), token_of(world)
    original.crash()
    copy = clone(original, OTHER_MACHINE, role=role, token=token)
    world.run(100.0)
    assert states(copy) == {"active"}, "it may be a moved disk, or a recreated container"
    original.start(role=role, token=token)
    assert gives_way(copy)
    assert stay_active([original], 80.0)
    assert (published(admin, original), problems(original)) == (before, [])
    assert original.disk.load().meshes
    assert not copy.disk.load().meshes


def test_a_state_from_another_machine_refuses_to_join() -> None:
    world = mesh_of({}, {})
    world.hosts[1].crash()
    copy = clone(world.hosts[1], OTHER_MACHINE)
    world.run(1.0)
    with pytest.raises(LocalError, match="keys and meshes of original"):
        copy.ask("join-mesh", token=token_of(world).reveal().decode())
