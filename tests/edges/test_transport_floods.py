"""The listener limits clients that flood it or break the protocol, and keeps serving the others."""

import os
import select
import socket
import struct
import time
from contextlib import suppress

import pytest

from actors.gossip.edges.curve import MORE, SEALED_COMMAND, CurveClient
from actors.gossip.edges.events import InboundClosed, ProtocolViolated
from actors.gossip.edges.frames import HELLO_FRAMES
from actors.gossip.edges.key_queries import QUERY, open_answer
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.zmtp import GREETING, SIGNATURE
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, new_secret, x25519_public
from smeg.wire.code_queries import GREETING_BYTES
from tests.edges.curve_pairs import Wire
from tests.edges.transports import HOST, MESH, Node, Outside, drained, free_port, until

MEMBER = Secret(bytes(range(32)))
MEMBER_KEY = x25519_public(MEMBER)
LARGE = MESH.encode(), b"M", bytes(60_000)
PING = SEALED_COMMAND, b"\x04PING\0\0"
PATIENT = Limits(min_first_message_wait=600.0, non_member_lifetime=600.0, member_bytes_burst=1e12)


@pytest.fixture
def server(outside: Outside) -> Node:
    node = outside.node(PATIENT)
    node.transport.admit({MEMBER_KEY})
    return node


def push(wire: Wire, data: bytes, server: Node) -> None:
    """Send while the server reads, until all is sent or the server has closed the connection."""
    rest = memoryview(data)

    def send_some() -> bool:
        nonlocal rest
        if select.select([], [wire.tcp], [], 0)[1]:
            rest = rest[wire.tcp.send(rest) :]
        return not rest

    with suppress(ConnectionError):
        assert until(send_some, server)


def test_a_message_without_end_is_cut_at_its_fourth_part_and_blamed_on_its_key(outside: Outside, server: Node) -> None:
    wire = outside.wire(server, MEMBER)
    push(wire, b"".join(wire.session.seal_frame(MORE, b"part") for _ in range(10)), server)
    assert until(wire.has_closed, server)
    assert server.events == [ProtocolViolated(MEMBER_KEY, "a message that is too long")]


def test_a_member_is_slowed_down_by_a_slow_reader_and_loses_nothing(outside: Outside, server: Node) -> None:
    wire = outside.wire(server, MEMBER)
    wire.tcp.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2**16)
    wire.tcp.settimeout(0.2)
    data = memoryview(b"".join(wire.session.seal(LARGE) for _ in range(200)))
    with suppress(TimeoutError):
        while data:
            data = data[wire.tcp.send(data) :]
    assert data, "the rest waits at the sender"
    push(wire, data, server)
    assert until(lambda: len(server.messages) == 200, server)
    assert server.count("connections-cut") == 0


