"""This node's own annexes: all members end up with exactly what it wants to publish, whatever it forgets in between."""

from collections.abc import Mapping
from ipaddress import IPv6Network
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh import annexes as own_annexes
from actors.mesh.annexes import CONFLICT_DELAY, MAX_LIVE_ANNEXES, MAX_TOMBSTONES, MIN_INTERVAL, AnnexWriter, OwnAnnexes
from actors.mesh.record import OwnRecordWriter
from smeg import messages as m
from smeg.crdt.replica import Replica
from smeg.documents.annexes import MAX_ANNEXES, Annex, read_annex
from smeg.documents.records import OwnRecord, Record
from smeg.documents.signing import read
from smeg.model.membership.members import Members
from smeg.model.routes.advertised_routes import AdvertisedRoute, Advertisement, Hop
from smeg.model.timeouts import RESTART_DELAY
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, MadeMesh, NodeStore, record_of
from tests.helpers.mesh_facts import facts_changed

MESH = MadeMesh("own annexes")
NODE = MESH.founder()
STORE = NodeStore(MESH.id)
STORE.take(NODE.documents())
MEMBER = STORE.members[NODE.key]
CERTIFIED = MEMBER.certified


class Author:
    """A node with its disk, and a replica elsewhere that receives everything it publishes."""

    def __init__(self) -> None:
        self.elsewhere = Replica()
        self.disk: list[Annex] = []
        self.records: list[Record] = []
        self.counters: list[int] = []
        self.start()
        self.write_record()

    def start(self) -> None:
        self.record = OwnRecordWriter(MESH.id, NODE.identity, OwnRecord("own"), CERTIFIED)
        if self.records:
            self.record.resume(self.records[-1])
        self.own = AnnexWriter(MESH.id, NODE.identity, self.record, self.disk)

    def lose_everything(self, random: Random) -> None:
        """Lose the database. Afterwards the node learns from others what they know of it, and has that on disk
        again."""
        self.disk, self.records = [], []
        self.start()
        self.record.jump_counter(random)
        self.own = AnnexWriter(MESH.id, NODE.identity, self.record)
        self.write_record()
        self.record.adopt_replicated_record(
            Members.of({NODE.key: replace(MEMBER, record=self.elsewhere.records[NODE.key])})
        )
        self.write_record()
        self.own.merge(self.elsewhere.sorted_annexes(NODE.key))
        self.disk += self.elsewhere.sorted_annexes(NODE.key)

    def write_record(self) -> None:
        document = self.record.sign_if_changed()
        if document is not None:
            self.records.append(record_of(document))
            self.counters.append(self.records[-1].counter)
            self.elsewhere.add_record(self.records[-1])

    def want(self, bodies: Mapping[str, bytes]) -> list[Annex]:
        kept = {label: body for label, body in self.bodies.items() if bodies.get(label) == body}
        written = [read_annex(read(raw)) for raw in self.own.sign_changes(bodies)]
        for annex in written:
            self.disk.append(annex)
            self.counters.append(annex.counter)
            self.elsewhere.add_annex(annex)
            held = self.elsewhere.annexes[NODE.key]
            assert all(label in held and held[label].body == kept[label] for label in kept), "at every moment"
        return written

    @property
    def bodies(self) -> dict[str, bytes]:
        """The bodies of the annexes that are valid elsewhere, by label."""
        return {annex.label: annex.body for annex in self.elsewhere.sorted_annexes(NODE.key) if annex.body}


BODIES = st.dictionaries(st.sampled_from([f"label {n}" for n in range(12)]), st.sampled_from([b"a", b"b"]), max_size=12)
EVENTS = st.lists(st.one_of(BODIES, st.sampled_from(["restart", "loss", "record"])), max_size=15)


