"""libzmq reports a connection's descriptor, which another thread may have reused by then."""

import os

from smeg.edges.control_socket.callers import caller_of_connection


def test_a_pipe_with_the_number_of_a_closed_connection_still_ends():
    read_end, write_end = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    with open(read_end, "rb", buffering=0) as reader:
        assert caller_of_connection(write_end) is None
        os.close(write_end)
        assert reader.read() == b""
