"""Heartbeats as datagrams between two sockets on this host. The test itself delivers everything that would go over a
connection."""

import socket
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from select import select
from typing import Any

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from actors.gossip.edges.heartbeat_format import (
    KEY_ID_BYTES,
    MAC_KEY_BYTES,
    MAX_HEARTBEATS_PER_DATAGRAM,
    mesh_hash,
    seal,
    unseal,
)
from actors.gossip.edges.heartbeat_loss import PINGS_UNTIL_FALLBACK
from actors.gossip.edges.udp_heartbeats import (
    FULL_REPEATS,
    MAX_ATTEMPTS,
    OFFER_FIRST_WAIT,
    OFFER_MAX_WAIT,
    RETURN_PATH_KEEPALIVE_EVERY,
    HeartbeatChannel,
)
from smeg.documents.endpoints import Endpoint
from smeg.errors import RemoteError
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.wire.heartbeat import BEAT_BYTES, HEARTBEAT_INTERVAL, HeartbeatMessage
from smeg.wire.payloads import PayloadKind, unpack
from tests.edges.transports import HOST, free_port
from tests.helpers.nodes import make_world

SENDER, RECEIVER = b"s" * 32, b"h" * 32
BEAT = PayloadKind.BEAT.value + bytes(BEAT_BYTES - 1)
OTHER = HeartbeatMessage(7, b"x" * 8, 7, 0.0).pack(PayloadKind.BEAT.value)
STALLED = HeartbeatMessage(0, bytes(8), 0, 6.0).pack(PayloadKind.BEAT.value)
PATIENCE = 60.0
FULL = len(seal(bytes(KEY_ID_BYTES), bytes(MAC_KEY_BYTES), 0, [(mesh_hash("home"), BEAT)]))
BRIEF = len(seal(bytes(KEY_ID_BYTES), bytes(MAC_KEY_BYTES), 0, [(mesh_hash("home"), BEAT)], brief=True))


class Pair:
    """A sender of heartbeats and their receiver, which can be reached at `endpoints`."""

    def __init__(self, stack: ExitStack) -> None:
        self.sender, self.receiver = HeartbeatChannel(), HeartbeatChannel()
        stack.callback(self.sender.close)
        stack.callback(self.receiver.close)
        self.port = free_port()
        self.endpoints = [Endpoint(HOST, self.port)]
        self.now = 100.0
        self.understands_brief_ones = True

    def beat(self, mesh: str = "home", beat: bytes = BEAT) -> bool:
        """Send a heartbeat. Returns whether it went by datagram only. Otherwise the receiver gets it over the
        connection."""
        self.now += HEARTBEAT_INTERVAL
        if self.sender.send(RECEIVER, mesh, beat, lambda: self.endpoints, self.now):
            return True
        for offer in self.receiver.offer(SENDER, (HOST, self.port), self.now):
            kind, items = unpack(offer)
            if self.understands_brief_ones or kind is not PayloadKind.UDP_HEARTBEAT_SHORT:
                self.sender.negotiate(RECEIVER, kind, items)
        return False

    def heard(self) -> list[tuple[bytes, bytes]]:
        """Wait for datagrams, and return the heartbeats in them. Answers of the receiver are passed to the sender."""
        assert select([self.receiver.descriptor], [], [], PATIENCE)[0], "a datagram arrives"
        found = []
        for each in self.receiver.receive():
            assert each.curve == SENDER
            found += each.beats
            if each.ack is not None:
                self.sender.negotiate(RECEIVER, *unpack(each.ack))
        return found

    def agree(self) -> None:
        assert not self.beat()
        assert not self.beat()
        assert self.heard() == [(mesh_hash("home"), BEAT)]


@pytest.fixture
def pair() -> Iterator[Pair]:
    with ExitStack() as stack:
        yield Pair(stack)


def test_beats_go_by_datagram_once_one_has_arrived(pair: Pair) -> None:
    pair.agree()
    for _ in range(3):
        assert pair.beat()
        assert pair.heard() == [(mesh_hash("home"), BEAT)]


@pytest.mark.slow
def test_beats_have_the_mark_that_keeps_them_out_of_an_exit() -> None:
    agree = f"from contextlib import ExitStack; from {__name__} import Pair; Pair(ExitStack()).agree()"
    only_marked = (f"add priority 1 not fwmark {DIRECT_MARK} prohibit", "add priority 2 lookup local", "del priority 0")
    with make_world() as world:
        host = world.host("laptop")
        for rule in only_marked:
            host.run(["ip", "rule", *rule.split()])
        host.run(["env", f"PYTHONPATH={Path(__file__).parents[2]}", sys.executable, "-c", agree])


