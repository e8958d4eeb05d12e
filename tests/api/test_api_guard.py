"""The API refuses requests without the token and requests from pages of other sites. It limits their size, duration and
rate."""

import grp
import http.client
import json
import os
import socket
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from itertools import cycle
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from starlette.datastructures import Headers

from smeg.api.events import MAX_STREAMS
from smeg.api.guard import MAX_BODY, REJECTED_BURST, AccessPolicy, check_body, check_request
from smeg.api.main import allowed_hosts, loopback_names
from smeg.api.serving import MAX_CONNECTIONS
from smeg.documents.keys import Secret
from tests.api.api_service import Service, api_program, api_service
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.nodes import PATIENCE

TOKEN = "t" * 43
POLICY = AccessPolicy(
    allowed_hosts("127.0.0.1", 51880, ("mesh.example",)), Secret(TOKEN.encode()), loopback_names("127.0.0.1")
)
GOOD = [("host", "localhost:51880"), ("authorization", f"Bearer {TOKEN}")]
PATH = "/api/v2/meshes"
NOBODY = 65534


def verdict(headers: list[tuple[str, str]], path: str = PATH) -> str:
    raw = [(name.encode(), value.encode("latin-1")) for name, value in headers]
    refused = check_request(POLICY, path, Headers(raw=raw))
    return refused.problem.code if refused is not None else "passes"


def without(name: str) -> list[tuple[str, str]]:
    return [header for header in GOOD if header[0] != name]


def test_the_token_and_a_known_host_are_enough() -> None:
    assert verdict(GOOD) == "passes"
    for host in ("127.0.0.1:51880", "[::1]:51880", "LOCALHOST:51880", "mesh.example"):
        assert verdict([("host", host), *without("host")]) == "passes"
    assert verdict([*GOOD, ("origin", "http://localhost:51880"), ("sec-fetch-site", "same-origin")]) == "passes"


@pytest.mark.parametrize(
    "host",
    ["evil.example", "evil.example:51880", "localhost.", "localhost:51880.evil.example", "", "127.0.0.1.nip.io:51880"],
)
def test_another_host_is_refused_even_with_the_token(host: str) -> None:
    assert verdict([("host", host), *without("host")]) == "host-not-allowed"


def test_a_tunnel_may_end_at_any_port_of_the_visitors_machine() -> None:
    for host in ("localhost:8080", "127.0.0.1:8080", "[::1]:8080", "localhost"):
        asked = [("host", host), *without("host")]
        assert verdict([*asked, ("origin", f"http://{host}"), ("sec-fetch-site", "same-origin")]) == "passes"
        assert verdict([*asked, ("origin", "http://localhost:3000")]) == "foreign-origin"
    assert loopback_names("fd00::1") == frozenset()


def test_no_host_and_two_hosts_are_refused() -> None:
    assert verdict(without("host")) == "host-not-allowed"
    assert verdict([*GOOD, ("host", "localhost:51880")]) == "host-not-allowed"


@pytest.mark.parametrize("origin", ["https://evil.example", "null", "http://localhost:8000", "http://localhost", ""])
def test_another_origin_is_refused_even_with_the_token(origin: str) -> None:
    assert verdict([*GOOD, ("origin", origin)]) == "foreign-origin"


@pytest.mark.parametrize("site", ["cross-site", "same-site", "anything"])
def test_a_browsers_request_from_another_site_is_refused(site: str) -> None:
    assert verdict([*GOOD, ("sec-fetch-site", site)]) == "foreign-origin"
    assert verdict([*without("authorization"), ("sec-fetch-site", site)], "/") == "passes"


@pytest.mark.parametrize(
    "header", ["", "Bearer", f"Basic {TOKEN}", f"Bearer {TOKEN[:-1]}", f"Bearer {TOKEN}x", TOKEN, f"Bearer {TOKEN}, x"]
)
def test_anything_but_the_token_is_refused(header: str) -> None:
    assert verdict([*without("authorization"), ("authorization", header)]) == "no-token"


