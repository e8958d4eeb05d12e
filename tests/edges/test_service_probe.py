"""The probe of a service address says what it has seen on a real socket, and never waits."""

import socket
import ssl
import struct
import threading
from ipaddress import IPv4Address

import pytest
import trustme

from actors.prober.edges.service_probe import MAX_RESPONSE_BYTES, ServiceProbe
from actors.prober.service_monitor import NO_ADDRESS
from smeg import messages as m
from tests.helpers.nodes import wait_for

OWN_ADDRESS = IPv4Address("127.0.0.2")


@pytest.fixture
def server():
    with socket.socket() as sock:
        sock.bind((str(OWN_ADDRESS), 0))
        sock.settimeout(10)
        yield sock


def start(server, path="", must_react=False, **options):
    port = server.getsockname()[1]
    check = m.ServiceCheck(IPv4Address("10.9.191.7"), OWN_ADDRESS, port, path, "wiki.a.smeg", **options)
    return ServiceProbe(check, must_react)


def seen(probe, server):
    return probe.fault.removeprefix(f"its check of port {server.getsockname()[1]} ")


@pytest.fixture
def asked(server):
    """A probe that has sent its request, and the server's end of its connection."""
    server.listen()
    probe = start(server, "/healthz?deep=1")
    connection, _ = server.accept()
    with connection:
        connection.settimeout(10)
        assert not probe.poll()
        yield probe, connection, connection.recv(4096)
    probe.close()


def test_a_closed_port_fails_and_a_listening_one_passes(server):
    probe = start(server)
    wait_for("the probe ends", probe.poll, 1)
    assert seen(probe, server) == "failed: Connection refused"
    server.listen()
    probe = start(server)
    wait_for("it passes without a reaction", lambda: not probe.poll() and probe.fault == "", 1)
    probe.close()


@pytest.mark.parametrize("react", [socket.socket.close, lambda connection: connection.send(b"220 ready")])
def test_the_default_check_comes_from_loopback_and_waits_for_a_reaction(server, react):
    server.listen()
    probe = start(server, must_react=True)
    connection, (source, _) = server.accept()
    with connection:
        assert not probe.poll()
        assert (source, seen(probe, server), probe.is_waiting) == ("127.0.0.1", "got no reaction within 1 s", True)
        assert connection.recv(1) == b""
        react(connection)
        wait_for("the probe ends", probe.poll, 1)
    assert (probe.fault, probe.is_waiting) == ("", False)


def test_an_address_that_the_host_lacks_gets_no_packet(monkeypatch):
    monkeypatch.setattr(socket.socket, "connect", lambda *_: pytest.fail("it connects"))
    probe = ServiceProbe(m.ServiceCheck(IPv4Address("192.0.2.7"), IPv4Address("192.0.2.1"), 80), False)
    assert probe.poll()
    assert probe.fault == NO_ADDRESS


def test_the_request_names_the_service_and_a_silent_server_does_not_block(server, asked):
    probe, _, request = asked
    assert request.startswith(b"GET /healthz?deep=1 HTTP/1.1\r\nHost: wiki.a.smeg:%d\r\n" % server.getsockname()[1])
    assert request.endswith(b"\r\n\r\n")
    assert not probe.poll()
    assert seen(probe, server) == "got no HTTP status within 1 s"


