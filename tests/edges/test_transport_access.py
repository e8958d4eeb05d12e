"""The transport lets in only some nodes, and passes on only some messages of members, strangers and evicted nodes."""

import os
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from actors.gossip.edges.events import Connected, InboundOpened, Reason
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.zmtp import GREETING
from smeg.documents.keys import new_secret, x25519_public
from smeg.util.replacing import replace
from tests.edges.transports import MESH, QUICK, Outside, server_address, until
from tests.helpers.left_out import need_address
from tests.helpers.nodes import GENEROUS, wait_for

NO_STRANGERS = replace(QUICK, max_non_member_connections=-1)


def test_of_an_unknown_key_only_a_join_passes(outside: Outside) -> None:
    server, stranger = outside.node(), outside.node()
    server.transport.admit(frozenset({bytes(32)}))
    stranger.dial(server)
    assert until(lambda: stranger.events_of(Connected), server, stranger)
    for channel in (b"M", b"H", b"W", b"J"):
        assert stranger.transport.send(server.key, MESH, channel, b"x")

    assert until(lambda: server.messages, server, stranger)
    assert [message.channel for message in server.messages] == [b"J"]
    assert server.count("dropped-guest-channel") == 3


def test_a_stranger_that_asks_too_often_is_not_heard(outside: Outside) -> None:
    server = outside.node(Limits(non_member_messages_rate=0.001, non_member_messages_burst=3))
    dealer = outside.dealer(server)
    for _ in range(50):
        dealer.send_multipart([MESH.encode(), b"J", b"please"])

    assert until(lambda: server.count("dropped-guest-rate") == 47, server)
    assert len(server.messages) == 3


def test_a_server_that_is_no_member_may_only_answer_a_join(outside: Outside) -> None:
    server, joiner = outside.node(), outside.node()
    server.transport.admit(frozenset({joiner.key}))
    joiner.dial(server)
    assert until(lambda: server.transport.reaches(joiner.key), server, joiner)
    for channel in (b"H", b"J", b"W", b"M"):
        assert server.transport.send(joiner.key, MESH, channel, b"x")

    assert until(lambda: len(joiner.messages) == 2, server, joiner)
    assert [message.channel for message in joiner.messages] == [b"W", b"M"]
    assert joiner.count("dropped-server-channel") == 2


def test_an_answer_comes_by_whichever_connection_there_is(outside: Outside) -> None:
    server, asker = outside.node(), outside.node()
    server.transport.admit(frozenset({asker.key}))
    asker.transport.admit(frozenset({bytes(32)}))
    server.dial(asker)
    assert until(lambda: server.events_of(Connected), server, asker)
    asker.dial(server)
    assert until(lambda: asker.events_of(Connected), server, asker)
    for channel in (b"H", b"W", b"M"):
        # The message goes over the connection that the sender has made. On that connection, the receiver treats the
        # sender as a stranger.
        assert server.transport.send(asker.key, MESH, channel, b"x")

    assert until(lambda: len(asker.messages) == 2, server, asker)
    assert [message.channel for message in asker.messages] == [b"W", b"M"]
    assert asker.count("dropped-guest-channel") == 1


def test_a_stranger_that_has_to_wait_gets_in_later_and_its_queued_message_arrives(outside: Outside) -> None:
    server, curve = outside.node(NO_STRANGERS), new_secret(os.urandom)
    dealer = outside.dealer(server, curve)
    dealer.send_multipart([MESH.encode(), b"J", b"patient"])
    assert until(lambda: server.count("handshakes-later"), server)

    server.transport.admit(frozenset({x25519_public(curve)}))
    assert until(lambda: server.messages, server)
    assert server.messages[0].payload == b"patient"


