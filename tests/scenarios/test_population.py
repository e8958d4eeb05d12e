"""A mesh that is made at once is equal to one that was formed by joins: it has the same members and verdicts, and no
node has to ask for anything."""

from collections import Counter

import pytest

from actors.runtime.virtual import WALL_START
from scenarios.simulated.population import populate
from scenarios.simulated.simulation import World
from smeg.crdt.document_store import DocumentStore
from smeg.documents.certificates import Role
from smeg.documents.verifier import Verifier
from smeg.wire.payloads import PayloadKind
from tests.helpers.established_mesh import EstablishedMesh


def formed(count: int) -> World:
    world = World(1, count)
    world.runtime.tracing = False
    world.start()
    world.form()
    world.run(10.0)
    return world


def populated(count: int) -> tuple[World, str]:
    world = World(1, count)
    world.runtime.tracing = False
    mesh = populate(world, world.hosts)
    world.start()
    world.run(10.0)
    return world, mesh


@pytest.mark.slow
def test_a_mesh_that_was_made_at_once_shows_the_same_members_and_devices_as_one_that_was_joined() -> None:
    one, (other, mesh) = formed(8), populated(8)
    shown = ("name", "node", "role", "state", "endpoints", "self", "leader")
    for before, after in zip(one.hosts, other.hosts, strict=True):
        rows = [
            [tuple(str(row.get(field)) for field in shown) for row in host.dashboard.members("demo")["members"]]
            for host in (before, after)
        ]
        assert rows[0] == rows[1]
        assert before.backend is not None
        assert after.backend is not None
        assert len(before.backend.read().peers) == len(after.backend.read().peers) == 7
    assert {row["id"] for row in other.hosts[3].dashboard.list_meshes()["meshes"]} == {mesh}


def test_its_documents_pass_a_new_verifier() -> None:
    world = EstablishedMesh(10, 4)
    known = world.store(world.mesh)
    fresh = DocumentStore(world.mesh, Verifier())
    for host in world.hosts:
        assert not fresh.accept_documents(host.disk.load_mesh(world.mesh).documents, WALL_START).alarms
    fresh.accept_documents(known.chain.documents(), WALL_START)
    assert fresh.refused == {}
    assert fresh.replica == known.replica
    assert not fresh.roster.quarantined
    roles = [fresh.roster.members[host.key].role for host in world.hosts]
    assert roles == [Role.PEER] * 10 + [Role.CLIENT] * 4


@pytest.mark.slow
def test_at_the_start_nobody_has_to_send_documents_and_later_changes_stay_apart() -> None:
    mesh = EstablishedMesh(10, 4)
    kinds: Counter[bytes] = Counter()
    mesh.network.recorder = lambda source, target, payload: kinds.update([payload[:1]])
    mesh.begin()
    assert kinds[PayloadKind.ROOT_DIGEST.value] > 0
    assert kinds[PayloadKind.DOCUMENTS.value] == 0
    writer, other = mesh.hosts[3], mesh.hosts[7]
    mesh.network.partition([writer.station.curve])
    mesh.change_record(writer)
    mesh.run(1.0)
    counters = [mesh.membership(host).store.replica.records[writer.key].counter for host in (writer, other)]
    assert counters[0] > counters[1] == 1
