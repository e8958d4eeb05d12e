"""The local proxy relays one plain HTTP request for each connection."""

import socket
from contextlib import contextmanager
from functools import partial
from threading import BoundedSemaphore

import pytest

from actors.userspace.edges.connections import run_limited
from actors.userspace.edges.gateway import Gateway
from smeg.config.configuration import parse
from smeg.edges.netstack.client import read_exactly
from smeg.edges.netstack.proxy_requests import read_head, read_request
from smeg.edges.netstack.streams import reset_at_close, tcp_pair
from smeg.edges.underlay.http_proxy import proxy_for_programs
from tests.daemons.conversations import read_to_end, write_until_refused
from tests.helpers.nodes import GENEROUS

OK = b"HTTP/1.1 200 OK\r\n"
BODIES = [(b"Content-Length: 2\r\n", b"ab"), (b"Transfer-Encoding: chunked\r\n", b"2\r\nab\r\n0\r\nX: y\r\n\r\n")]


@contextmanager
def exchange(headers=b"", method=b"PUT", behind_proxy=False):
    """Yields the client, the server, and the head that the server has got."""
    client, accepted = tcp_pair()
    with client, socket.create_server(("127.0.0.1", 0)) as listening:
        at = f"127.0.0.1:{listening.getsockname()[1]}"
        proxy = proxy_for_programs(parse(f"proxy: http://a:b@{at}", "node.yaml"), {}) if behind_proxy else None
        host = b"192.0.2.1" if behind_proxy else at.encode()
        client.sendall(b"%b http://%b/x HTTP/1.1\r\nHost: h\r\n%b\r\n" % (method, host, headers))
        request = read_request(partial(read_exactly, accepted), pytest.fail)
        run_limited(BoundedSemaphore(), accepted, lambda: Gateway("smeg", {}, proxy, print).serve(accepted, request))
        with listening.accept()[0] as server:
            for each in (client, server):
                each.settimeout(GENEROUS)
            yield client, server, read_head(partial(read_exactly, server))


@pytest.mark.parametrize(("header", "body"), BODIES)
def test_a_server_that_stays_open_never_gets_the_next_request(header, body):
    with exchange(header + b"Expect: 100-continue\r\n") as (client, server, _):
        server.sendall(interim := b"HTTP/1.1 100 Continue\r\n\r\n")
        assert read_exactly(client, len(interim)) == interim
        client.sendall(body + b"GET http://db/ HTTP/1.1\r\nCookie: secret\r\n\r\n")
        server.sendall(OK + header + b"Connection: keep-alive\r\n\r\n" + body + OK)
        assert read_to_end(client) == (OK + header + b"Connection: close\r\n\r\n" + body, "end")
        client.close()
        assert read_to_end(server)[0] == body


def test_a_response_to_head_has_no_body():
    with exchange(method=b"HEAD") as (client, server, _):
        server.sendall(OK + b"Content-Length: 9\r\n\r\n")
        assert read_to_end(client)[1] == "end"


def test_an_upgraded_connection_carries_raw_bytes():
    with exchange(upgrade := b"Upgrade: websocket\r\nConnection: Upgrade\r\n", b"GET") as (client, server, head):
        assert upgrade in head
        server.sendall(response := b"HTTP/1.1 101 OK\r\n" + upgrade + b"\r\nhello")
        assert read_exactly(client, len(response)) == response
        client.sendall(b"x")
        assert server.recv(9) == b"x"


@pytest.mark.parametrize("ending", ["end", "reset"])
def test_a_response_without_a_length_ends_as_the_server_ends_it(ending):
    with exchange() as (client, server, _):
        server.sendall(OK + b"\r\npart")
        if ending == "reset":
            reset_at_close(server)
        server.close()
        assert read_to_end(client) == (OK + b"Connection: close\r\n\r\npart", ending)


@pytest.mark.parametrize(("answer", "status"), [(b"HTTP/1.1 413 No\r\n\r\n", b"413"), (b"SSH-2.0\r\n\r\n", b"502")])
def test_an_early_answer_to_an_upload_arrives(answer, status):
    with exchange(b"Content-Length: 9000000000\r\n") as (client, server, _):
        server.sendall(answer)
        server.close()
        assert write_until_refused(client) == "refused"
        assert read_to_end(client)[0].split()[1] == status


def test_the_next_proxy_gets_a_plain_request_with_its_login():
    with exchange(behind_proxy=True) as (_, _, head):
        assert head.startswith(b"PUT http://192.0.2.1/x HTTP/1.1\r\nProxy-Authorization: Basic YTpi\r\n")


def test_a_request_for_a_mesh_that_was_left_never_reaches_the_next_proxy(monkeypatch):
    monkeypatch.setattr("actors.userspace.edges.outbound.look_up", lambda *_: [])  # No query leaves this host.
    client, accepted = tcp_pair()
    with client, accepted:
        proxy = proxy_for_programs(parse("proxy: http://127.0.0.1:9", "node.yaml"), {})
        client.sendall(b"GET http://DB.home.smeg./?secret HTTP/1.1\r\nHost: h\r\n\r\n")
        Gateway("smeg", {}, proxy, print).serve(accepted, read_request(partial(read_exactly, accepted), pytest.fail))
        assert b"No mesh has this destination" in client.recv(999)
