"""The encoding of gossip payloads, and whole membership cores that exchange them over an unreliable network."""

from collections import Counter
from collections.abc import Iterable
from random import Random

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from actors.membership.core import Membership
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.range_digest import DIGEST_BYTES, FAN_OUT
from smeg.documents.keys import NodeKey, possession_proof, x25519_public
from smeg.errors import RemoteError
from smeg.messages import Channel
from smeg.paths.address_book import AddressBook
from smeg.wire.payloads import MAX_ITEMS, MAX_PAYLOAD, PayloadKind, chunks, expect, pack, unpack
from tests.helpers.builders import QUICK, VERIFIER, WALL, MadeMesh, Node
from tests.membership.universe import universe

ITEMS = st.lists(st.binary(max_size=80), max_size=20)
WORDS = st.sampled_from(PayloadKind)
MESH = MadeMesh("wire")
FOUNDER = MESH.founder()
INVITE = MESH.invite("many", uses=50)


@QUICK
@given(WORDS, ITEMS)
def test_a_packed_message_unpacks_the_same(kind: PayloadKind, items: list[bytes]) -> None:
    assert unpack(pack(kind, items)) == (kind, items)


@QUICK
@given(st.binary(max_size=200) | st.tuples(WORDS, st.binary(max_size=100)).map(lambda pair: pair[0].value + pair[1]))
@example(b"")
@example(b"D" + b"\0\0" * (MAX_ITEMS + 1))
def test_any_bytes_unpack_or_are_an_error_about_others(payload: bytes) -> None:
    try:
        kind, items = unpack(payload)
    except RemoteError as error:
        if error.problem.code != "malformed":
            raise
    else:
        assert pack(kind, items) == payload


@QUICK
@given(st.lists(st.integers(0, 30_000), max_size=30))
def test_chunks_hold_everything_in_order_and_none_is_too_large(sizes: list[int]) -> None:
    items = [bytes([index % 256]) * size for index, size in enumerate(sizes)]
    payloads = list(chunks(PayloadKind.DOCUMENTS, items))
    assert all(len(payload) <= MAX_PAYLOAD for payload in payloads)
    assert [item for payload in payloads for item in unpack(payload)[1]] == items


def test_chunks_have_no_more_items_than_are_read() -> None:
    assert [
        len(unpack(payload)[1]) for payload in chunks(PayloadKind.GET_WITH_CERTIFICATES, [b""] * (MAX_ITEMS + 1))
    ] == [MAX_ITEMS, 1]


@QUICK
@given(ITEMS, st.lists(st.none() | st.integers(0, 80), max_size=5))
def test_items_are_what_was_expected_or_an_error_about_others(items: list[bytes], sizes: list[int | None]) -> None:
    fits = [size in (None, len(item)) for item, size in zip(items, sizes, strict=False)]
    try:
        assert expect(items, *sizes) == items
        assert len(items) == len(sizes)
        assert all(fits)
    except RemoteError:
        assert len(items) != len(sizes) or not all(fits)


def core(node: Node, documents: Iterable[bytes], seed: int = 1) -> Membership:
    """A membership core of `node` that has loaded these documents from its disk."""
    made = Membership(
        node.mesh,
        node.key,
        node.identity,
        node.curve,
        DocumentStore(node.mesh, VERIFIER),
        Random(seed),
        lambda: WALL,
        1.0,
        tuple(documents),
    )
    made.handle(m.MayAdmit(node.mesh, node.credential), 0.0)
    return made