def sizes(pair: Pair, beat: bytes, repeats: int) -> list[int]:
    """The sizes of datagrams with this heartbeat that arrive one after another."""
    found = []
    for _ in range(repeats):
        before = pair.sender.counts["bytes-out"]
        assert pair.beat(beat=beat)
        assert pair.heard() == [(mesh_hash("home"), beat)]
        found.append(pair.sender.counts["bytes-out"] - before)
    return found


def test_a_beat_that_stays_the_same_is_left_out(pair: Pair) -> None:
    pair.agree()
    for beat in (BEAT, OTHER):
        assert sizes(pair, beat, FULL_REPEATS + 2) == FULL_REPEATS * [FULL] + 2 * [BRIEF]


def test_a_member_that_pings_gets_full_beats(pair: Pair) -> None:
    """A receiver that has lost the full heartbeats cannot use the brief ones that follow them."""
    pair.agree()
    assert sizes(pair, BEAT, FULL_REPEATS + 1)
    for _ in range(FULL_REPEATS):
        assert pair.beat(beat=OTHER)
        assert select([pair.receiver.descriptor], [], [], PATIENCE)[0]
        assert list(pair.receiver._sockets.read()), "it is lost"
    assert pair.beat(beat=OTHER)
    assert pair.heard() == []
    pair.sender.pinged(RECEIVER, pair.now)
    assert sizes(pair, OTHER, 2) == 2 * [FULL]


def test_a_member_gets_full_beats_until_it_announces_brief_ones(pair: Pair) -> None:
    pair.understands_brief_ones = False
    pair.agree()
    assert sizes(pair, BEAT, 2 * FULL_REPEATS) == 2 * FULL_REPEATS * [FULL]


def test_the_endpoint_that_answers_is_used_whichever_it_is(pair: Pair) -> None:
    pair.endpoints = [Endpoint(HOST, free_port()), *pair.endpoints]
    pair.agree()
    assert pair.beat()
    assert pair.heard()


def test_the_last_batch_of_probes_stays_within_the_limit(pair: Pair) -> None:
    (reachable,) = pair.endpoints
    assert not pair.beat()
    pair.endpoints = [Endpoint(HOST, free_port())]
    for _ in range(MAX_ATTEMPTS - 1):
        assert not pair.sender.send(RECEIVER, "home", BEAT, lambda: pair.endpoints, pair.now)
    pair.endpoints = [reachable, reachable]
    assert not pair.sender.send(RECEIVER, "home", BEAT, lambda: pair.endpoints, pair.now)
    assert pair.heard()
    assert pair.beat(), "the last probe is one that the receiver acknowledges"
    assert pair.heard()


def test_where_no_datagram_arrives_all_beats_go_by_the_connection(pair: Pair) -> None:
    pair.endpoints = [Endpoint(HOST, free_port())]
    sent = 0
    for _ in range(round(2 * OFFER_MAX_WAIT / HEARTBEAT_INTERVAL)):
        before = pair.sender.counts["messages-out"]
        assert not pair.beat()
        sent += pair.sender.counts["messages-out"] - before
    assert 0 < sent <= 10 * MAX_ATTEMPTS, "it is tried less and less often"


def ping(pair: Pair) -> None:
    pair.sender.pinged(RECEIVER, pair.now + 0.1)


@pytest.mark.parametrize(
    ("heartbeats", "beats_per_ping"), [([BEAT], 1), ([BEAT], 2), ([STALLED], 4), ([STALLED, BEAT], 4)]
)
def test_a_member_that_keeps_pinging_gets_beats_by_the_connection(
    pair: Pair, heartbeats: list[bytes], beats_per_ping: int
) -> None:
    """A member that was told of a stall pings less often, also when the stall is over and it cannot know that."""
    pair.agree()
    for turn in range(PINGS_UNTIL_FALLBACK):
        for _ in range(beats_per_ping):
            assert pair.beat(beat=heartbeats[-1 if turn else 0])
        ping(pair)
    assert not pair.beat()


def test_an_occasional_ping_changes_nothing(pair: Pair) -> None:
    pair.agree()
    for _ in range(3 * PINGS_UNTIL_FALLBACK):
        assert all(pair.beat() for _ in range(4))
        ping(pair)


@pytest.mark.parametrize("late", [0.4, 1.0, 5.0])
def test_the_pings_for_heartbeats_that_were_sent_late_change_nothing(pair: Pair, late: float) -> None:
    pair.agree()
    for _ in range(3 * PINGS_UNTIL_FALLBACK):
        pair.now += late
        assert pair.beat()
        for _ in range(PINGS_UNTIL_FALLBACK):
            ping(pair)


def test_a_sender_that_has_started_anew_is_soon_heard_by_datagram_again(pair: Pair) -> None:
    pair.agree()
    pair.sender.forget(RECEIVER)
    pair.now += OFFER_FIRST_WAIT
    pair.agree()
    assert pair.beat()