@QUICK
@given(EVENTS, st.randoms(use_true_random=False))
def test_the_wanted_annexes_survive_restarts_lost_disks_and_floors(
    events: list[dict[str, bytes] | str], random: Random
) -> None:
    author = Author()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(own_annexes, "MAX_TOMBSTONES", 3)
        for event in events:
            match event:
                case "restart":
                    author.start()
                case "loss":
                    author.lose_everything(random)
                case "record":
                    author.write_record()
                case dict():
                    author.want(event)
                    assert author.bodies == event
                    assert author.want(event) == [], "nothing is signed twice"
        author.write_record()
    wanted = [event for event in events if isinstance(event, dict)]
    assert author.bodies == (wanted[-1] if wanted else {})
    if "loss" not in events:
        assert len(set(author.counters)) == len(author.counters), "no counter is given twice"


def test_only_what_differs_is_written() -> None:
    author = Author()
    author.want({"a": b"1", "b": b"2", "c": b"3"})
    written = author.want({"a": b"1", "b": b"changed", "d": b"4"})
    assert [(annex.label, annex.body) for annex in written] == [("c", b""), ("b", b"changed"), ("d", b"4")]


def test_many_withdrawals_raise_the_floor_and_leave_only_the_annexes_with_a_body() -> None:
    author = Author()
    for number in range(MAX_TOMBSTONES):
        author.want({"stays": b"1", f"label {number}": b"1"})
    author.want({"stays": b"1"})
    assert not author.record.has_changes()
    assert len(author.elsewhere.sorted_annexes(NODE.key)) == 1 + MAX_TOMBSTONES
    author.want({"stays": b"1", "last": b"1"})
    author.want({"stays": b"1"})
    assert author.record.has_changes()
    author.write_record()
    assert author.records[-1].floor > 0
    assert [annex.label for annex in author.elsewhere.sorted_annexes(NODE.key)] == ["stays"]
    author.start()
    assert author.want({"stays": b"1"}) == []


@pytest.mark.slow
def test_all_annexes_may_change_at_once() -> None:
    author = Author()
    for generation in range(2):
        wanted = {f"{generation}/{number}": b"body" for number in range(MAX_LIVE_ANNEXES)}
        author.want(wanted)
        assert author.bodies == wanted
        assert len(author.elsewhere.sorted_annexes(NODE.key)) <= MAX_ANNEXES
    author.write_record()
    assert len(author.elsewhere.sorted_annexes(NODE.key)) == MAX_LIVE_ANNEXES


def test_annexes_below_a_floor_that_the_disk_has_lost_are_signed_again() -> None:
    author = Author()
    author.want({"stays": b"1"})
    author.record.raise_counter(50)
    assert author.own.merge((), floor=50)
    assert [annex.counter for annex in author.want({"stays": b"1"})] == [51]


def test_an_oversized_annex_is_reported_and_withdrawn_and_the_rest_is_published() -> None:
    author = Author()
    author.want({"grows": b"small", "other": b"1"})
    for _ in range(2):
        author.want({"grows": bytes(8000), "other": b"2"})
    assert author.bodies == {"other": b"2"}
    assert [problem.code for problem in author.own.problems] == ["annex-too-large"]


# Times of publication.

PREFIX = IPv6Network("2001:db8:1::/48")
ADVERTISED = m.AdvertisementsChanged(
    MESH.id, {PREFIX: Advertisement(PREFIX, (AdvertisedRoute((Hop("", NODE.key, 0, 3),)),))}, {}
)
NOTHING = m.AdvertisementsChanged(MESH.id, {}, {})


def replica_with(*annexes: Annex) -> m.FactsChanged:
    return facts_changed(MESH.id, Members(), {NODE.key: {annex.label: annex for annex in annexes}})


def advertisements(*annexes: Annex, now: float = 0.0) -> tuple[OwnAnnexes, OwnRecordWriter]:
    made = OwnAnnexes(MESH.id, NODE.key, NODE.identity)
    record = OwnRecordWriter(MESH.id, NODE.identity, OwnRecord("own"), CERTIFIED)
    made.begin(record, annexes, now)
    return made, record


def labels(documents: tuple[bytes, ...]) -> dict[str, bool]:
    """Whether each label has a body from now on, or is withdrawn."""
    return {annex.label: bool(annex.body) for annex in (read_annex(read(raw)) for raw in documents)}


def problem_codes(made: OwnAnnexes) -> list[str]:
    return [problem.code for problem in made.problems()]


