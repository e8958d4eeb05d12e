"""Simulated hosts whose actors fail or freeze at a given moment, and what is left of them."""

from collections.abc import Iterable
from typing import Any

from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.wiring import MESH_ACTORS
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.errors import LocalError
from smeg.model.tunnels.interface import Backend, InterfaceSpec

HB = 1.0


class Devices:
    """The interfaces of one machine. They outlive the actors, and `open` adopts an interface that exists already."""

    def __init__(self) -> None:
        self.by_name: dict[str, DryRunBackend] = {}

    def open(self, spec: InterfaceSpec) -> Backend:
        backend = self.by_name.get(spec.name)
        if backend is None or backend._model is None:
            backend = self.by_name[spec.name] = DryRunBackend()
            backend.open(spec)
        return backend

    @property
    def existing(self) -> list[str]:
        return sorted(name for name, backend in self.by_name.items() if backend._model is not None)


def give_devices(host: Host) -> Devices:
    """From its next start on, the host's interfaces outlive its actors."""
    devices = vars(host)["devices"] = Devices()
    vars(host)["_open_backend"] = devices.open
    return devices


def devices_of(host: Host) -> Devices:
    found = vars(host)["devices"]
    assert isinstance(found, Devices)
    return found


def two_meshes(hosts: int) -> World:
    """All hosts are in one mesh. The first two are also in a second mesh."""
    world = World(1, hosts, heartbeat_interval=HB, repair_interval=2.0)
    world.runtime.tracing = False
    for host in world.hosts:
        give_devices(host)
    world.start()
    world.form("one")
    first, second, *_ = world.hosts
    first.ask("new-mesh", name="two")
    second.ask("join-mesh", token=first.ask("invite", mesh="two")["token"])
    world.run(5.0)
    world.runtime.tolerant = True
    return world


def actors(host: Host) -> dict[str, Actor]:
    """The actors of this host that have not stopped, by name."""
    found = [actor for actor in host.runtime.actors if isinstance(actor, Actor)]
    named = {actor.name: actor for actor in found}
    assert len(named) == len(found), f"two actors of one name live: {sorted(actor.name for actor in found)}"
    return named


def actor_of(host: Host, kind: ActorKind, mesh: str = "") -> Actor:
    full = host.dashboard.find(mesh).id if mesh else ""
    return actors(host)[f"{kind.value}@{full}" if full else kind.value]


def raising(message: object, now: float) -> Iterable[object]:
    raise LocalError("sabotage", "somebody broke this actor")


def fail(*broken: Actor) -> None:
    """Make these actors fail at their next message, and send them one at once."""
    for actor in broken:
        vars(actor)["handle"] = raising
        actor.address.tell(m.HostnameResolved())


def is_working(host: Host, mesh: str) -> bool:
    """Whether all actors of the mesh are running and the mesh is active."""
    views = [row for row in host.dashboard.list_meshes()["meshes"] if row["name"] == mesh]
    if [view["state"] for view in views] != ["active"]:
        return False
    return {f"{kind.value}@{views[0]['id']}" for kind in MESH_ACTORS} <= actors(host).keys()


def codes(host: Host) -> set[str]:
    return {problem["code"] for problem in host.dashboard.status(None, 0.0)["problems"]}


def row_of(host: Host, kind: ActorKind, mesh: str = "") -> dict[str, Any]:
    name = f"{kind.value}@{host.dashboard.find(mesh).id[:8]}" if mesh else kind.value
    (row,) = (row for row in host.dashboard.status(None, 0.0)["actors"] if row["name"] == name)
    return dict(row)


def freeze(actor: Actor) -> None:
    """The actor stays alive, but never handles a message again."""
    vars(actor)["receive"] = lambda message: None
