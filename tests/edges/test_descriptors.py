"""Connections that are known only by their descriptors. Such a descriptor may belong to something else by now."""

import socket

import pytest

from actors.gossip.edges.descriptors import local_address, remote_address, round_trip, source_of, tcp_info
from tests.helpers.left_out import need_address


@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_the_kernel_reports_both_ends_of_a_connection_and_its_sent_bytes(host: str) -> None:
    need_address(host)
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.create_server((host, 0), family=family) as server:
        one = socket.create_connection(server.getsockname()[:2])
        other, _ = server.accept()
        with one, other:
            one.sendall(b"12345")
            other.recv(5, socket.MSG_WAITALL)
            measured = tcp_info(one.fileno())
            assert measured is not None
            assert measured.sent == 5
            assert 0 < round_trip(one.fileno()).smoothed < 1
            assert local_address(other.fileno()) == host
            assert source_of(remote_address(other.fileno())) == ("::/64" if ":" in host else host)


def test_a_descriptor_that_was_opened_anew_as_something_else_tells_nothing() -> None:
    one, other = socket.socketpair()
    with one, other, socket.socket(socket.AF_NETLINK, socket.SOCK_RAW) as netlink, open("/dev/null") as file:
        for descriptor in (one.fileno(), file.fileno(), 9999):
            assert (tcp_info(descriptor), local_address(descriptor), remote_address(descriptor)) == (None, "", "")
        assert (tcp_info(netlink.fileno()), local_address(netlink.fileno())) == (None, "")
