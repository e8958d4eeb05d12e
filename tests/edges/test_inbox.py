"""A message that has arrived at a ROUTER is read whole, although its connection has ended meanwhile."""

from __future__ import annotations

import zmq

from smeg.edges.gossip.zmq_sockets import RouterInbox
from tests.helpers.nodes import wait_for


def test_a_message_outlives_its_connection() -> None:
    with zmq.Context() as context:
        here, there = context.socket(zmq.ROUTER), context.socket(zmq.DEALER)
        for socket in (here, there):
            socket.linger = 0
        here.immediate = 1
        port = there.bind_to_random_port("tcp://127.0.0.1")
        here.connect(f"tcp://127.0.0.1:{port}")
        inbox = RouterInbox(here)
        wait_for("the connection is there", lambda: there.poll(10, zmq.POLLOUT) != 0, 5)
        there.send_multipart([b"one", b"two", b"three"])
        wait_for("the message is there", inbox.has_message, 5)
        there.close()
        # Whatever is done with the socket, libzmq looks for connections that have ended.
        assert here.poll(200) == 0
        message = inbox.take()
        assert message is not None
        assert message[1] == [b"one", b"two", b"three"]
        assert not inbox.has_message()
        here.close()
