"""The facts that the Membership core publishes: when they change, and what they share with their predecessors."""

import gc
from random import Random
from types import FrameType

import pytest

from actors.membership.core import Membership
from actors.membership.snapshots import CLOCK_CHECK_SECONDS
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.documents.signed_settings import seal_setting
from smeg.model.addressing import ipv4
from smeg.model.devices import device_list, evictions
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.mesh_facts import MeshFacts
from tests.helpers.builders import VERIFIER, WALL, MadeMesh
from tests.helpers.eviction_annexes import signed_body

MESH = MadeMesh("facts")
OWN, PEER = MESH.founder("own"), MESH.founder("peer")
PHONE = Device("phone", b"p" * 32, WALL + 1002)


class Node:
    """A Membership core whose peer lists one device. The wall clock can be set apart from the monotonic clock."""

    def __init__(self, device: Device = PHONE) -> None:
        self.now, self.jump = 0.0, 0
        on_disk = (
            *OWN.documents(),
            *PEER.documents(),
            PEER.annex(device_list.LABEL, 2, device_list.body([device])).raw,
        )
        store = DocumentStore(MESH.id, VERIFIER)
        self.core = Membership(MESH.id, OWN.key, OWN.identity, OWN.curve, store, Random(1), self.wall, 1e6, on_disk)
        self.published = 0
        self._take(self.core.begin(0.0))

    def wall(self) -> int:
        return WALL + int(self.now) + self.jump

    def _take(self, messages) -> None:
        for message in messages:
            if isinstance(message, m.FactsChanged):
                self.facts: MeshFacts = message.facts
                self.published += 1

    def run(self, seconds: float) -> None:
        """The core acts only at the times for which it asks."""
        end = self.now + seconds
        while (deadline := self.core.next_deadline()) <= end:
            self.now = deadline
            self._take(self.core.settle(deadline))
        self.now = end

    def learn(self, *documents) -> None:
        self.core.handle(m.Publish(MESH.id, tuple(each.raw for each in documents)), self.now)
        self._take(self.core.settle(self.now))


def test_new_facts_come_in_the_second_in_which_a_device_expires_and_not_before() -> None:
    node = Node()
    node.run(1001)
    assert (len(node.facts.devices), node.published) == (1, 1)
    node.run(1.9)
    assert (len(node.facts.devices), node.published) == (0, 2)


def test_a_sleep_or_a_jump_of_the_clock_is_noticed_in_both_directions() -> None:
    node = Node()
    node.run(10)
    for node.jump, valid in ((5000, 0), (0, 1)):
        node.run(CLOCK_CHECK_SECONDS)
        assert len(node.facts.devices) == valid


def test_the_clock_is_not_watched_while_nothing_can_expire() -> None:
    node = Node(Device("phone", PHONE.wireguard, NEVER))
    node.run(10)
    assert node.core.next_deadline() > 1000


@pytest.mark.parametrize("form", ["setting", "annex"])
def test_an_evicted_device_is_no_device_but_its_listing_is_known(form: str) -> None:
    node, key = Node(), PHONE.wireguard
    if form == "setting":
        node.learn(*seal_setting(MESH.id, evictions.setting_name(key), 1, b"x", MESH.admin, MESH.admin_seed, WALL))
    else:
        body = signed_body(MESH.id, VERIFIER.read(MESH.admin.raw), MESH.admin_seed, [key])
        node.learn(OWN.annex(evictions.LABEL, 2, body))
    assert (node.facts.devices, node.facts.listings, node.facts.evicted_devices) == ({}, {}, {key})
    assert node.facts.listings_with_evicted == {key: [(PEER.key, PHONE)]}
    assert node.facts.at(PHONE.expires).listings_with_evicted == {}


def test_facts_continue_from_their_predecessor_without_keeping_it_alive() -> None:
    node = Node()
    node.learn(PEER.annex(ipv4.LABEL, 3, ipv4.encode_number(7)))
    before = node.facts
    assert before.numbers.kept == {PEER.key: 7}
    node.learn(OWN.annex(ipv4.LABEL, 3, ipv4.encode_number(8)))
    assert node.facts.settings is before.settings
    assert node.facts.numbers.kept.keys_touched_since(before.numbers.kept) == {OWN.key}
    assert not [each for each in gc.get_referrers(before) if not isinstance(each, FrameType)]


def test_a_setting_is_among_the_facts_without_any_code_of_its_own() -> None:
    node = Node()
    assert node.facts.settings.merged_state("greeting").setting is None
    node.learn(*seal_setting(MESH.id, "greeting", 1, b"hello", MESH.admin, MESH.admin_seed, WALL))
    assert node.facts.settings.merged_state("greeting").setting.value == b"hello"
