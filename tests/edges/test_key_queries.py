"""The answer to a key query shares its connection with the greeting that libzmq's own thread sends."""

from __future__ import annotations

import socket

from smeg.edges.gossip.connections import Connections
from smeg.edges.gossip.key_queries import GREETING_BYTES, QUERY, open_answer, seal_answer
from smeg.edges.gossip.limits import Limits
from smeg.schedule import Schedule
from tests.helpers.nodes import GENEROUS

CURVE, MESH = bytes(range(32)), "a" * 32


def test_the_answer_follows_the_greeting_even_if_the_thread_of_libzmq_is_late() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as asker:
        asker.settimeout(GENEROUS)
        asker.sendall(QUERY)
        with server.accept()[0] as accepted, asker.makefile("rb") as received:
            assert accepted.recv(len(QUERY), socket.MSG_WAITALL) == QUERY
            connections = Connections(Limits())
            connections.key_answer = lambda: seal_answer(CURVE, [MESH])
            connections.record_opened(accepted.fileno(), 0.0)
            connections.sweep(Schedule(0.0))
            assert accepted.fileno() in connections, "the answer waits for the greeting"

            accepted.sendall(bytes(GREETING_BYTES))
            connections.sweep(Schedule(1.0))
            assert open_answer(received.read()[GREETING_BYTES:], MESH) == CURVE