def test_two_tokens_or_none_are_refused_and_the_page_needs_none() -> None:
    assert verdict([*GOOD, ("authorization", f"Bearer {TOKEN}")]) == "no-token"
    assert verdict(without("authorization")) == "no-token"
    assert verdict(without("authorization"), "/") == "passes"
    assert verdict(without("authorization"), "/api/openapi.json") == "passes"
    assert verdict(without("authorization"), "/api/") == "no-token"


@given(st.text(st.characters(max_codepoint=255), max_size=60))
def test_no_other_text_is_the_token(text: str) -> None:
    assert verdict([*without("authorization"), ("authorization", f"Bearer {text}")]) == "no-token"


def test_only_json_of_a_bounded_size_is_read() -> None:
    def status_for(kind: str, size: int) -> int:
        refused = check_body("POST", Headers({"content-type": kind} if kind else {}), size)
        return refused.status if refused is not None else 200

    assert status_for("application/json", MAX_BODY) == 200
    assert status_for("application/json; charset=utf-8", 1) == 200
    assert status_for("application/json", MAX_BODY + 1) == 413
    for kind in ("", "text/plain", "application/x-www-form-urlencoded", "multipart/form-data", "application/jsonp"):
        assert status_for(kind, 1) == 415


@pytest.fixture(scope="module")
def daemon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path_factory.mktemp("daemon") / "run" / "control.sock") as made:
        made.answers["list-meshes"] = {"meshes": []}
        made.answers["new-mesh"] = {"mesh": {}}
        yield made


@pytest.fixture(scope="module")
def api(daemon: CannedDaemon) -> Iterator[Service]:
    with api_service(daemon.path) as service:
        yield service


def test_a_refused_request_never_reaches_the_daemon(api: Service, daemon: CannedDaemon) -> None:
    token, made = {"Authorization": f"Bearer {api.token}"}, b'{"name": "paris"}'
    json_kind = {"Content-Type": "application/json"}
    refused = (
        (401, made, json_kind),
        (403, made, {**token, **json_kind, "Origin": "https://evil.example"}),
        (403, made, {**token, **json_kind, "Host": "evil.example"}),
        (403, made, {**token, **json_kind, "Sec-Fetch-Site": "cross-site"}),
        (415, b"name=paris", {**token, "Content-Type": "application/x-www-form-urlencoded"}),
        (415, made, {**token, "Content-Type": "text/plain"}),
        (413, b" " * (MAX_BODY + 1), {**token, **json_kind}),
        (422, b"{", {**token, **json_kind}),
        (422, b'{"name": "paris", "more": 1}', {**token, **json_kind}),
    )
    for status, body, headers in refused:
        found, _, answer = api.send("POST", PATH, body, headers)
        assert (found, set(json.loads(answer)["error"])) == (status, {"code", "message", "hint"})
    assert not daemon.asked
    assert api.ask("POST", PATH, {"name": "paris", "ipv4": "none"})[0] == 201
    assert [command.name for command in daemon.asked] == ["new-mesh"]


