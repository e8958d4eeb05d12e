"""Posts to servers on loopback: imitations of the services, and servers that misbehave."""

import json
import socket
import ssl
import time
from base64 import b64encode
from contextlib import ExitStack, suppress
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Event, Thread

import pytest

from actors.alerts.edges import client, connecting
from actors.alerts.edges.client import post, reach
from actors.alerts.edges.connecting import Route
from smeg import __version__
from smeg.config.proxy_url import proxy_url
from smeg.edges.underlay.http_proxy import HttpProxy
from smeg.model.alerts.alert import Alert, Change
from smeg.model.alerts.webhook import Attempt, webhook_url

ALERT = Alert("home", "vps", (Change("nas", "id", "offline"),))
TEXT = "nas in home is offline (seen from vps)"
OK = b"HTTP/1.1 200 OK\r\n\r\n"
# The field with the text, and the status of a success.
JSON_SERVICES = {
    "slack": ("text", 200),
    "mattermost": ("text", 200),
    "discord": ("content", 204),
    "gotify": ("message", 200),
    "telegram": ("text", 200),
}


@pytest.fixture
def serve():
    """Starts a server that calls `respond` with each request. Its attribute `requests` lists them."""

    def start(respond, tls=None):
        class Handler(BaseHTTPRequestHandler):
            timeout = 10

            def do_POST(self):
                self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                server.requests.append(self)
                with suppress(OSError):
                    respond(self)

            def do_CONNECT(self):
                self.do_POST()

        server = stack.enter_context(HTTPServer(("127.0.0.1", 0), Handler))
        server.requests = []
        server.host = f"127.0.0.1:{server.server_port}"
        server.url = webhook_url(f"http{'s' if tls else ''}://me:hush@{server.host}/hush?token=hush")
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        return server

    with ExitStack() as stack:
        yield start


class ProxyForLoopback(HttpProxy, frozen=True):
    def serves(self, host):
        return True


def answering(response):
    return lambda request: request.wfile.write(response)


def test_ntfy_gets_plain_text_with_the_login(serve):
    server = serve(answering(OK))
    assert post(server.url, "text", ALERT) == Attempt(status=200)
    (request,) = server.requests
    assert (request.path, request.body.decode()) == ("/hush?token=hush", TEXT)
    assert request.headers["Host"] == server.host
    assert request.headers["Content-Type"] == "text/plain; charset=utf-8"
    assert request.headers["Authorization"] == f"Basic {b64encode(b'me:hush').decode()}"
    assert request.headers["User-Agent"] == f"smegmesh/{__version__}"


@pytest.mark.parametrize("service", JSON_SERVICES)
def test_a_service_that_refuses_text_finds_its_field_in_the_json(serve, service):
    field, success = JSON_SERVICES[service]
    shown = []

    def respond(request):
        is_json = request.headers["Content-Type"] == "application/json"
        if is_json:
            shown.append(json.loads(request.body)[field])
        request.wfile.write(b"HTTP/1.1 %d\r\n\r\n" % (success if is_json else 400))

    url = serve(respond).url
    assert post(url, "text", ALERT).may_need_other_format
    assert post(url, "json", ALERT).has_succeeded
    assert shown == [TEXT]


@pytest.mark.parametrize(
    ("response", "error"),
    [
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\n" + OK, ""),
        (b"HTTP/1.0 404 no /hush\n\nno /hush", "HOST answered 404 Not Found"),
        (b"HTTP/1.1 307 Moved\r\nLocation: /hush/\r\n\r\n", "HOST answered 307 Temporary Redirect"),
        (b"HTTP/1.1 599 hush\r\n\r\n", "HOST answered 599"),
        (b"POST /hush HTTP/1.1\r\n\r\n", "no answer from HOST: its response is not HTTP, or has malformed headers"),
        (b"", "no answer from HOST: it closed the connection"),
        (b"HTTP/1.1 200 OK\r\n" + b"X: hush\r\n" * 9000, "no answer from HOST: its response has too many headers"),
    ],
    ids=["interim", "quoting", "redirect", "unknown", "echo", "closed", "huge"],
)
def test_an_error_says_what_was_seen_and_repeats_nothing_of_the_server(serve, response, error):
    server = serve(answering(response))
    assert post(server.url, "text", ALERT).error == error.replace("HOST", server.host)
    assert len(server.requests) == 1


def retry_after(serve, value):
    server = serve(answering(f"HTTP/1.1 429 Slow\r\nretry-AFTER: {value}\r\n\r\n".encode()))
    attempt = post(server.url, "text", ALERT)
    assert attempt.status == 429
    assert not attempt.may_need_other_format
    return attempt.retry_after


