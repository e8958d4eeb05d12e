"""Requests as people and programs write them. Each one means the same as its clean form, or is refused with a message
about the value that was sent."""

from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Any

import pytest

from tests.api.api_service import Service, api_service
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon

SERVICE = "PUT /meshes/paris/services/https"
INVITE = "POST /meshes/paris/invites"
NEW_MESH = "POST /meshes"
SAME: list[tuple[str, dict[str, Any], dict[str, Any]]] = [
    (SERVICE, {"port": "443"}, {"port": 443}),
    (SERVICE, {"port": "0443\n"}, {"port": 443}),
    (SERVICE, {"port": 443.0}, {"port": 443}),
    (INVITE, {"uses": "2", "exit": "true"}, {"uses": 2, "exit": True}),
    (INVITE, {"expires": "24h"}, {"expires": 86400}),
    (INVITE, {"expires": "1h30m"}, {"expires": 5400}),
    (INVITE, {"expires": "30 days"}, {"expires": 2592000}),
    (INVITE, {"role": "Client "}, {"role": "client"}),
    (INVITE, {"expires": "600"}, {"expires": 600}),
    (INVITE, {"prefixes": ["2001:DB8::/32 "]}, {"prefixes": ["2001:db8::/32"]}),
    (NEW_MESH, {"name": "Paris\n"}, {"name": "paris"}),
    (NEW_MESH, {"name": "Zürich"}, {"name": "xn--zrich-kva"}),
    ("PUT /meshes/paris/alias", {"alias": "\n"}, {"alias": ""}),
    ("POST /meshes/paris/evictions", {"node": "tokyo\n"}, {"node": "tokyo"}),
    ("POST /meshes/join", {"token": '"smeg1.AAAA"\n'}, {"token": "smeg1.AAAA"}),
]
REFUSED: list[tuple[str, dict[str, Any] | None, str]] = [
    (SERVICE, {"port": "https"}, "port: 'https' is not a whole number"),
    (SERVICE, {"port": "70000"}, "port: '70000' is more than 65535"),
    (SERVICE, {"port": True}, "port: True should be a valid integer"),
    ("PUT /meshes/paris/services/a_b", {"port": 1}, "name: 'a_b' should have only letters and digits"),
    (INVITE, {"tags": ["a"] * 99}, "tags: 99 are too many; at most 32"),
    (SERVICE, {}, "port is missing"),
    (INVITE, {"expires": "1:30"}, "expires: '1:30' *write 1m30s or 1h30m"),
    (INVITE, {"exit": 1}, "exit: 1 should be a valid boolean"),
    (INVITE, {"prefixes": ["2001:db8::"]}, "prefixes: '2001:db8::' has no length"),
    ("PUT /meshes/paris/rules", {"text": "", "confirm_within": "25h"}, "confirm_within: '25h' is more than 1d"),
    ("DELETE /exits/used?for=2d", None, "for: '2d' is more than 1d"),
    ("GET /status?mash=paris", None, "'mash' is not known"),
    (
        "POST /meshes/paris/grants",
        {"node": "web", "tags": ["tag:server"]},
        "tags: 'tag:server' is not *did you mean server",
    ),
    (NEW_MESH, {"name": "my büro"}, "name: 'my büro' is not 1 to 63 letters*did you mean my-büro"),
    ("POST /meshes/paris/device-files", {"name": "  "}, "name: '  ' is not 1 to 63 letters"),
    (INVITE, {"role": " "}, "role: ' ' should be"),
    (NEW_MESH, {"name": "paris", "more": 1}, "'more' is not known"),
]


@pytest.fixture(scope="module")
def daemon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path_factory.mktemp("notations") / "run" / "control.sock") as daemon:
        daemon.answers["status"] = {"notes": []}
        yield daemon


@pytest.fixture(scope="module")
def api(daemon: CannedDaemon) -> Iterator[Service]:
    with api_service(daemon.path) as service:
        yield service


def send(api: Service, operation: str, body: dict[str, Any] | None) -> tuple[int, Any]:
    method, path = operation.split()
    return api.ask(method, f"/api/v2{path}", body)


@pytest.mark.parametrize(("operation", "written", "meant"), SAME)
def test_a_request_means_what_its_clean_form_means(
    api: Service, daemon: CannedDaemon, operation: str, written: dict[str, Any], meant: dict[str, Any]
) -> None:
    daemon.asked.clear()
    for body in (written, meant):
        send(api, operation, body)
    first, second = (command for command in daemon.asked if command.name != "status")  # A join asks that first.
    assert first == second


@pytest.mark.parametrize(("operation", "written", "message"), REFUSED)
def test_a_request_that_is_not_clear_is_refused_with_the_cause(
    api: Service, operation: str, written: dict[str, Any] | None, message: str
) -> None:
    status, answer = send(api, operation, written)
    assert status == 422
    assert fnmatchcase(answer["error"]["message"], f"{message}*"), answer