def test_a_body_without_a_length_is_cut_off_where_it_is_too_long(api: Service) -> None:
    connection = api.connect()
    headers = {"Authorization": f"Bearer {api.token}", "Content-Type": "application/json"}
    chunks = (b" " * 8192 for _ in range(MAX_BODY // 8192 + 1))
    connection.request("POST", PATH, chunks, headers, encode_chunked=True)
    assert connection.getresponse().status == 413
    connection.close()


def test_a_request_whose_sender_hangs_up_before_its_end_never_reaches_the_daemon(daemon: CannedDaemon) -> None:
    before = len(daemon.asked)
    with api_service(daemon.path) as api, closing(connection_from(api, "127.0.0.1")) as connection:
        head = f"DELETE {PATH}/paris HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {api.token}\r\n"
        head += "Content-Length: 2\r\nContent-Type: application/json\r\nExpect: 100-continue\r\n"
        connection.sock.sendall(f"{head}\r\n".encode())
        assert connection.sock.recv(100).startswith(b"HTTP/1.1 100")
    assert daemon.asked[before:] == []


@pytest.mark.slow
def test_a_client_that_hangs_up_before_its_stream_begins_frees_its_slot(tmp_path: Path) -> None:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon, api_service(daemon.path) as api:

        def hang_up(arguments: object) -> dict[str, object]:
            connection.close()
            return {"run": "run", "next": 1, "missed": 0, "events": []}

        daemon.answers["events"] = hang_up
        for _ in range(2 * MAX_STREAMS):
            connection = api.connect()
            daemon.heard.clear()
            connection.request("GET", "/api/v2/events/stream", headers={"Authorization": f"Bearer {api.token}"})
            assert daemon.heard.wait(5 * PATIENCE)
            api.send("GET", "/")
            connection.close()


def test_every_answer_forbids_browsers_to_cache_and_embed_it(api: Service) -> None:
    for path in ("/", PATH, "/nowhere", "/api/nowhere", "/api/v2/status"):
        _, headers, _ = api.send("GET", path, headers={"Authorization": f"Bearer {api.token}"})
        assert headers["cache-control"] == "no-store"
        assert headers["x-content-type-options"] == "nosniff"
        assert headers["cross-origin-resource-policy"] == "same-origin"
        assert "frame-ancestors 'none'" in headers["content-security-policy"]
        assert "unsafe" not in headers["content-security-policy"]
        assert not any(name.startswith("access-control") for name in headers)
        assert "server" not in headers


def test_there_is_no_preflight_that_could_succeed(api: Service) -> None:
    asked = {"Origin": api.url, "Access-Control-Request-Method": "POST", "Authorization": f"Bearer {api.token}"}
    status, headers, _ = api.send("OPTIONS", PATH, headers=asked)
    assert status == 405
    assert not any(name.startswith("access-control") for name in headers)


def test_wrong_tokens_are_rate_limited_without_slowing_the_right_one(daemon: CannedDaemon) -> None:
    with api_service(daemon.path) as api:
        statuses = [
            api.send("GET", PATH, headers={"Authorization": "Bearer guess"})[0] for _ in range(REJECTED_BURST * 3)
        ]
        assert statuses[:REJECTED_BURST] == [401] * REJECTED_BURST
        assert 429 in statuses
        assert api.get(PATH) == {"meshes": []}


def test_invalid_http_and_overlong_headers_are_refused(api: Service) -> None:
    for sent in (b"\x16\x03\x01\x02\x00\x01\r\n\r\n", b"GET / HTTP/1.1\r\nX: " + b"x" * 20_000 + b"\r\n\r\n"):
        with socket.create_connection(("127.0.0.1", api.port), timeout=30) as raw:
            raw.sendall(sent)
            answer = raw.recv(65536)
            assert not answer or answer.startswith(b"HTTP/1.1 400")
    assert api.get(PATH) == {"meshes": []}


def test_a_connection_without_a_complete_request_is_closed(
    daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smeg.api.serving.IDLE_SECONDS", 0.2)
    with api_service(daemon.path) as api:
        silent = socket.create_connection(("127.0.0.1", api.port), timeout=60 * PATIENCE)
        half = socket.create_connection(("127.0.0.1", api.port), timeout=60 * PATIENCE)
        with silent, half:
            half.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n")
            assert silent.recv(1) == b""
            assert half.recv(1) == b""


def test_idle_connections_keep_nobody_out(api: Service) -> None:
    with ExitStack() as held:
        for number in range(2 * MAX_CONNECTIONS):
            silent = held.enter_context(socket.create_connection(("127.0.0.1", api.port)))
            with suppress(ConnectionError):
                silent.sendall(b"GET /api/v2/meshes HTTP/1.1\r\nHost: " if number % 2 else b"")
        for _ in range(3):
            assert api.get(PATH) == {"meshes": []}


def connection_from(api: Service, source: str) -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection("127.0.0.1", api.port, 60 * PATIENCE, (source, 0))
    connection.connect()
    return connection


@pytest.mark.parametrize(
    ("senders", "head"),
    [
        (["127.0.0.2"], "GET / HTTP/1.1\r\nContent-Length: 40"),
        (["127.0.0.1"], "GET /api/openapi.json HTTP/1.1\r\nTransfer-Encoding: chunked"),
        ([f"127.0.1.{number}" for number in range(1, 99)], "GET /app.js HTTP/1.1\r\nContent-Length: 40"),
    ],
    ids=["another address", "the same address", "many addresses"],
)
def test_unfinished_requests_without_a_token_keep_nobody_out(api: Service, senders: list[str], head: str) -> None:
    with ExitStack() as held:
        for _, sender in zip(range(2 * MAX_CONNECTIONS), cycle(senders)):
            waiting = held.enter_context(closing(connection_from(api, sender))).sock
            waiting.sendall(f"{head}\r\nHost: localhost\r\nExpect: 100-continue\r\n\r\n".encode())
            assert waiting.recv(12) in (b"HTTP/1.1 100", b"HTTP/1.1 429")
        browser = [held.enter_context(closing(connection_from(api, "127.0.0.1"))) for _ in range(6)]
        for connection in browser:
            connection.request("GET", PATH, headers={"Authorization": f"Bearer {api.token}"})
        assert [connection.getresponse().status for connection in browser] == [200] * 6


def test_a_flood_of_connections_closes_only_those_of_its_sender(api: Service) -> None:
    with ExitStack() as held:
        slow = held.enter_context(closing(connection_from(api, "127.0.0.3")))
        for _ in range(2 * MAX_CONNECTIONS):
            held.enter_context(closing(connection_from(api, "127.0.0.2")))
        assert api.get(PATH) == {"meshes": []}
        slow.request("GET", "/")
        assert slow.getresponse().status == 200


def test_only_requests_with_a_token_can_fill_the_server(daemon: CannedDaemon) -> None:
    with api_service(daemon.path) as api, ExitStack() as held:
        head = f"POST {PATH} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {api.token}\r\nContent-Length: 2\r\n"
        statuses = []
        for _ in range(MAX_CONNECTIONS):
            waiting = held.enter_context(closing(connection_from(api, "127.0.0.4"))).sock
            waiting.sendall(f"{head}Content-Type: application/json\r\nExpect: 100-continue\r\n\r\n".encode())
            statuses.append(waiting.recv(12))
        assert statuses == [b"HTTP/1.1 100"] * (MAX_CONNECTIONS - 1) + [b"HTTP/1.1 503"]


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become somebody else")
def test_it_runs_as_a_user_who_has_nothing_but_the_control_group(daemon: CannedDaemon) -> None:
    group = grp.getgrnam("games")
    with tempfile.TemporaryDirectory(prefix="smeg-api-") as folder:
        open_folder, own = Path(folder), Path(folder) / "own"
        open_folder.chmod(0o755)
        own.mkdir(mode=0o700)
        os.chown(own, NOBODY, group.gr_gid)
        with canned_daemon(open_folder / "run" / "control.sock", group.gr_name) as canned:
            canned.answers.update(daemon.answers)
            with api_program(own, canned.path, user=(NOBODY, group.gr_gid)) as api:
                assert api.get(PATH) == {"meshes": []}
                assert (own / "api.token").stat().st_uid == NOBODY
            with api_program(own, canned.path, user=(NOBODY, NOBODY)) as api:
                assert api.refuses("GET", PATH) == (503, "no-permission")


def test_an_address_that_asks_too_often_does_not_slow_down_another(tmp_path: Path) -> None:
    with api_service(tmp_path / "control.sock") as api:

        def status(source: str) -> int:
            with closing(http.client.HTTPConnection("127.0.0.1", api.port, source_address=(source, 0))) as connection:
                connection.request("GET", PATH)
                return connection.getresponse().status

        assert any(status("127.0.0.2") == 429 for _ in range(100 * REJECTED_BURST))
        assert [status("127.0.0.3") for _ in range(REJECTED_BURST)] == [401] * REJECTED_BURST
