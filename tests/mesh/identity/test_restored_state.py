"""A node whose state folder was restored from a backup: other members know newer documents of it than its own disk."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.core import Mesh
from actors.mesh.mesh_creation import create_mesh
from smeg import messages as m
from smeg.documents.annexes import read_annex, seal_annex
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import node_key
from smeg.documents.profile import NodeProfile
from smeg.documents.records import OwnRecord, Record, seal_record
from smeg.documents.tokens import Contact
from smeg.model.devices.device_list import Device, body
from smeg.model.membership.record_settings import MeshSettings, RoleSetting
from smeg.model.membership.startup import Keys, Origin
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, VERIFIER, WALL, NodeStore, secret
from tests.helpers.mesh_facts import facts_changed

MESH = "home"
IDENTITY, CURVE, WIREGUARD = secret("restored"), secret("restored curve"), secret("restored wireguard")
NODE = node_key(IDENTITY)
HERE = (Endpoint("192.0.2.1", 51800),)
STORED = create_mesh(MESH, IDENTITY, CURVE, WIREGUARD, "smeg-home", 51820, lambda size: bytes(range(size)), WALL)
READY = m.InterfaceReady(STORED.id, "smeg-home", "dry-run", 51820)


def record(counter: int, profile: NodeProfile, gossip: tuple[Endpoint, ...] = HERE) -> bytes:
    """A record as this node writes it, on the day of the backup or later."""
    contents = OwnRecord("own", gossip, (Endpoint("192.0.2.1", 51820),), profile=profile)
    credential = VERIFIER.read(STORED.admission[-1]).document.hash  # type: ignore[union-attr]
    return seal_record(STORED.id, contents, counter, credential, IDENTITY, NODE).raw


def known_to_others(*records: bytes, **bodies: bytes) -> m.FactsChanged:
    """`bodies` are those of this node's annexes, by label."""
    store = NodeStore(STORED.id)
    store.take([*STORED.admission, *records])
    by_label = {
        label: read_annex(seal_annex(STORED.id, NODE, label, 900 + at, body, IDENTITY))
        for at, (label, body) in enumerate(bodies.items())
    }
    return facts_changed(STORED.id, store.members, {NODE: by_label})


class Resumed:
    """The node resumes with this state. Its disk answers every save at once."""

    def __init__(self, stored: StoredMesh) -> None:
        settings = MeshSettings("own", RoleSetting.PEER, HERE)
        keys = Keys(IDENTITY, CURVE)
        self.core = Mesh(stored, Origin.RESUMED, keys, settings, VERIFIER, Random(1), bytes, lambda: WALL)
        self.core.begin(0.0)
        self.published: list[Record] = []
        self.on_disk = stored
        self.ended: list[m.MeshStopped] = []
        self.searched_for_duplicate: set[Endpoint] = set()

    def on_message(self, message: object, now: float) -> None:
        waiting = [*self.core.handle(message, now), *self.core.settle(now)]
        while waiting:
            out = waiting.pop(0)
            match out:
                case m.SaveMesh() | m.SaveOwn():
                    self.on_disk = out.mesh if isinstance(out, m.SaveMesh) else self.on_disk
                    waiting += [*self.core.handle(m.Saved(STORED.id, out.request_id), now), *self.core.settle(now)]
                case m.Publish():
                    self.published += [each for each in map(VERIFIER.read, out.documents) if isinstance(each, Record)]
                case m.MeshStopped():
                    self.ended.append(out)
                case m.DuplicateCheckContacts():
                    self.searched_for_duplicate |= {each for contact in out.contacts for each in contact.endpoints}


@pytest.mark.parametrize("members_first", [True, False])
def test_a_clone_dials_the_endpoint_in_its_stored_record_whichever_actor_is_ready_first(members_first: bool) -> None:
    original = Endpoint("192.0.2.77", 51800)
    on_disk = record(1, NodeProfile(), (original,))
    node = Resumed(replace(STORED, documents=(*STORED.admission, on_disk)))
    for message in (known_to_others(on_disk), READY) if members_first else (READY, known_to_others(on_disk)):
        node.on_message(message, 1.0)
    assert node.searched_for_duplicate == {original}


@QUICK
@given(st.integers(1, 9), st.integers(1, 9), st.booleans())
def test_the_first_record_after_a_start_outranks_all_that_others_know(
    on_disk: int, elsewhere: int, members_come_first: bool
) -> None:
    stored = replace(
        STORED, documents=(*STORED.admission, record(on_disk, NodeProfile("backup"))), profile=NodeProfile("backup")
    )
    node = Resumed(stored)
    members = known_to_others(record(elsewhere, NodeProfile("later")))
    for at, message in enumerate((members, READY) if members_come_first else (READY, members)):
        node.on_message(message, float(at))
        for now in (at + 0.1, at + 0.2, at + 40.0, at + 40.1):
            node.on_message(m.Tick(), now)
    newest = max(node.published, key=lambda each: each.order)
    assert newest.profile.alias == "backup"
    if elsewhere >= on_disk:
        assert newest.counter > elsewhere


def test_after_a_restore_a_node_recovers_what_it_had_published_since_the_backup() -> None:
    before, phone = record(3, NodeProfile("backup")), Device("phone", bytes(range(32)), WALL + 1000)
    stored = replace(
        STORED, documents=(*STORED.admission, before), profile=NodeProfile("backup"), restored=5, stale=True
    )
    stored = replace(stored, contacts=(Contact(bytes(range(32)), HERE),))
    node = Resumed(stored)
    node.on_message(READY, 0.0)
    node.on_message(m.Tick(), 0.5)
    assert all(each.counter <= 3 for each in node.published), "it waits for what the others know"
    node.on_message(known_to_others(record(7, NodeProfile("later")), static=body([phone])), 0.7)
    for now in (2.0, 3.0, 20.0, 30.0):
        node.on_message(m.Tick(), now)
    newest = max(node.published, key=lambda each: each.order)
    assert newest.counter > 7
    assert newest.profile.alias == node.on_disk.profile.alias == "later"
    assert node.on_disk.devices == (phone,)
    assert not node.on_disk.stale


def test_a_machine_ends_its_membership_when_its_backup_was_restored_on_another() -> None:
    node = Resumed(replace(STORED, documents=(*STORED.admission, record(3, NodeProfile()))))
    node.on_message(READY, 0.0)
    node.on_message(m.Tick(), 1.0)
    node.on_message(known_to_others(record(3, NodeProfile()), restored=b"5"), 2.0)
    assert [ended.problem.code for ended in node.ended if ended.problem] == ["replaced"]
