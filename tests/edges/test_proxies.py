"""The parsers and guards of the outgoing HTTP proxy, and of the local proxy for userspace networking."""

import io
import os
import select
import socket
import struct
from contextlib import suppress
from threading import BoundedSemaphore

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.userspace.edges.connections import run_limited
from actors.userspace.edges.gateway import Gateway
from actors.userspace.edges.socket_owner import peer_uid
from smeg.config.configuration import parse
from smeg.config.proxy_url import proxy_url
from smeg.config.userspace import check_userspace, ineffective_keys
from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.proxy_requests import ProxyRequest, read_request
from smeg.edges.underlay.http_proxy import find_proxy
from smeg.errors import LocalError
from tests.helpers.nodes import GENEROUS


def request_in(data):
    stream = io.BytesIO(data)

    def read(count):
        if len(part := stream.read(count)) < count:
            raise EOFError
        return part

    return read_request(read, lambda _: None), stream.read()


@pytest.mark.parametrize(
    "text", ["http://a:se/cret@p:1", "https://a:secret@p", "a:secret", "[a:secret@p]", "'a:secret@"]
)
def test_a_wrong_proxy_is_refused_without_its_password(text):
    with pytest.raises(LocalError) as refusal:
        parse(f"proxy: {text}", "node.yaml")
    assert "cret" not in str(refusal.value)


def test_no_text_of_a_proxy_has_its_password():
    url = proxy_url(" a%40b:se@c%2Fret@[::1]:3128/ ")
    assert (url.user, url.password, str(url)) == ("a@b", "se@c/ret", "http://a%40b@[::1]:3128")
    assert "ret" not in repr(url)


def test_no_proxy_takes_domains_and_networks():
    config = parse("", "node.yaml")
    proxy = find_proxy(config, {"HTTPS_PROXY": "p:1", "no_proxy": ".Example.com, 10.0.0.0/8,[fd00::1]"})
    hosts = "example.com", "a.example.com", "10.1.2.3", "fd00::1", "127.0.0.2", "myexample.com", "192.0.2.1"
    assert list(filter(proxy.serves, hosts)) == ["myexample.com", "192.0.2.1"]
    assert find_proxy(config, {"https_proxy": "socks5://p"}) is None


def test_a_plain_request_loses_only_the_headers_for_the_proxy():
    request, rest = request_in(b"PUT http://t/a?%20\xc3\xa9 HTTP/1.1\r\nProxy-Authorization: x\r\nHost: t\r\n\r\nbody")
    assert (str(request.to), rest) == ("t:80", b"body")
    assert request.head_for_server() == b"PUT /a?%20%C3%A9 HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n"


def test_a_plain_request_keeps_its_version():
    request, _ = request_in(b"GET http://t HTTP/1.0\n\n")
    assert request.head_for_server() == b"GET / HTTP/1.0\r\nConnection: close\r\n\r\n"


def test_a_tunnel_needs_no_host_header_and_keeps_the_bytes_after_its_request():
    request, rest = request_in(b"CONNECT t:22 HTTP/1.1\r\n\r\nSSH-2.0")
    assert (str(request.to), rest) == ("t:22", b"SSH-2.0")


def test_a_request_with_two_lengths_is_refused():
    assert request_in(b"PUT http://t/ HTTP/1.0\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n")[0] is None


@pytest.mark.parametrize("scheme", ["https", "HTTPS", "wss", "ftp"])
def test_the_refusal_of_another_scheme_names_connect_in_its_status_line(scheme):
    request, written = io.BytesIO(f"GET {scheme}://db/ HTTP/1.1\r\nHost: db\r\n\r\n".encode()), []
    assert read_request(request.read, written.append) is None
    status_line = b"".join(written).decode().splitlines()[0]
    assert status_line.startswith("HTTP/1.1 400 ")
    assert f"for {scheme.lower()} URLs, use CONNECT" in status_line


def test_a_web_page_cannot_use_the_proxy():
    assert request_in(b"GET /http://db/ HTTP/1.1\r\nHost: db\r\n\r\n")[0] is None