class Line:
    """Membership cores, each behind a switchboard, and a network that loses, duplicates and reorders their messages."""

    def __init__(
        self,
        random: Random,
        loss: float,
        cores: dict[NodeKey, tuple[Node, Membership]],
        absent: frozenset[NodeKey] = frozenset(),
    ) -> None:
        """`absent` are members whose daemons do not run."""
        self.random = random
        self.loss = loss
        self.cores = cores
        self.boards = {key: AddressBook() for key in cores}
        self.by_curve = {x25519_public(node.curve): key for key, (node, _) in cores.items()}
        self.delivered: Counter[PayloadKind] = Counter()
        self.waiting: list[tuple[NodeKey, bytes, m.SendMember | m.SendNonMember]] = []
        self.now = 0.0
        for key, (node, membership) in cores.items():
            self.sent(key, membership.begin(0.0))
            self.sent(key, membership.handle(m.LivenessChanged(node.mesh, None, absent), 0.0))
            self.sent(key, membership.settle(0.0))

    def sent(self, source: NodeKey, out: Iterable[object]) -> None:
        for message in out:
            if isinstance(message, m.MembersChanged):
                self.boards[source].members_changed(message)
            elif isinstance(message, m.Spread):
                said = (message.mesh, message.channel)
                self.sent(source, [m.SendMember(*said, to, message.payload) for to in message.to])
            elif isinstance(message, (m.SendMember, m.SendNonMember)):
                try:
                    target = self.boards[source].target_of(message).curve
                except RemoteError:
                    continue
                copies = 0 if self.random.random() < self.loss else self.random.choice([1, 1, 1, 2])
                self.waiting += [(source, target, message)] * copies

    def deliver(self) -> None:
        while self.waiting:
            source, target, message = self.waiting.pop(self.random.randrange(len(self.waiting)))
            if target not in self.by_curve:
                continue
            key = self.by_curve[target]
            curve = x25519_public(self.cores[source][0].curve)
            self.delivered[unpack(message.payload)[0]] += 1
            assert sum(self.delivered.values()) < 50_000
            try:
                received = self.boards[key].authorise(curve, message.mesh, message.channel.value, message.payload)
            except RemoteError:
                continue
            self.sent(key, self.cores[key][1].handle(received, self.now))
            self.sent(key, self.cores[key][1].settle(self.now))

    def run(self, seconds: float, until_equal: bool = False) -> float:
        """Let virtual time pass, and return how many seconds passed. With `until_equal`, stop as soon as all replicas
        are equal."""
        start = self.now
        while self.now < start + seconds:
            self.deliver()
            if until_equal and self.equal():
                break
            self.now = min(membership.next_deadline() or 1e9 for _, membership in self.cores.values())
            for key, (_, membership) in self.cores.items():
                if (membership.next_deadline() or 1e9) <= self.now:
                    self.sent(key, membership.settle(self.now))
        return self.now - start

    def equal(self) -> bool:
        first, *others = [membership for _, membership in self.cores.values()]
        return all(other.store.replica == first.store.replica for other in others)


PAIR = (universe().mesh.founder("watcher"), universe().mesh.founder("other watcher"))


@QUICK
@given(
    st.lists(st.sampled_from(range(len(universe().statements))), max_size=40),
    st.lists(st.sampled_from(range(len(universe().statements))), max_size=40),
    st.integers(0, 2**32),
    st.sampled_from([0.0, 0.3, 0.6]),
)
def test_two_cores_over_a_bad_line_come_to_the_same(one: list[int], two: list[int], seed: int, loss: float) -> None:
    random = Random(seed)
    cores = {}
    for node, known in zip(PAIR, (one, two), strict=True):
        statements = [universe().statements[index] for index in known]
        documents = [raw for document, credentials in statements for raw in (*credentials, document.raw)]
        # Both cores know both members from the start. Otherwise somebody would have to introduce them.
        basics = [raw for member in PAIR for raw in member.documents()]
        cores[node.key] = (node, core(node, [*basics, *documents], seed))
    line = Line(random, loss, cores, frozenset(node.key for node in universe().nodes))
    assert line.run(300.0, until_equal=True) < 300.0
    first, second = (membership for _, membership in cores.values())
    assert first.store.roster.members == second.store.roster.members
    assert set(first.store.roster.quarantined) == set(second.store.roster.quarantined)


def crowd(count: int) -> list[Node]:
    return [FOUNDER, *(MESH.joined(f"node {index}", INVITE, FOUNDER) for index in range(count - 1))]


@pytest.mark.slow
@pytest.mark.parametrize("loss", [0.0, 0.3])
def test_a_crowd_of_which_each_knows_only_the_founder_comes_together(loss: float) -> None:
    nodes = crowd(12)
    cores = {
        node.key: (node, core(node, [*FOUNDER.documents(), *node.documents()], index))
        for index, node in enumerate(nodes)
    }
    line = Line(Random(3), loss, cores)
    assert line.run(120.0, until_equal=True) < 60.0
    assert all(len(membership.store.roster.members) == 12 for _, membership in cores.values())


def test_one_update_among_equals_spreads_as_a_rumour_and_then_there_is_silence() -> None:
    nodes = crowd(12)
    everything = [raw for node in nodes for raw in node.documents()]
    cores = {node.key: (node, core(node, everything, index)) for index, node in enumerate(nodes)}
    line = Line(Random(3), 0.0, cores)
    update = nodes[5].record(2)
    publish = m.Publish(MESH.id, (update.raw,))
    line.sent(nodes[5].key, cores[nodes[5].key][1].handle(publish, line.now))
    assert line.run(10.0, until_equal=True) < 1.0
    held = {membership.store.replica.records[nodes[5].key].document.raw for _, membership in cores.values()}
    assert held == {update.raw}
    line.run(3.0)
    line.delivered.clear()
    line.run(20.0)
    assert set(line.delivered) <= {PayloadKind.ROOT_DIGEST, PayloadKind.INTRODUCTION, PayloadKind.CLOCK}