def test_the_datagrams_of_many_clients_wait_until_they_are_read_in_one_go(pair: Pair) -> None:
    """A socket has room for only 256 datagrams by default. Even without the right to enlarge it freely, it gets twice
    as many."""
    pair.agree()
    for _ in range(400):
        assert pair.sender.send(RECEIVER, "home", BEAT, list, pair.now)
    assert pair.sender.send(RECEIVER, "home", OTHER, list, pair.now)
    assert pair.heard() == [(mesh_hash("home"), OTHER)], "only the newest is verified"


def test_a_change_is_not_lost_if_only_brief_datagrams_have_followed_it(pair: Pair) -> None:
    pair.agree()
    for _ in range(FULL_REPEATS + 2):
        assert pair.beat(beat=OTHER)
    assert pair.heard() == [(mesh_hash("home"), OTHER)]
    assert pair.beat(beat=OTHER)
    assert pair.heard() == [(mesh_hash("home"), OTHER)]


def test_one_datagram_serves_all_meshes(pair: Pair) -> None:
    pair.agree()
    assert pair.beat("home")
    pair.now -= 0.8 * HEARTBEAT_INTERVAL
    assert pair.beat("work", OTHER)
    before = pair.sender.counts["messages-out"]
    for _ in range(10):
        assert pair.beat("home")
        pair.now -= 0.8 * HEARTBEAT_INTERVAL
        assert pair.beat("work", OTHER)
        pair.now -= 0.2 * HEARTBEAT_INTERVAL
    assert pair.sender.counts["messages-out"] - before <= 11
    assert sorted(pair.heard()[-2:]) == sorted([(mesh_hash("home"), BEAT), (mesh_hash("work"), OTHER)])


beats = st.lists(
    st.tuples(st.binary(min_size=4, max_size=4), st.binary(min_size=BEAT_BYTES - 1, max_size=BEAT_BYTES - 1)),
    min_size=1,
    max_size=MAX_HEARTBEATS_PER_DATAGRAM,
).map(lambda items: [(name, PayloadKind.BEAT.value + beat) for name, beat in items])
keys = st.binary(min_size=MAC_KEY_BYTES, max_size=MAC_KEY_BYTES)


@given(beats, keys, st.integers(0, 2**32 - 1))
def test_a_sealed_datagram_is_unsealed_as_it_was(sealed: Any, key: bytes, counter: int) -> None:
    full = seal(bytes(KEY_ID_BYTES), key, counter, sealed)
    assert unseal(full, key)[::2] == (counter, sealed)
    known = unseal(full, key)[1]
    assert unseal(seal(bytes(KEY_ID_BYTES), key, counter, sealed, brief=True), key, known)[::2] == (counter, sealed)


@given(beats, beats, keys)
def test_a_brief_datagram_proves_nothing_to_a_receiver_that_knows_other_beats(
    sealed: Any, known: Any, key: bytes
) -> None:
    assume(sealed != known)
    body = unseal(seal(bytes(KEY_ID_BYTES), key, 1, known), key)[1]
    for each in (body, b""):
        with pytest.raises(RemoteError):
            unseal(seal(bytes(KEY_ID_BYTES), key, 2, sealed, brief=True), key, each)


@given(beats, keys, st.data())
def test_nothing_in_a_datagram_can_be_changed(sealed: Any, key: bytes, data: st.DataObject) -> None:
    datagram = bytearray(seal(bytes(KEY_ID_BYTES), key, 7, sealed))
    datagram[data.draw(st.integers(0, len(datagram) - 1))] ^= data.draw(st.integers(1, 255))
    with pytest.raises(RemoteError):
        unseal(bytes(datagram), key)


@given(st.binary(max_size=2000), keys)
def test_random_bytes_are_refused(datagram: bytes, key: bytes) -> None:
    with pytest.raises(RemoteError):
        unseal(datagram, key)


class Router:
    """Stands between a client and its peer, as a NAT does: each port of the client has a port of its own outside. The
    client sends to `inside`, and the router sends on to `peer`."""

    def __init__(self, stack: ExitStack, peer: Endpoint) -> None:
        self._stack, self._peer = stack, (peer.host, peer.port)
        self._inside = self.new_port()
        self.inside = Endpoint(*self._inside.getsockname())
        self.outside: dict[tuple[str, int], socket.socket] = {}

    def new_port(self) -> socket.socket:
        made = self._stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        made.bind((HOST, 0))
        made.settimeout(PATIENCE)
        return made

    def let_out(self) -> tuple[bytes, socket.socket]:
        datagram, source = self._inside.recvfrom(2000)
        if source not in self.outside:
            self.outside[source] = self.new_port()
        self.outside[source].sendto(datagram, self._peer)
        return datagram, self.outside[source]

    def let_in(self) -> None:
        """Wait for a datagram at the first port outside. It has to come from where the client has sent to."""
        client, port = next(iter(self.outside.items()))
        datagram, source = port.recvfrom(2000)
        assert source == self._peer
        self._inside.sendto(datagram, client)