@pytest.mark.parametrize(
    ("value", "seconds"),
    [
        ("120", 120),
        ("1.5", 1.5),
        ("9" * 400, float("inf")),
        ("-1", 0),
        ("nan", 0),
        ("", 0),
        ("1 Jan 99999999999 00:00 GMT", 0),
    ],
    ids=lambda value: str(value)[:12],
)
def test_retry_after_is_read(serve, value, seconds):
    assert retry_after(serve, value) == seconds


def test_retry_after_may_be_a_date(serve):
    assert 3000 < retry_after(serve, formatdate(time.time() + 3600, usegmt=True)) <= 3600
    assert retry_after(serve, formatdate(0, usegmt=True)) == 0


@pytest.mark.parametrize(
    ("scheme", "start", "drop"),
    [
        ("http", b"", b""),
        ("http", b"HTTP/1.1 200 OK\r\nX: ", b"x"),
        ("http", b"", b"HTTP/1.1 100 Continue\r\n\r\n"),
        ("https", b"\x16\x03\x03\x3f\xff", b"\x00"),
    ],
    ids=["silence", "header", "interim", "handshake"],
)
def test_a_server_that_drips_bytes_does_not_hold_the_sender(monkeypatch, scheme, start, drop):
    monkeypatch.setattr(client, "EXCHANGE_SECONDS", 0.2)
    if scheme == "https":
        monkeypatch.setattr(client, "_tls_context", lambda: ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    has_returned = Event()

    def drip():
        with suppress(OSError), listener.accept()[0] as connection:
            connection.sendall(start)
            # After the last drop it closes the connection, which is another error than a timeout.
            for _ in range(500):
                connection.sendall(drop)
                if has_returned.wait(0.02):
                    return

    with socket.create_server(("127.0.0.1", 0)) as listener:
        Thread(target=drip, daemon=True).start()
        attempt = post(webhook_url(f"{scheme}://127.0.0.1:{listener.getsockname()[1]}/hush"), "text", ALERT)
        has_returned.set()
    assert attempt.error.endswith(": timed out")


def test_a_closed_port_is_named():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        url = webhook_url(f"http://127.0.0.1:{unused.getsockname()[1]}/hush")
        refused = Attempt(f"cannot connect to {url}: Connection refused", has_host_answered=True)
        assert reach(url) == post(url, "text", ALERT) == refused


def test_tls_needs_a_trusted_certificate_for_the_host_and_reaching_sends_no_request(serve, monkeypatch, tmp_path):
    trustme = pytest.importorskip("trustme")
    trusted = trustme.CA()

    def server_with(authority, name):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authority.issue_cert(name).configure_cert(context)
        return serve(answering(OK), context)

    good = server_with(trusted, "127.0.0.1")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    assert "cannot load the CA certificates" in reach(good.url).error
    trusted.cert_pem.write_to_path(tmp_path / "ca.pem")
    assert reach(good.url).has_succeeded
    assert post(good.url, "text", ALERT).has_succeeded
    assert len(good.requests) == 1
    for bad in (server_with(trusted, "other.test"), server_with(trustme.CA(), "127.0.0.1")):
        assert "its certificate is not valid" in reach(bad.url).error
        assert "its certificate is not valid" in post(bad.url, "text", ALERT).error
        assert bad.requests == []


@pytest.mark.parametrize("is_direct", [False, True])
def test_only_a_direct_webhook_passes_the_kill_switch_to_a_proxy(serve, monkeypatch, is_direct):
    monkeypatch.setattr(connecting, "is_kill_switch_blocking", lambda: True)
    proxy = serve(answering(OK))
    attempt = reach(serve(answering(OK)).url, Route(ProxyForLoopback(proxy_url(proxy.host)), is_direct))
    assert (attempt.has_succeeded, bool(proxy.requests)) == (is_direct, is_direct)
    assert ("kill switch" in attempt.error) != is_direct


def test_a_post_goes_through_a_proxy_that_serves_its_host(serve):
    tunnels = []

    def tunnel_to_itself(request):
        request.wfile.write(OK)
        if request.command == "CONNECT":
            tunnels.append(request.path)
            request.handle_one_request()

    proxy = serve(tunnel_to_itself)
    webhook = serve(answering(OK))
    assert post(webhook.url, "text", ALERT, Route(ProxyForLoopback(proxy_url(proxy.host)))).has_succeeded
    assert (tunnels, webhook.requests) == ([webhook.host], [])
    assert proxy.requests[-1].body.decode() == TEXT
    assert post(webhook.url, "text", ALERT, Route(HttpProxy(proxy_url(proxy.host)))).has_succeeded
    assert (len(tunnels), len(webhook.requests)) == (1, 1)
