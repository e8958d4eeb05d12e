"""The transport between nodes, with real sockets on loopback: how messages arrive, and where a node listens."""

import errno
import os
import random
import socket
import time
from contextlib import ExitStack

import pytest
import zmq

from actors.gossip.edges.events import Connected, InboundClosed
from actors.gossip.edges.frames import MAX_PAYLOAD_BYTES
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.transport import BACKLOG_SECONDS, Batch, Inbound, Transport
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import new_secret
from smeg.errors import LocalError
from smeg.model.tunnels.round_trip import UNKNOWN_RTT
from tests.edges.transports import HOST, MESH, Outside, free_port, until
from tests.helpers.left_out import need_address
from tests.helpers.nodes import GENEROUS


@pytest.mark.parametrize("host", ["127.0.0.1", "::1", "::ffff:127.0.0.1"])
def test_members_talk_both_ways_over_one_connection_of_either_family(outside: Outside, host: str) -> None:
    need_address(host)
    server, client = outside.node(), outside.node()
    for node in (server, client):
        node.transport.admit(frozenset({server.key, client.key}))
    client.dial(server, host)
    assert until(lambda: client.transport.reaches(server.key) and server.transport.reaches(client.key), server, client)

    assert client.transport.send(server.key, MESH, b"M", b"to the server")
    assert server.transport.send(client.key, MESH, b"H", bytes(MAX_PAYLOAD_BYTES))
    assert until(lambda: server.messages and client.messages, server, client)

    assert server.messages == [Inbound(client.key, MESH, b"M", b"to the server")]
    assert client.messages == [Inbound(server.key, MESH, b"H", bytes(MAX_PAYLOAD_BYTES))]
    assert server.count("connections-in") == client.count("connections-out") == 1


@pytest.mark.parametrize("reader_has_dialled", [False, True])
def test_during_a_backlog_a_message_is_dated_by_its_connection(outside: Outside, reader_has_dialled: bool) -> None:
    server, client = outside.pair(Limits(batch=1))
    reader, writer = (client, server) if reader_has_dialled else (server, client)
    for _ in range(20):
        assert writer.transport.send(reader.key, MESH, b"H", bytes(500))
    sent_at = time.monotonic()
    assert until(lambda: time.monotonic() > sent_at + 0.5, writer)
    assert until(lambda: reader.messages, reader)
    later, read = time.monotonic() + 2 * BACKLOG_SECONDS, len(reader.messages)
    assert until(lambda: reader.step(later) or reader.messages[read:])
    first, *_, last = reader.messages
    assert first.arrived_at is None
    assert sent_at - 0.1 < last.arrived_at < later - 2 * BACKLOG_SECONDS - 0.1


def test_during_a_backlog_a_message_of_a_connection_that_has_ended_counts_as_old(outside: Outside) -> None:
    server, client = outside.pair(Limits(batch=1))
    for _ in range(4):
        assert client.transport.send(server.key, MESH, b"H", bytes(8000))
    assert until(lambda: server.transport.pending() and server.messages, server)
    began_by = time.monotonic()
    client.transport.close()
    assert server.transport._listener.monitor.poll(1000 * GENEROUS), "the connection ends"
    server.transport._poller.recheck(server.transport._listener.monitor)  # The poll may have consumed the wake-up.
    read = len(server.messages)
    assert until(lambda: server.step(began_by + 2 * BACKLOG_SECONDS) or server.messages[read:])
    assert server.count("connections-in") == 0
    assert server.messages[-1].arrived_at <= began_by


def test_an_unsendable_message_is_refused_and_counted(outside: Outside) -> None:
    node = outside.node()

    assert not node.transport.send(bytes(32), MESH, b"M", b"x")
    assert not node.transport.send(bytes(32), MESH, b"M", bytes(MAX_PAYLOAD_BYTES + 1))
    assert not node.transport.send(bytes(32), "", b"?", b"")
    assert node.count("dropped-no-connection") == node.count("dropped-unsendable-too-large") == 1
    assert node.count("dropped-unsendable-bad-channel") == 1


def test_a_batch_is_bounded_and_says_that_there_is_more(outside: Outside) -> None:
    server, client = outside.pair(Limits(batch=8))
    payloads = [b"%1000d" % number for number in range(400)]
    for payload in payloads:
        assert client.transport.send(server.key, MESH, b"M", payload)

    batches: list[Batch] = []
    while sum(len(batch.messages) for batch in batches) < len(payloads):
        client.step()
        assert server.transport.pending() or zmq.zmq_poll([(server.transport.descriptor(), zmq.POLLIN)], 60_000)
        batches.append(server.transport.receive(time.monotonic()))
    assert max(len(batch.messages) for batch in batches) <= 8 + 8192 // 1000, "the last chunk is read to its end"
    assert any(batch.more for batch in batches)
    assert [message.payload for batch in batches for message in batch.messages] == payloads


def test_a_message_that_the_descriptor_no_longer_reports_is_still_pending(outside: Outside) -> None:
    server, client = outside.pair(Limits(batch=1))
    until(lambda: server.transport.reaches(client.key), server, client)
    for _ in range(2):
        assert client.transport.send(server.key, MESH, b"M", bytes(9000))
    deadline = time.monotonic() + GENEROUS
    while not server.messages:
        assert time.monotonic() < deadline
        zmq.zmq_poll([(server.transport.descriptor(), zmq.POLLIN)], 10)
        server.messages += server.transport.receive(time.monotonic()).messages

    while len(server.messages) < 2:
        assert time.monotonic() < deadline
        assert server.transport.pending() or zmq.zmq_poll([(server.transport.descriptor(), zmq.POLLIN)], 60_000)
        server.messages += server.transport.receive(time.monotonic()).messages
    assert not server.transport.pending()


