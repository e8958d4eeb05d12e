"""A simulated mesh of an admin and workers, which may die."""

from collections.abc import Iterable
from typing import Any

from scenarios.simulated.simulation import Host, World
from tests.mesh.worlds import DAY, started_world


def workers(count: int, spare: int = 1, **invitation: Any) -> tuple[World, str]:
    """An admin, workers that have joined with one token, and hosts that have not joined yet."""
    world = started_world(1, 1 + count + spare)
    admin = world.hosts[0]
    admin.ask("new-mesh", name="demo")
    token = admin.ask("invite", mesh="demo", uses=100, expires=300 * DAY, **invitation)["token"]
    for host in world.hosts[1 : 1 + count]:
        host.ask("join-mesh", token=token)
    assert agree(world, world.hosts[: 1 + count])
    return world, token


def agree(world: World, hosts: Iterable[Host], seconds: float = 60.0) -> bool:
    """Whether these hosts come to list exactly each other, as alive."""
    hosts = list(hosts)
    wanted = {host.configured_name or host.name: "alive" for host in hosts}
    return world.run(seconds, lambda: all(host.members("demo") == wanted for host in hosts))


def die(world: World, *hosts: Host) -> None:
    for host in hosts:
        host.crash()
    view = world.hosts[0].dashboard.find("demo")
    assert world.run(60, lambda: all(host.key in view.dead_since for host in hosts))
    world.run(2)
