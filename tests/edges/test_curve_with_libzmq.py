"""Each side of the gossip codec talks to libzmq, which earlier releases use."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
import zmq

from actors.gossip.edges.frames import MAX_PAYLOAD_BYTES
from tests.edges.curve_pairs import CLIENT, CLIENT_KEY, SERVER, SERVER_KEY, Wire, new_pair
from tests.edges.transports import HOST, until
from tests.helpers.nodes import GENEROUS


@pytest.fixture(params=["libzmq-server", "libzmq-client"])
def connection(request: pytest.FixtureRequest) -> Iterator[tuple[Wire, zmq.Socket[bytes]]]:
    client, server = new_pair()
    with ExitStack() as stack:
        router = stack.enter_context(stack.enter_context(zmq.Context()).socket(zmq.ROUTER))
        router.linger, router.heartbeat_ivl, router.heartbeat_timeout = 0, 5, round(GENEROUS * 1000)
        if request.param == "libzmq-server":
            router.curve_server, router.curve_secretkey = True, SERVER.reveal()
            wire = Wire(socket.create_connection((HOST, router.bind_to_random_port(f"tcp://{HOST}"))), client)
        else:
            router.curve_serverkey, router.routing_id = SERVER_KEY, b"claimed"
            router.curve_publickey, router.curve_secretkey = CLIENT_KEY, CLIENT.reveal()
            listener = stack.enter_context(socket.create_server((HOST, 0)))
            router.connect(f"tcp://{HOST}:{listener.getsockname()[1]}")
            wire = Wire(listener.accept()[0], server)
        stack.enter_context(wire.tcp)
        assert until(wire.is_ready)
        yield wire, router


def test_messages_of_all_sizes_pass_in_both_directions(connection) -> None:
    wire, router = connection
    messages = [[b"mesh", b"M", bytes(size)] for size in (0, 1, 221, 222, 223, 8192, MAX_PAYLOAD_BYTES)]
    for message in messages:
        wire.send(*message)
        assert router.poll(GENEROUS * 1000)
        routing_id, *parts = router.recv_multipart()
        assert parts == message
        router.send_multipart([routing_id, *parts])
    assert until(lambda: wire.step() or len(wire.messages) == len(messages))
    assert wire.messages == messages


def test_pings_are_answered(connection) -> None:
    """libzmq takes anything as an answer, but it would close the connection for a malformed one."""
    wire, router = connection
    assert until(lambda: wire.step() or wire.session.has_output)
    assert until(lambda: wire.step() or wire.session.frames_read > 3)
    wire.send(b"still there")
    assert router.poll(GENEROUS * 1000)
    assert (router.recv_multipart()[1:], wire.messages) == ([b"still there"], [])