OLD = read_annex(NODE.annex("offer:2001:db8:9::/48", 7))


def test_nothing_is_published_before_it_is_known_what_to_offer() -> None:
    made, _ = advertisements(OLD)
    made.merge_replica(replica_with(OLD, read_annex(NODE.annex("unheard of", 9))), 1.0)
    assert made.next_signing_at() is None


def test_offers_are_published_and_stale_annexes_withdrawn_after_a_moment() -> None:
    made, record = advertisements(OLD)
    made.set_advertisements(ADVERTISED)
    assert made.next_signing_at() == RESTART_DELAY
    assert labels(made.sign_changes(RESTART_DELAY)) == {OLD.label: False, f"offer:{PREFIX}": True}
    assert record.counter == OLD.counter + 2
    assert made.next_signing_at() is None


def test_the_first_publication_is_immediate_and_later_ones_are_spaced() -> None:
    made, _ = advertisements(now=5.0)
    made.set_advertisements(ADVERTISED)
    assert made.next_signing_at() == 5.0
    assert labels(made.sign_changes(5.0)) == {f"offer:{PREFIX}": True}
    made.set_advertisements(NOTHING)
    assert made.next_signing_at() == pytest.approx(5.0 + MIN_INTERVAL)
    assert labels(made.sign_changes(5.0 + MIN_INTERVAL)) == {f"offer:{PREFIX}": False}


def test_an_unchanged_offer_is_not_published_again() -> None:
    made, _ = advertisements()
    made.set_advertisements(ADVERTISED)
    documents = made.sign_changes(0.0)
    made.merge_replica(replica_with(*(read_annex(read(raw)) for raw in documents)), 0.1)
    assert made.next_signing_at() is None
    made.set_advertisements(ADVERTISED)
    assert made.sign_changes(1.0) == ()


@pytest.mark.parametrize("early", [True, False])
def test_a_node_that_lost_its_database_withdraws_the_annexes_that_others_still_have(early: bool) -> None:
    made = OwnAnnexes(MESH.id, NODE.key, NODE.identity)
    record = OwnRecordWriter(MESH.id, NODE.identity, OwnRecord("own"), CERTIFIED)
    if early:
        made.merge_replica(replica_with(OLD), 0.0)
    made.begin(record, (), 0.0)
    made.set_advertisements(ADVERTISED)
    if not early:
        made.sign_changes(0.0)
    made.merge_replica(replica_with(OLD), 1.0)
    assert made.next_signing_at() == (RESTART_DELAY if early else 1.0 + CONFLICT_DELAY)
    withdrawn = labels(made.sign_changes(10.0))
    assert withdrawn[OLD.label] is False
    assert record.counter > OLD.counter


def test_an_annex_that_cannot_be_published_is_reported() -> None:
    made, _ = advertisements()
    made.set_advertisements(
        m.AdvertisementsChanged(MESH.id, ADVERTISED.advertisements, {(MESH.id, NODE.key): (bytes(8000),)})
    )
    assert labels(made.sign_changes(0.0)) == {f"offer:{PREFIX}": True}
    assert problem_codes(made) == ["annex-too-large"]
    made.set_advertisements(ADVERTISED)
    made.sign_changes(1.0)
    assert problem_codes(made) == []


@pytest.mark.slow
def test_more_than_there_is_room_for_is_reported_and_the_rest_is_published() -> None:
    made, _ = advertisements()
    behind = list(IPv6Network("2001:db8::/32").subnets(new_prefix=43))[: MAX_LIVE_ANNEXES + 5]
    paths = (AdvertisedRoute((Hop("", NODE.key, 0, 3),)),)
    for turn in (0, 1):
        made.set_advertisements(
            m.AdvertisementsChanged(MESH.id, {prefix: Advertisement(prefix, paths) for prefix in behind[turn:]}, {}),
        )
        published = labels(made.sign_changes(float(turn)))
        assert problem_codes(made) == ["too-many-offers"]
        assert turn or 0 < len(published) <= MAX_LIVE_ANNEXES
    made.set_advertisements(ADVERTISED)
    made.sign_changes(2.0)
    assert problem_codes(made) == []
