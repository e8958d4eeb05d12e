"""The Store actor: which documents it leaves on disk, and when it retries a write."""

import pytest

from actors.runtime.address import ActorKind
from actors.runtime.virtual import VirtualRuntime
from actors.store.actor import RETRY_INTERVAL, StoreActor
from scenarios.simulated.fakes import MemoryDisk
from smeg import messages as m
from smeg.documents.signing import document_hash
from smeg.errors import LocalError
from smeg.model.storage.manifest import Manifest
from smeg.problems.daemon import DATABASE_DAMAGED
from tests.actors.failing import actor_of, fail, two_meshes
from tests.edges.stores import ID, OTHER, mesh, seed


def started() -> tuple[StoreActor, MemoryDisk]:
    disk = MemoryDisk(seed(1), seed(2))
    disk.save_mesh(mesh())
    actor = StoreActor(VirtualRuntime(1).host("host"), lambda: disk)
    actor.begin(0.0)
    return actor, disk


def test_a_document_that_is_replaced_before_it_is_written_stays_off_the_disk() -> None:
    actor, disk = started()
    actor.handle(m.DocumentsLearned(ID, (b"first", b"needed again")), 0.0)
    actor.handle(m.DocumentsLearned(ID, (b"second",), (document_hash(b"first"), document_hash(b"needed again"))), 0.0)
    actor.handle(m.DocumentsLearned(ID, (b"needed again",)), 0.0)
    actor.settle(0.0)
    assert disk.load_mesh(ID).documents == (b"second", b"needed again")


def test_a_failed_write_is_reported_and_retried() -> None:
    actor, disk = started()
    disk.is_full = True
    actor.handle(m.DocumentsLearned(ID, (b"first",)), 0.0)
    assert [type(message) for message in actor.settle(0.0)] == [m.DiskFailed]
    disk.is_full = False
    actor.handle(m.DocumentsLearned(ID, (b"second",)), 1.0)
    actor.settle(1.0)
    assert disk.load_mesh(ID).documents == ()
    assert actor.next_deadline() == RETRY_INTERVAL
    actor.settle(RETRY_INTERVAL)
    assert disk.load_mesh(ID).documents == (b"first", b"second")
    assert actor.next_deadline() is None


def test_the_actor_sleeps_when_the_mesh_of_a_failed_write_is_gone() -> None:
    actor, disk = started()
    disk.is_full = True
    actor.handle(m.DocumentsLearned(ID, (b"document",)), 0.0)
    actor.settle(0.0)
    actor.handle(m.ForgetMesh(ID), 1.0)
    assert list(actor.settle(RETRY_INTERVAL)) == []
    assert actor.next_deadline() is None


@pytest.mark.slow
def test_a_database_that_breaks_while_the_daemon_runs_is_filled_again() -> None:
    world = two_meshes(2)
    world.run(5.0)
    host = world.hosts[0]
    before = {mesh: set(rows) for mesh, rows in host.disk._documents.items()}
    for rows in host.disk._documents.values():
        rows.clear()
    found = [(DATABASE_DAMAGED.problem("damaged"),)]
    vars(host.disk)["take_problems"] = lambda: found.pop() if found else ()
    host.ask("invite", mesh="one")
    world.run(1.0)
    assert all(rows <= host.disk._documents[mesh].keys() for mesh, rows in before.items())


@pytest.mark.slow
def test_a_new_store_gets_the_documents_that_arrived_while_there_was_none() -> None:
    world = two_meshes(2)
    host, other = world.hosts
    mesh_id = host.dashboard.find("one").id

    def is_saved() -> bool:
        return any(b'"alias":"late"' in raw for raw in host.disk.load_mesh(mesh_id).documents)

    fail(actor_of(host, ActorKind.STORE))
    other.ask("put-alias", mesh="one", alias="late")
    assert world.run(10.0, is_saved)


def test_own_documents_are_on_disk_when_the_actor_says_so() -> None:
    actor, disk = started()
    assert list(actor.handle(m.SaveOwn(ID, (b"own",), 7), 0.0)) == [m.Saved(ID, 7)]
    assert disk.load_mesh(ID).documents == (b"own",)


def test_documents_that_still_wait_are_written_when_the_actor_ends() -> None:
    actor, disk = started()
    actor.handle(m.DocumentsLearned(ID, (b"last",)), 0.0)
    actor.close()
    assert disk.load_mesh(ID).documents == (b"last",)


def test_a_mesh_that_cannot_be_written_does_not_hold_up_another() -> None:
    actor, disk = started()
    disk.save_mesh(mesh(OTHER))

    def save_manifest(mesh_id: str, manifest: Manifest) -> None:
        if mesh_id == ID:
            raise LocalError("disk-failed", "the folder of this mesh is read-only")

    vars(disk)["save_manifest"] = save_manifest
    actor.handle(m.SaveManifest(ID, Manifest()), 0.0)
    actor.handle(m.DocumentsLearned(OTHER, (b"document",)), 0.0)
    failure, reply = actor.handle(m.SaveManifest(OTHER, Manifest(), m.Reply(7)), 0.0)
    assert isinstance(failure, m.DiskFailed)
    assert (failure.mesh, reply) == (ID, m.Reply(7))
    assert disk.load_mesh(OTHER).documents == (b"document",)
    actor.settle(0.0)
    assert actor.next_deadline() == RETRY_INTERVAL