@pytest.mark.slow
def test_a_joiner_that_had_to_wait_connects_by_itself_once_it_is_admitted(outside: Outside) -> None:
    server, joiner = outside.node(NO_STRANGERS), outside.node()
    joiner.dial(server)
    assert until(lambda: Reason.HANDSHAKE_TIMEOUT in joiner.reasons(), server, joiner)

    server.transport.admit(frozenset({joiner.key}))
    assert until(lambda: joiner.events_of(Connected), server, joiner)


def test_a_client_without_a_key_and_one_with_the_wrong_server_key_are_refused(outside: Outside) -> None:
    server = outside.node()
    outside.tcp(server).sendall(GREETING.replace(b"CURVE", b"NULL\0"))
    assert until(lambda: server.count("handshake-failed"), server)

    mistaken = outside.node()
    mistaken.transport.dial(x25519_public(new_secret(os.urandom)), (server.at(),), time.monotonic())
    assert until(lambda: Reason.NO_HANDSHAKE in mistaken.reasons(), server, mistaken)
    assert not server.messages
    assert not mistaken.events_of(Connected)


def test_a_former_member_is_a_stranger_on_the_connection_that_it_has(outside: Outside) -> None:
    server, member = outside.pair()
    server.transport.admit(frozenset())
    assert member.transport.send(server.key, MESH, b"M", b"after its eviction")

    assert until(lambda: server.count("dropped-guest-channel"), server, member)
    assert not server.messages


def test_a_key_that_is_no_point_of_the_curve_is_reported_and_harms_nothing(outside: Outside) -> None:
    need_address("::1")
    server, client = outside.pair()
    client.transport.dial(bytes(32), (server.at("::1"),), time.monotonic())

    assert until(lambda: client.reasons(), server, client)
    assert client.transport.send(server.key, MESH, b"M", b"still here")
    assert until(lambda: server.messages, server, client)


def test_clients_that_claim_one_routing_id_each_get_only_their_own_messages(outside: Outside) -> None:
    server = outside.node()
    claimants = [outside.member(server, claim=b"mine") for _ in range(2)]
    for number, claimant in enumerate(claimants):
        claimant.send_multipart([MESH.encode(), b"M", b"%d" % number])
    assert until(lambda: len(server.messages) == 2, server)
    for message in server.messages:
        assert server.transport.send(message.curve, MESH, b"M", message.payload)
    for number, claimant in enumerate(claimants):
        assert claimant.poll(GENEROUS * 1000)
        assert claimant.recv_multipart()[-1] == b"%d" % number


def test_members_are_asked_for_one_by_one_so_they_may_be_a_view(outside: Outside) -> None:
    class View(frozenset[bytes]):
        def __iter__(self) -> Iterator[bytes]:
            raise AssertionError("thousands of members are not gone through")

    server, client = outside.node(), outside.node()
    server.transport.admit(View({client.key}))
    client.transport.admit(View({server.key}))
    client.dial(server)
    assert until(lambda: client.events_of(Connected), server, client)
    server.transport.admit(View())


def test_a_late_message_of_a_member_does_not_count_for_a_stranger_that_has_got_its_descriptor(outside: Outside) -> None:
    def descriptors() -> int:
        return len(os.listdir("/proc/self/fd"))

    server = outside.node(Limits())
    member = outside.member(server)
    member.send_multipart([MESH.encode(), b"M", b"first"])
    assert until(lambda: server.messages, server)
    with ExitStack() as stack:
        strangers = [stack.enter_context(socket.socket()) for _ in range(4)]
        before = descriptors()
        member.send_multipart([MESH.encode(), b"M", b"late"])
        member.close(linger=int(GENEROUS * 1000))
        # The connection has two ends, and the closed socket had a descriptor of its own.
        wait_for("the end of the connection", lambda: descriptors() <= before - 3, 1)
        for stranger in strangers:
            stranger.bind(("127.0.0.2", 0))
            stranger.connect(server_address(server))
        wait_for("libzmq has accepted them", lambda: descriptors() >= before + 1, 1)
        assert until(lambda: len(server.messages) == 2, server)
        assert len(server.events_of(InboundOpened)) == 1
