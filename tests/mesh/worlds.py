"""Simulated meshes for the tests of this folder, what these tests ask their hosts, and a context without a world."""

from random import Random
from typing import Any

import pytest

from actors.mesh.context import MeshContext
from scenarios.simulated.simulation import Host, World
from smeg.documents.endpoints import parse_endpoint
from smeg.documents.keys import node_key
from smeg.documents.tokens import Contact, read_token, write_token
from smeg.errors import LocalError, Problem
from smeg.model.membership.startup import Keys
from smeg.model.storage.stored_mesh import StoredMesh
from tests.helpers.builders import VERIFIER, WALL, MadeMesh, Node

DAY = 24 * 3600


class UntracedWorld(World):
    """Keeps no trace of messages. It takes a third of the time."""

    def __init__(self, seed: int, hosts: int, **settings: Any) -> None:
        super().__init__(seed, hosts, **settings)
        self.runtime.tracing = False


def started_world(seed: int, count: int) -> World:
    """Running hosts that are in no mesh yet."""
    world = UntracedWorld(seed, count, heartbeat_interval=1.0, repair_interval=2.0)
    world.start()
    return world


def quick_mesh(seed: int, count: int) -> World:
    """A mesh that notices failures and repairs replicas within seconds."""
    world = started_world(seed, count)
    world.form()
    return world


def formed_mesh(count: int, repair_interval: float = 60.0) -> World:
    """A mesh with slow heartbeats, in which all hosts know each other."""
    world = UntracedWorld(11, count, heartbeat_interval=10.0, repair_interval=repair_interval)
    world.start()
    world.form()
    assert world.run(120.0, lambda: all(len(host.members("demo")) == count for host in world.hosts))
    return world


def days_pass(world: World, days: float) -> None:
    for host in world.hosts:
        host.runtime.wall_error += days * DAY


def days_left(host: Host) -> set[int]:
    """The days until the certificates of the members end, as this host sees them."""
    now = host.runtime.wall()
    return {(row["expires"] - now) // DAY for row in host.dashboard.members("demo")["members"]}


def codes(host: Host) -> set[str]:
    return {problem["code"] for problem in host.dashboard.status(None, 0.0)["problems"]}


def refusal(host: Host, command: str, **arguments: Any) -> Problem:
    """The problem with which a host refuses a command about the mesh `demo`."""
    with pytest.raises(LocalError) as caught:
        host.ask(command, mesh="demo", **arguments)
    return caught.value.problem


def context_of(mesh: MadeMesh, node: Node, **stored: Any) -> MeshContext:
    """The context of a node in the mesh `home`. `stored` are further fields of its files."""
    files = StoredMesh(
        mesh.id, "home", node_key(mesh.root), "smeg0", 51820, node.wireguard, tuple(node.certificates), **stored
    )
    return MeshContext(files, Keys(node.identity, node.curve), VERIFIER, Random(1), Random(2).randbytes, lambda: WALL)


def only_via(host: Host, token: str) -> str:
    """The same token, with this host as its only contact."""
    read = read_token(token)
    contacts = tuple(contact for contact in read.contacts if contact.curve == host.station.curve)
    if not contacts:
        (row,) = [row for row in host.dashboard.members("demo")["members"] if row["self"]]
        contacts = (Contact(host.station.curve, tuple(parse_endpoint(each) for each in row["endpoints"])),)
    written = write_token(read.name, read.admin.document, read.invite.document, read.seed, contacts)
    return written.reveal().decode()