@given(st.sampled_from([b"", b"\5\1\0\5\1\0", b"CONNECT ", b"GET http://"]), st.binary(max_size=24))
def test_any_request_is_refused_or_has_a_valid_port(start, noise):
    with suppress(EOFError):
        request, _ = request_in(start + noise + b" HTTP/1.1\r\n\r\n")
        assert request is None or 0 <= request.to.port < 65536


def test_a_closed_socket_has_no_owner():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        accepted, _ = server.accept()
        with accepted:
            assert peer_uid(accepted) == os.geteuid()
            client.shutdown(socket.SHUT_WR)
            assert peer_uid(accepted) == os.geteuid()
            client.close()
            assert peer_uid(accepted) is None


@pytest.mark.parametrize(
    "text",
    ["publish: 1080", "publish: 80:5\nlocalForward: 5:db:5", "localForward: 1080:db:5", "exitUse: any",
     "proxy: localhost:1080", "exitOffer: true", "share: 192.168.1.0/24", "meshes: {home: {advertiseRoutes: true}}"],
)  # fmt: skip
def test_userspace_networking_refuses_what_it_cannot_do_safely(text):
    config = parse(f"backend: netstack\n{text}", "node.yaml")
    with pytest.raises(LocalError):
        check_userspace(config)


def test_a_node_is_not_its_own_proxy():
    environ = {"https_proxy": "http://127.0.0.1:1080"}
    assert [bool(find_proxy(parse(f"backend: {each}", "f"), environ)) for each in ("auto", "netstack")] == [True, False]


@pytest.mark.parametrize(("backend", "key"), [("wireguard-go", "socksUsers"), ("netstack", "forwarding")])
def test_a_key_without_effect_gets_a_warning(backend, key):
    (warning,) = ineffective_keys(parse(f"backend: {backend}\nsocksUsers: any\nforwarding: host", "f"))
    assert warning.startswith(f"{key}: has no effect")


def forwarded(gateway, to):
    """The client's end of a port forward to a local socket."""
    with socket.create_server(("127.0.0.1", 0)) as listening:
        client = socket.create_connection(listening.getsockname(), GENEROUS)
        accepted, _ = listening.accept()
    request = ProxyRequest(Endpoint(*to.getsockname()))
    run_limited(BoundedSemaphore(), accepted, lambda: gateway.serve(accepted, request))
    return client


def test_a_failing_port_forward_is_logged_once():
    logged = []
    gateway = Gateway("smeg", {}, None, lambda _, to, reason: logged.append(reason))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for _ in range(2):
            with forwarded(gateway, closed) as client, pytest.raises(ConnectionResetError):
                client.recv(1)
    assert logged == ["Connection refused"]


def test_a_reset_by_a_server_outside_the_mesh_reaches_the_client():
    gateway = Gateway("smeg", {}, None, pytest.fail)
    with socket.create_server(("127.0.0.1", 0)) as server, forwarded(gateway, server) as client:
        with server.accept()[0] as accepted:
            accepted.sendall(b"a")
            assert client.recv(1) == b"a"
            accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        with pytest.raises(ConnectionResetError):
            client.recv(1)


@pytest.mark.long
def test_a_reset_during_an_upload_does_not_look_like_the_end_of_the_response():
    """The kernel reports a reset only once, to whichever thread asks first. That is seldom the sending one."""
    gateway = Gateway("smeg", {}, None, pytest.fail)
    for _ in range(600):
        with socket.create_server(("127.0.0.1", 0)) as server, forwarded(gateway, server) as client:
            with server.accept()[0] as accepted:
                while select.select([], [client], [], 0.01)[1]:
                    client.send(bytes(1 << 20))
                accepted.recv(1)
            with pytest.raises(ConnectionResetError):
                client.recv(1)


def test_a_client_that_has_finished_sending_gets_the_whole_response():
    gateway = Gateway("smeg", {}, None, pytest.fail)
    with socket.create_server(("127.0.0.1", 0)) as server, forwarded(gateway, server) as client:
        client.shutdown(socket.SHUT_WR)
        with server.accept()[0] as accepted:
            assert accepted.recv(1) == b""
            accepted.sendall(b"a")
        assert [client.recv(1), client.recv(1)] == [b"a", b""]