def test_an_invalid_message_causes_no_outbound_byte_and_no_change() -> None:
    membership = core(FOUNDER, [raw for node in crowd(3) for raw in node.documents()])
    membership.begin(0.0)
    before = membership.store.replica.digest.of()
    unchanged = m.DigestChanged(MESH.id, before)
    sender = crowd(3)[1]
    altered = bytearray(sender.record(9).raw)
    altered[70] ^= 1
    for payload in (
        b"",
        b"?",
        pack(PayloadKind.DOCUMENTS, [bytes(altered)]),
        pack(PayloadKind.RANGE_DIGESTS, [b"zz", bytes(128)]),
    ):
        for channel, who in ((Channel.MEMBERSHIP, sender.key), (Channel.JOIN, None)):
            received = m.Received(MESH.id, channel, who, x25519_public(sender.curve), payload)
            out = [*membership.handle(received, 0.0), *membership.settle(0.0)]
            assert [message for message in out if channel is Channel.MEMBERSHIP and message != unchanged] == []
    assert membership.store.replica.digest.of() == before


PAYLOADS = st.binary(max_size=100) | st.builds(
    pack,
    WORDS,
    st.lists(
        st.binary(max_size=80)
        | st.sampled_from([FOUNDER.key, b"", b"f", b"ff", bytes(DIGEST_BYTES), bytes(FAN_OUT * DIGEST_BYTES)])
        | st.sampled_from([raw for node in crowd(3) for raw in node.documents(3)]),
        max_size=6,
    ),
)


@QUICK
@given(st.lists(st.tuples(PAYLOADS, st.sampled_from([Channel.MEMBERSHIP, Channel.JOIN]), st.booleans()), max_size=10))
def test_no_message_of_a_member_or_a_stranger_raises_anything(messages: list[tuple[bytes, Channel, bool]]) -> None:
    membership = core(FOUNDER, [raw for node in crowd(2) for raw in node.documents()])
    membership.begin(0.0)
    sender = crowd(2)[1]
    for payload, channel, known in messages:
        who = sender.key if known else None
        membership.handle(m.Received(MESH.id, channel, who, x25519_public(sender.curve), payload), 1.0)
        for message in membership.settle(1.0):
            assert message.mesh == MESH.id


def test_a_stranger_cannot_compare_replicas() -> None:
    membership = core(FOUNDER, FOUNDER.documents())
    membership.begin(0.0)
    for payload in (
        pack(PayloadKind.ROOT_DIGEST, [bytes(8)]),
        pack(PayloadKind.GET_WITH_CERTIFICATES, [FOUNDER.key]),
        pack(PayloadKind.KEY_DIGESTS, [b"", b""]),
    ):
        received = m.Received(MESH.id, Channel.MEMBERSHIP, None, bytes(32), payload)
        assert membership.handle(received, 1.0) == []


def test_a_refused_joiner_is_told_why_and_an_admitted_one_gets_its_whole_chain() -> None:
    membership = core(FOUNDER, FOUNDER.documents())
    membership.begin(0.0)
    keys = MESH._bare("guest", 1)
    raw = MESH.certificate("guest", INVITE).raw
    proof = possession_proof(keys.wireguard, x25519_public(FOUNDER.curve), raw)
    for items, kind in (
        ([MESH.admin.raw, INVITE.document.raw, raw, bytes(32)], PayloadKind.REFUSED),
        ([MESH.admin.raw, INVITE.document.raw, raw, proof], PayloadKind.ADMITTED),
    ):
        received = m.Received(
            MESH.id, Channel.JOIN, None, x25519_public(keys.curve), pack(PayloadKind.JOIN_REQUEST, items)
        )
        (answer,) = membership.handle(received, 1.0)
        assert isinstance(answer, m.SendNonMember)
        assert (answer.channel, answer.to) == (Channel.WELCOME, x25519_public(keys.curve))
        found, said = unpack(answer.payload)
        assert found is kind
        if kind is PayloadKind.REFUSED:
            assert said[0] == b"no-possession"
        else:
            assert {MESH.admin.raw, INVITE.document.raw, raw, *FOUNDER.certificates} < set(said)