def test_malformed_messages_of_a_member_are_dropped_by_reason_and_the_next_is_read(outside: Outside) -> None:
    server = outside.node()
    dealer = outside.member(server)
    for parts in ([b"abc"], [b"a", b"M"], [b"A", b"M", b""], [b"a", b"MM", b""], [b"a", b"!", b""]):
        dealer.send_multipart(parts)
    dealer.send_multipart([b"a", b"M", bytes(MAX_PAYLOAD_BYTES + 1)])
    dealer.send_multipart([b"a", b"M", b"good"])

    assert until(lambda: server.messages, server)
    assert [message.payload for message in server.messages] == [b"good"]
    dropped = {name: n for name, n in server.transport.counters().items() if name.startswith("dropped-")}
    assert dropped == {
        "dropped-wrong-parts": 2,
        "dropped-bad-mesh-id": 1,
        "dropped-bad-channel": 1,
        "dropped-bad-hello": 1,
        "dropped-too-large": 1,
    }


def test_a_spread_message_goes_to_every_connected_receiver(outside: Outside) -> None:
    server, client = outside.pair()
    other = outside.node()
    other.transport.admit(frozenset({client.key}))
    client.transport.admit(frozenset({server.key, other.key}))
    client.dial(other)
    assert until(lambda: len(client.events_of(Connected)) == 2, server, client, other)

    assert client.transport.send_to_many((server.key, bytes(32), other.key), MESH, b"H", b"beat") == 2
    assert until(lambda: server.messages and other.messages, server, client, other)
    assert server.messages == other.messages == [Inbound(client.key, MESH, b"H", b"beat")]
    assert (client.count("messages-out"), client.count("dropped-no-connection")) == (2, 1)


def test_a_port_in_use_is_reported_with_a_hint(outside: Outside) -> None:
    first = outside.node()

    with pytest.raises(LocalError) as raised:
        Transport(new_secret(os.urandom), "*", first.transport.port, Limits(), random.Random(1))
    assert raised.value.problem.code == "port-in-use"
    assert str(first.transport.port) in raised.value.problem.message
    assert "gossipPort" in raised.value.problem.hint


@pytest.mark.parametrize(
    ("address", "code"), [("192.0.2.1", "address-not-here"), ("eth0", "cannot-listen"), ("", "cannot-listen")]
)
def test_an_address_that_cannot_be_listened_on_is_explained(address: str, code: str) -> None:
    with pytest.raises(LocalError) as raised:
        Transport(new_secret(os.urandom), address, 0, Limits(), random.Random(1))
    assert raised.value.problem.code == code


def test_the_ipv6_wildcard_on_a_host_without_ipv6_is_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    def bind_without_ipv6(sock, endpoint, bind=zmq.Socket.bind):
        if endpoint.startswith("tcp://["):
            raise zmq.ZMQError(errno.EAFNOSUPPORT)
        return bind(sock, endpoint)

    monkeypatch.setattr(zmq.Socket, "bind", bind_without_ipv6)
    with pytest.raises(LocalError, match="cannot listen"):
        Transport(new_secret(os.urandom), "::", 0, Limits(), random.Random(1))


def test_one_address_is_listened_on_alone(outside: Outside) -> None:
    need_address("::1")
    server = outside.node(address="::1")

    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((HOST, server.transport.port), 3)
    socket.create_connection(("::1", server.transport.port), 3).close()


def test_closing_leaves_no_thread_and_no_descriptor() -> None:
    def held() -> tuple[int, int]:
        return len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd"))

    before = held()
    with ExitStack() as stack:
        outside = Outside(stack)
        server, client = outside.pair()
        client.transport.dial(bytes(32), (Endpoint(HOST, outside.silent_port()),), time.monotonic())
        server.transport.send(client.key, MESH, b"M", bytes(1000))
        outside.dealer(server)
        until(lambda: False, server, client, seconds=0.1)
        client.transport.close()
        server.transport.close()
        server.transport.close()
    assert held() == before


def test_the_port_that_was_picked_can_be_asked_for(outside: Outside) -> None:
    server, client = outside.pair()
    server.transport.listen("*", server.transport.port)
    assert client.transport.send(server.key, MESH, b"M", b"still connected")
    assert until(lambda: server.messages, server, client)


def test_a_message_of_a_closed_connection_does_not_get_the_round_trip_of_another(outside: Outside) -> None:
    server, client = outside.pair()
    (descriptor,) = server.transport._listener.connections._open
    other = outside.tcp(outside.node())
    assert client.transport.send(server.key, MESH, b"D", b"test me")
    assert until(lambda: server.transport._listener.socket.poll(0))
    client.transport.close()
    assert until(lambda: not os.path.exists(f"/proc/self/fd/{descriptor}"))
    with socket.socket(fileno=os.dup2(other.fileno(), descriptor)):
        assert until(lambda: server.messages, server)
    assert server.messages[0].rtt == UNKNOWN_RTT


def test_the_connections_of_an_address_that_is_no_longer_listened_on_are_reported_as_closed(outside: Outside) -> None:
    need_address("::1")
    server, client = outside.pair()
    server.transport.listen("::1", free_port())
    assert not server.transport.reaches(client.key)
    assert until(lambda: server.events_of(InboundClosed), server)
