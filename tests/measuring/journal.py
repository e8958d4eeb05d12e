"""Measures what the journal costs a member after 30 days in which the admin has extended every member daily.

Signed documents pass through a real `DocumentStore` into two state folders, of which one gets no journal. Each day is
one write, except for the last extensions, which are written one by one and timed. Then a real daemon starts on each
folder, with all other members offline.
"""

import os
import shutil
import sqlite3
import time
from collections.abc import Generator, Iterator
from contextlib import closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from actors.membership.journaling import journaled
from scenarios.real.hosts import World
from scenarios.simulated.mesh_documents import WIREGUARD_PORT, MeshDocuments
from smeg.client.polling import poll_for
from smeg.commands.recovery import RECOVER
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.store_changes import StoreChanges
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, Secret, new_secret, node_key, x25519_public
from smeg.documents.presence_reports import DAY
from smeg.documents.restrictions import Restriction, write_restriction
from smeg.documents.signed_settings import seal_setting
from smeg.documents.signing import parse
from smeg.documents.verifier import Verifier
from smeg.documents.version_vectors import CausalContext
from smeg.edges.control import call
from smeg.edges.disk.document_table import DATABASE
from smeg.edges.disk.journal_table import MAX_BYTES
from smeg.edges.disk.store import Store
from smeg.model.settings.restrictions import Holder
from smeg.model.storage.journal import Contact, ContactMark, JournalEntry
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from tests.helpers.nodes import GENEROUS, Node, control_socket
from tests.measuring.processes import processor_seconds, resident_mib

MESH = "home"
ADMIN = "admin"
ADDRESS = "192.0.2.1"
"""In all records. It has no route on the daemon's host."""
LEASE = 90 * DAY
"""Long enough that no undo lets a member expire."""
TIMED_WRITES = 50
STARTS = 3


class Admin:
    """Signs a mesh and its extensions."""

    def __init__(self, wall: int, members: int) -> None:
        identity = new_secret(os.urandom)
        self.signer = MeshDocuments(MESH, identity, new_secret(os.urandom), members + 1, wall, os.urandom)
        record = self.signer.record(ADMIN, ADDRESS, self.signer.credential, identity, Role.PEER)
        self.documents = [*self.signer.shared, record]
        self._extended = [self._admit_client(f"m{number}", node_key(identity)) for number in range(members)]
        self.documents += self.signer.confirm(self._extended)

    def _admit_client(self, name: str, relay: NodeKey) -> NodeKey:
        identity, curve, wireguard = (new_secret(os.urandom) for _ in range(3))
        key = node_key(identity)
        certificate, credential = self.signer.admit(key, x25519_public(wireguard), x25519_public(curve), Role.CLIENT)
        record = self.signer.record(name, ADDRESS, credential.hash, identity, Role.CLIENT, (relay,))
        self.documents += [certificate.raw, credential.raw, record]
        return key

    def admit_peer(self, identity: Secret, curve: Secret) -> StoredMesh:
        """The mesh as this peer stores it."""
        signer = self.signer
        wireguard = new_secret(os.urandom)
        public_keys = node_key(identity), x25519_public(wireguard), x25519_public(curve)
        certificate, credential = signer.admit(*public_keys, Role.PEER)
        record = signer.record("web", ADDRESS, credential.hash, identity, Role.PEER)
        self.documents += [certificate.raw, credential.raw, record]
        admission = (*signer.shared, certificate.raw, credential.raw)
        return StoredMesh(signer.mesh.id, MESH, signer.mesh.root, f"smeg-{MESH}", WIREGUARD_PORT, wireguard, admission)

    def extend_all(self, version: int, wall: int) -> Iterator[bytes]:
        mesh = self.signer.mesh
        assert mesh.admin_seed is not None
        certificate = parse(mesh.admission[0])[0]
        value = write_restriction(Restriction(ends=wall + LEASE, since=wall))
        context = CausalContext({certificate.hash: version - 1} if version > 1 else {})
        for key in self._extended:
            name = Holder(self.signer.invite.hash, key).setting
            (document,) = seal_setting(mesh.id, name, version, value, certificate, mesh.admin_seed, wall, context)
            yield document.raw


class StateFolder:
    """Writes as the Store actor does."""

    def __init__(self, path: Path, mesh: str, has_journal: bool) -> None:
        self.path = path
        self._mesh = mesh
        self._has_journal = has_journal
        self.store = Store(path, os.urandom)
        self.store.load()

    def write(self, changes: StoreChanges, wall: int, *contacts: Contact) -> float:
        """Returns the seconds that it took."""
        began = time.perf_counter()
        marks = tuple(ContactMark(wall, contact) for contact in contacts)
        entry = JournalEntry(wall, tuple(journaled(changes)), marks) if self._has_journal else None
        self.store.replace_documents(self._mesh, tuple(changes.obsolete), changes.documents, entry)
        return time.perf_counter() - began

    def restart(self, everything: StoreChanges, wall: int) -> float:
        """Returns the seconds that the disk takes of a daemon's start. `everything` has all stored documents."""
        self.store.close()
        began = time.perf_counter()
        self.store = Store(self.path, os.urandom)
        self.store.load()
        if self._has_journal:
            entry = JournalEntry(wall, tuple(journaled(everything)), (ContactMark(wall, Contact.STARTED),))
            self.store.replace_documents(self._mesh, (), (), entry)
        return time.perf_counter() - began