class Behind:
    """A client behind a router, and its peer. They have agreed on datagrams in both directions."""

    def __init__(self, stack: ExitStack, listens_at: str = HOST, dialled_at: str = HOST) -> None:
        self.client, self.peer, self.port = HeartbeatChannel(), HeartbeatChannel(), free_port()
        stack.callback(self.client.close)
        stack.callback(self.peer.close)
        self.router = Router(stack, Endpoint(dialled_at, self.port))
        for offer in self.peer.offer(SENDER, (listens_at, self.port), 0.0):
            self.client.negotiate(RECEIVER, *unpack(offer))
        self.first, self.way_back = self.up()
        self.offer_to_peer(0.0)
        assert not self.down()
        assert self.down()

    def offer_to_peer(self, now: float) -> None:
        for offer in self.client.offer(RECEIVER, (HOST, free_port()), now):
            self.peer.negotiate(SENDER, *unpack(offer))

    def up(self) -> tuple[bytes, socket.socket]:
        """One heartbeat of the client arrives. Returns its datagram, and its port outside."""
        self.client.send(RECEIVER, "home", BEAT, lambda: [self.router.inside], 0.0)
        passed = self.router.let_out()
        assert deliver(self.peer, self.client, RECEIVER) == 1
        return passed

    def down(self) -> bool:
        """One heartbeat of the peer arrives. Returns whether it went by datagram only."""
        is_enough = self.peer.send(SENDER, "home", BEAT, lambda: self.peer.return_paths(SENDER), 0.0)
        self.router.let_in()
        assert deliver(self.client, self.peer, SENDER) == 1
        return is_enough


def deliver(receiver: HeartbeatChannel, sender: HeartbeatChannel, receiver_key: bytes) -> int:
    """Wait for datagrams, and pass on the answers to them. Returns how many were accepted."""
    assert select([receiver.descriptor], [], [], PATIENCE)[0], "a datagram arrives"
    accepted = receiver.receive()
    for answer in filter(None, (each.ack for each in accepted)):
        sender.negotiate(receiver_key, *unpack(answer))
    return len(accepted)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


@pytest.mark.parametrize("listens_at", ["*", "0.0.0.0", "127.0.0.9"])
def test_a_client_gets_datagrams_from_the_address_of_its_peer_to_which_it_sends(
    stack: ExitStack, listens_at: str
) -> None:
    assert Behind(stack, listens_at, dialled_at="127.0.0.9").down()


def test_a_client_uses_the_way_back_often_enough_to_keep_it_open_and_too_rarely_to_hide_that_it_was_closed(
    stack: ExitStack,
) -> None:
    behind = Behind(stack)
    ports = [behind.up()[1] for _ in range(3 * RETURN_PATH_KEEPALIVE_EVERY)]
    assert ports.count(behind.way_back) == 3
    behind.offer_to_peer(OFFER_FIRST_WAIT)
    assert not behind.down()
    assert behind.down()


def test_a_replayed_or_forged_datagram_is_not_counted_and_redirects_nothing(stack: ExitStack) -> None:
    behind = Behind(stack)
    forged = seal(
        behind.first[:KEY_ID_BYTES], bytes(MAC_KEY_BYTES), 5 * RETURN_PATH_KEEPALIVE_EVERY, [(mesh_hash("home"), BEAT)]
    )
    for datagram in (behind.first, forged):
        behind.router.new_port().sendto(datagram, (HOST, behind.port))
        assert deliver(behind.peer, behind.client, RECEIVER) == 0
    behind.offer_to_peer(OFFER_FIRST_WAIT)
    assert not behind.down()
    assert behind.down()


def test_fresh_datagrams_from_another_port_do_not_move_a_way_back_that_the_client_has_confirmed(
    stack: ExitStack,
) -> None:
    behind = Behind(stack)
    confirmed = dict(behind.router.outside)
    behind.router.outside.clear()
    for _ in range(RETURN_PATH_KEEPALIVE_EVERY):
        behind.up()
    behind.router.outside = confirmed
    assert behind.down()


def test_a_late_acknowledgement_for_an_earlier_offer_does_not_end_the_probing(pair: Pair) -> None:
    assert not pair.beat()
    pair.sender.negotiate(RECEIVER, PayloadKind.UDP_HEARTBEAT_ACK, [(1).to_bytes(4, "big")])
    assert not pair.beat()
    assert pair.sender.counts["bytes-out"] == FULL
