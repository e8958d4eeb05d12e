"""Simulated meshes with short intervals, and ways to look into their hosts."""

from collections.abc import Iterable

from actors.membership.core import Membership
from scenarios.simulated.simulation import Host, World

HB = 1.0


def world(hosts: int, seed: int = 1, form: bool = True, **settings: float) -> World:
    made = World(seed, hosts, **{"heartbeat_interval": HB, "repair_interval": 2.0, **settings})
    made.runtime.tracing = False
    made.start()
    if form:
        made.form()
        assert made.run(5.0, lambda: all(len(host.members("demo")) == hosts for host in made.hosts))
    return made


def all_see(hosts: Iterable[Host], state: str, whom: Iterable[Host]) -> bool:
    names = {host.name for host in whom}
    return all(
        {name for name, seen in view.items() if seen == state} == names - {own}
        if state == "pruned"
        else names <= {name for name, seen in view.items() if seen == state}
        for own, view in ((host.name, host.members("demo")) for host in hosts)
    )


def core[A](host: Host, name: str, kind: type[A]) -> A:
    """The core of an actor on this host, so that a test can inspect it."""
    for actor in host.runtime.actors:
        if actor.name.startswith(name):
            found = vars(actor)["core"]
            assert isinstance(found, kind)
            return found
    raise AssertionError(f"no actor {name} on {host.name}")


def digests(hosts: Iterable[Host]) -> set[bytes]:
    return {core(host, "membership@", Membership).store.replica.digest.of() for host in hosts}


def cut(made: World, one: Iterable[Host], other: Iterable[Host]) -> None:
    pairs = [(a.name, b.name) for a in one for b in other]
    made.network.blocked |= {*pairs, *((b, a) for a, b in pairs)}


def problems(host: Host) -> list[str]:
    return [problem["code"] for problem in host.dashboard.status(None, 0.0)["problems"]]


def is_dormant(host: Host) -> bool:
    """Whether the host keeps a mesh on its disk from which it was evicted."""
    return any(mesh.dormancy is not None for mesh in host.disk._meshes.values())