@pytest.mark.parametrize(
    ("pieces", "fault"),
    [
        ([b"HTTP/1.1 200 OK\r\n\r\nfine"], ""),
        ([b"HTTP/1.0 302 Found\r\nLocation: /login\r\n\r\n"], ""),
        ([b"HTTP/1.0 200 OK\n"], ""),
        ([b"HTTP/1.1 100 Continue\r\n\r\n"], "got no valid HTTP status and headers"),
        ([b"HT", b"TP/1.1 20", b"4\r\n\r\n"], ""),
        ([b"HTTP/1.1 400 Bad Request\r\n\r\n"], "got the HTTP status 400"),
        ([b"HTTP/1.1 103 Early Hints\r\n\r\n", b"HTTP/1.1 503 Busy\r\n\r\n"], "got the HTTP status 503"),
        ([b"HTTP/1.1 500 Oops\r\n\r\nHTTP/1.1 200 OK\r\n"], "got the HTTP status 500"),
        ([b"SSH-2.0-OpenSSH\r\n"], "got no valid HTTP status and headers"),
        ([b"HTTP/1.1 200 OK\r\nBad Header: x\r\n\r\n"], "got no valid HTTP status and headers"),
        ([], "got no answer before the connection was closed"),
    ],
)
def test_only_a_status_of_2xx_or_3xx_passes(server, asked, pieces, fault):
    probe, connection, _ = asked
    for piece in pieces:
        connection.sendall(piece)
        probe.poll()
    connection.close()
    wait_for("the probe ends", probe.poll, 1)
    assert seen(probe, server) == fault


def test_a_status_counts_although_the_body_hangs_or_is_reset(asked):
    probe, connection, _ = asked
    connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
    wait_for("the status counts", lambda: not probe.poll() and probe.fault == "", 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()
    wait_for("the probe ends", probe.poll, 1)
    assert probe.fault == ""


def test_an_endless_body_is_not_read_to_its_end(asked):
    probe, connection, _ = asked
    connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n" + bytes(MAX_RESPONSE_BYTES))
    wait_for("the probe ends", probe.poll, 1)
    assert probe.fault == ""


@pytest.fixture
def https():
    """A server with an untrusted certificate that answers once, with 502, and the server name and request it got."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    trustme.CA().issue_cert("other.example").configure_cert(context)
    got = []
    context.sni_callback = lambda _socket, name, _context: got.append(name)

    def answer():
        with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            got.append(connection.recv(4096))
            connection.sendall(b"HTTP/1.1 502 Bad Gateway\r\n\r\n")

    with socket.create_server((str(OWN_ADDRESS), 0)) as listener:
        listener.settimeout(10)
        thread = threading.Thread(target=answer)
        thread.start()
        yield listener, got
        thread.join()


def test_a_check_over_tls_names_the_service_and_accepts_any_certificate(https):
    listener, got = https
    probe = start(listener, "/healthz", uses_tls=True)
    wait_for("the probe ends", probe.poll, 2)
    assert (got[0], seen(probe, listener)) == ("wiki.a.smeg", "got the HTTP status 502")


def redirected(server, location, port):
    """A probe of a service with the further `port`, after it has been sent to `location`."""
    server.listen()
    probe = start(server, "/healthz", served_ports=(range(port, port + 1),))
    with server.accept()[0] as connection:
        probe.poll()
        connection.recv(4096)
        connection.sendall(f"HTTP/1.1 301 Moved\r\nLocation: {location}\r\n\r\n".encode())
    wait_for("the probe ends", probe.poll, 2)
    return probe


def test_a_redirect_to_https_at_the_service_is_followed(server, https):
    listener, got = https
    port = listener.getsockname()[1]
    probe = redirected(server, f"https://Wiki.a.smeg:{port}/up?deep=1#top", port)
    assert seen(probe, listener) == "got the HTTP status 502"
    assert got[1].startswith(b"GET /up?deep=1 HTTP/1.1\r\n")


@pytest.mark.parametrize(
    "location",
    [
        "https://login.example:PORT/",
        "https://wiki.a.smeg:0/",
        "http://wiki.a.smeg:PORT/",
        "https://wiki.a.smeg:PORT/a b",
        "https://wiki.a.smeg:http/",
        "https://[",
    ],
)
def test_any_other_redirect_is_a_success(server, location):
    with socket.socket() as refusing:
        refusing.bind((str(OWN_ADDRESS), 0))
        port = refusing.getsockname()[1]
        assert redirected(server, location.replace("PORT", str(port)), port).fault == ""
