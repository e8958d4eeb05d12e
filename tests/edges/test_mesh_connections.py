"""A command connects through the Unix socket of a daemon with userspace networking."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.client import connect_in_mesh, read_exactly
from smeg.edges.netstack.proxy_requests import PING_TEST, read_request
from smeg.edges.netstack.streams import tcp_pair
from tests.helpers.nodes import GENEROUS

TO = Endpoint("fd00::1", 22)


@contextmanager
def asked(folder, **options):
    """Yields the future connection, the daemon's end of the Unix socket, and the request that it has read."""
    path = str(folder / "s")
    with ThreadPoolExecutor() as pool, socket.create_server(path, family=socket.AF_UNIX) as listening:
        listening.settimeout(GENEROUS)
        connecting = pool.submit(connect_in_mesh, path, TO, GENEROUS, **options)
        with listening.accept()[0] as daemon:
            yield connecting, daemon, read_request(partial(read_exactly, daemon), pytest.fail)


def test_the_passed_socket_keeps_the_greeting_of_the_server(tmp_path):
    near, far = tcp_pair()
    with near, far, asked(tmp_path) as (connecting, daemon, request):
        assert (request.to, request.wants_tcp) == (TO, True)
        socket.send_fds(daemon, [b"+"], [far.fileno()])
        near.sendall(request.success() + b"SSH")
        with connecting.result() as connection:
            assert read_exactly(connection, 3) == b"SSH"


@pytest.mark.parametrize("error", [ConnectionRefusedError, TimeoutError])
def test_a_probe_fails_as_the_daemons_attempt_did(tmp_path, error):
    with asked(tmp_path, method=PING_TEST, is_probe=True) as (connecting, daemon, request):
        assert not request.wants_tcp
        daemon.sendall(request.failure(error("no luck")))
        assert isinstance(connecting.exception(), error)