def measure(members: int, days: int = 30) -> Iterator[tuple[str, str]]:
    # The folders of the hosts, and often /tmp, are in memory, where a write would cost nothing.
    with TemporaryDirectory(dir="/var/tmp") as on_disk, World() as world:
        with_journal, without = states = [Path(on_disk, name) for name in ("journal", "plain")]
        theft = yield from measure_disk(with_journal, without, members, days)

        nodes = [Node(world.host(state.name), "dry-run", name="web") for state in states]
        for node, state in zip(nodes, states, strict=True):
            shutil.copytree(state, node.host.folder / "state")
        memory = [_start(node, members) for node in nodes]
        yield "memory of a daemon after its start", _both(memory, "{:.1f} MiB")
        nodes[1].stop()
        yield from _measure_preview(nodes[0], theft)


def measure_disk(with_journal: Path, without: Path, members: int, days: int) -> Generator[tuple[str, str], None, int]:
    """Write both state folders. Returns a time before the last extensions that the journal can undo."""
    now = int(time.time())
    began = now - days * DAY
    admin = Admin(began, members)
    with closing(Store(with_journal, os.urandom)) as store:
        own = store.load()
        mesh = admin.admit_peer(own.identity, own.curve)
        store.save_mesh(replace(mesh, documents=tuple(admin.documents)))
    shutil.copytree(with_journal, without)
    folders = [StateFolder(with_journal, mesh.id, has_journal=True), StateFolder(without, mesh.id, has_journal=False)]
    replica = DocumentStore(mesh.id, Verifier())
    folders[0].write(replica.accept_documents(admin.documents, began), began, Contact.STARTED, Contact.CONNECTED)

    for day in range(1, days + 1):
        wall = began + day * DAY
        extensions = list(admin.extend_all(day, wall))
        timed = extensions[-TIMED_WRITES:] if day == days else []
        changes = replica.accept_documents(extensions[: len(extensions) - len(timed)], wall)
        for folder in folders:
            folder.write(changes, wall, Contact.CONNECTED)
    # The folders take turns, so other load hits them alike.
    each_change = (replica.accept_documents([raw], now) for raw in timed)
    writes = [[folder.write(changes, now) for folder in folders] for changes in each_change]
    assert not replica.refused
    yield "one write, median", _medians(writes)

    everything = DocumentStore(mesh.id, replica.verifier).accept_documents(replica.documents(), now)
    starts = [[folder.restart(everything, now) for folder in folders] for _ in range(STARTS)]
    yield "the disk's part of a start, median", _medians(starts)

    full_since = folders[0].store.read_journal(mesh.id, now).full_since
    for folder in folders:
        folder.store.close()
    yield "the database", _both([(folder.path / DATABASE).stat().st_size / 2**20 for folder in folders], "{:.1f} MiB")
    with closing(sqlite3.connect(with_journal / DATABASE)) as database:
        count, size = database.execute("SELECT count(bytes), total(size) FROM journal").fetchone()
    yield "replaced versions in the journal", f"{count:,}, with {size / 2**20:.1f} of {MAX_BYTES / 2**20:g} MiB"
    yield "the journal is full", "never" if full_since is None else f"from day {(full_since - began) // DAY} on"
    return (full_since or now) - DAY // 2


def _start(node: Node, members: int) -> float:
    """Returns the daemon's memory in MiB."""
    node.start()
    assert node.daemon is not None
    for _ in poll_for(GENEROUS, 1):
        if [mesh["members"] for mesh in node.call("list-meshes")["meshes"]] == [members + 2]:
            return resident_mib(node.daemon.pid)
    raise TimeoutError(f"the daemon has not loaded its members within {GENEROUS:g} s")


def _measure_preview(node: Node, theft: int) -> Iterator[tuple[str, str]]:
    assert node.daemon is not None
    before = processor_seconds(node.daemon.pid)
    arguments = {"mesh": MESH, "node": ADMIN, "time": theft}
    call(control_socket(node.host), RECOVER.name, arguments, RECOVER.timeout_seconds)
    yield "CPU time of the daemon for the preview of `recover`", f"{processor_seconds(node.daemon.pid) - before:.1f} s"
    yield "memory of the daemon after that", f"{resident_mib(node.daemon.pid):.1f} MiB"


def _medians(rounds: list[list[float]]) -> str:
    return _both([1000 * median(seconds) for seconds in zip(*rounds, strict=True)], "{:.2f} ms")


def _both(figures: list[float], form: str) -> str:
    with_journal, without = map(form.format, figures)
    return f"{with_journal} with the journal, {without} without"
