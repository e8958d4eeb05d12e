"""Steps in the life of a token in a simulated mesh."""

from actors.membership.core import Membership
from scenarios.simulated.simulation import Host, World
from smeg.crdt.document_store import DocumentStore
from tests.daemons.simulated import core
from tests.mesh.worlds import days_pass


def store(host: Host) -> DocumentStore:
    return core(host, "membership@", Membership).store


def invite(admin: Host, **arguments: object) -> str:
    usual = {"ephemeral": True, "role": "client", "tags": ["ci"]}
    return admin.ask("invite", mesh="demo", **usual | arguments)["token"]


def newcomer(world: World) -> Host:
    host = world.make_host(len(world.hosts) + 1)
    host.runtime.wall_error = world.hosts[0].runtime.wall_error
    world.hosts.append(host)
    host.start()
    world.run(0.3)
    return host


def run_job(world: World, token: str, leaves: bool = True) -> None:
    job = newcomer(world)
    job.ask("join-mesh", token=token)
    world.run(1.0)
    if leaves:
        job.ask("leave-mesh", mesh="demo")
        world.run(1.0)
    job.crash()


def days_later(world: World, days: float = 3) -> None:
    days_pass(world, days)
    world.run(480.0)