@pytest.mark.parametrize("kind", ["large messages", "empty messages", "pings"])
def test_a_stranger_is_cut_when_it_has_sent_too_much(outside: Outside, server: Node, kind: str) -> None:
    wire = outside.wire(server)
    make, count = {
        "large messages": (lambda: wire.session.seal(LARGE), 16),
        "empty messages": (lambda: wire.session.seal([MESH.encode(), b"M", b""]), 300),
        "pings": (lambda: wire.session.seal_frame(*PING), 900),
    }[kind]
    push(wire, b"".join(make() for _ in range(count)) + wire.session.seal([MESH.encode(), b"J", b"heard"]), server)
    assert until(lambda: server.messages, server)
    assert server.count("connections-cut") == 0
    push(wire, b"".join(make() for _ in range(count // 4)), server)
    assert until(wire.has_closed, server)


def test_a_node_that_is_being_dialled_may_send_a_large_answer_to_a_join(outside: Outside, server: Node) -> None:
    contact = new_secret(os.urandom)
    server.transport.dial(x25519_public(contact), (Endpoint(HOST, free_port()),), time.monotonic())
    wire = outside.wire(server, contact)
    push(wire, b"".join(wire.session.seal(LARGE) for _ in range(40)), server)
    assert until(lambda: len(server.messages) == 40, server)


@pytest.mark.parametrize("curve", [MEMBER, None], ids=["member", "stranger"])
def test_connections_that_are_reset_in_a_burst_leave_nothing_behind(outside: Outside, server: Node, curve) -> None:
    descriptors = len(os.listdir("/proc/self/fd"))
    for _ in range(3):
        wire = outside.wire(server, curve)
        burst = b"".join(wire.session.seal(HELLO_FRAMES) for _ in range(900))
        wire.tcp.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        wire.tcp.send(burst)
        wire.tcp.close()
    assert until(lambda: len(os.listdir("/proc/self/fd")) <= descriptors and not server.count("connections-in"), server)
    assert not server.transport.reaches(MEMBER_KEY)


def test_the_last_messages_of_a_closed_connection_are_delivered(outside: Outside, server: Node) -> None:
    wire = outside.wire(server, MEMBER)
    wire.send(*HELLO_FRAMES)
    assert until(lambda: wire.step() or wire.messages, server)
    wire.send(MESH.encode(), b"M", bytes(20_000))
    wire.tcp.shutdown(socket.SHUT_WR)
    assert drained(wire.tcp), "libzmq has closed it, too"
    assert until(lambda: server.messages, server)
    assert InboundClosed(MEMBER_KEY) in server.events


def test_a_client_that_does_not_read_can_be_cut(outside: Outside, server: Node) -> None:
    descriptors = len(os.listdir("/proc/self/fd"))
    wire = outside.wire(server, MEMBER)
    wire.send(*HELLO_FRAMES)
    assert until(lambda: server.transport.reaches(MEMBER_KEY), server)
    assert not all(server.transport.send(MEMBER_KEY, MESH, b"M", LARGE[2]) for _ in range(2000))
    wire.tcp.sendall(b"\xff")
    assert until(lambda: len(os.listdir("/proc/self/fd")) <= descriptors + 1, server)


def test_small_frames_count_towards_a_batch(outside: Outside, server: Node) -> None:
    wire = outside.wire(server, MEMBER)
    wire.tcp.sendall(b"".join(wire.session.seal_frame(*PING) for _ in range(1400)) + wire.session.seal(HELLO_FRAMES))
    (connection,) = server.transport._listener.connections._open.values()
    counts = [0]
    assert until(lambda: counts.append(connection.session.frames_read) or counts[-1] == 1403, server)
    assert max(map(int.__sub__, counts[1:], counts, strict=False)) < 3 * PATIENT.batch + 8192 // 42


def test_one_key_cannot_take_all_connections(outside: Outside) -> None:
    server = outside.node(Limits(max_inbound_per_key=3))
    server.transport.admit({MEMBER_KEY})
    wires = []
    for number in range(4):
        wires.append(outside.wire(server, MEMBER))
        for wire in wires[0], wires[-1]:
            wire.send(MESH.encode(), b"M", b"x")
        assert until(lambda count=2 * number + 2: len(server.messages) == count, server)
    assert until(wires[1].has_closed, server)
    assert server.count("connections-in") == 3


def test_the_strangers_of_one_source_crowd_out_only_each_other(outside: Outside) -> None:
    server = outside.node(Limits(max_non_members_per_address=2))
    server.transport.admit({MEMBER_KEY})
    wires = []
    for curve, source in (MEMBER, HOST), (None, "127.0.0.2"), (None, HOST), (None, HOST), (None, HOST):
        wires.append(wire := outside.wire(server, curve, source))
        wire.send(*HELLO_FRAMES)
        assert until(lambda wire=wire: wire.step() or wire.messages, server)
    assert until(wires[2].has_closed, server)
    assert server.count("connections-in") == 4


def test_the_handshakes_of_one_source_delay_neither_messages_nor_other_handshakes(outside: Outside) -> None:
    server = outside.node(Limits(handshakes_per_turn=2, min_first_message_wait=600.0))
    server.transport.admit({MEMBER_KEY})
    member, hello = outside.wire(server, MEMBER), CurveClient(MEMBER, server.key).take_output()
    flood = [outside.tcp(server, "127.0.0.2") for _ in range(100)]
    newcomer = Wire(outside.tcp(server), CurveClient(MEMBER, server.key))
    assert until(lambda: len(select.select([*flood, newcomer.tcp], [], [], 0)[0]) == 101, server)
    for tcp in flood:
        tcp.sendall(hello)
    newcomer.step()
    member.send(MESH.encode(), b"M", b"x")
    connections = server.transport._listener.connections._open.values()
    server.transport._server.advance_handshakes, advance = lambda now: (), server.transport._server.advance_handshakes
    assert until(lambda: sum(bool(each.waiting) for each in connections) == 101 and server.messages, server)
    server.transport._server.advance_handshakes = advance
    server.step()
    assert [each.source for each in connections if each.waiting] == ["127.0.0.2"] * 99


def test_no_handshake_times_out_while_this_node_has_unread_input(outside: Outside) -> None:
    server = outside.node(Limits(handshakes_per_turn=0))
    _, waiting = outside.tcp(server), outside.tcp(server)
    waiting.sendall(GREETING)
    connections = server.transport._listener.connections
    assert until(lambda: len(connections) == 2 and connections.handshakes, server)
    server.step(time.monotonic() + 2 * Limits().min_first_message_wait)
    assert len(connections) == 2
    server.step(time.monotonic() + 2 * Limits().non_member_lifetime)
    assert len(connections) == 0


@pytest.mark.parametrize("split", [len(QUERY), 3])
def test_a_key_query_gets_the_signature_and_an_answer_and_is_closed(outside: Outside, server: Node, split: int) -> None:
    server.transport.answer_key_queries(lambda: [MESH])
    asker = outside.tcp(server)
    asker.sendall(QUERY[:split])
    assert until(lambda: select.select([asker], [], [], 0)[0], server)
    asker.sendall(QUERY[split:])
    assert until(lambda: not server.count("connections-in"), server)
    with asker.makefile("rb") as file:
        answer = file.read()
    assert (answer[:GREETING_BYTES], open_answer(answer[GREETING_BYTES:], MESH)) == (SIGNATURE, server.key)
    assert server.count("connections-cut") == 0
