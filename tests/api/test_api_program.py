"""The token and the address of `smeg-api`, the limit on queries, and the requests that it sends to the daemon."""

import os
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from smeg.api import query
from smeg.api.token_file import read_or_create_token
from smeg.errors import LocalError
from tests.api.api_service import Service, api_service
from tests.cli.complete_answers import CompleteAnswers
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.loopback import PROGRAMS

MESH = "/api/v2/meshes/paris"


@pytest.fixture(scope="module")
def daemon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path_factory.mktemp("daemon") / "run" / "control.sock") as made:
        made.answers = CompleteAnswers()
        yield made


@pytest.fixture(scope="module")
def api(daemon: CannedDaemon) -> Iterator[Service]:
    with api_service(daemon.path) as service:
        yield service


def test_the_token_is_made_once_in_a_private_file_and_not_taken_from_an_open_one(tmp_path: Path) -> None:
    file = tmp_path / "api.token"
    first = read_or_create_token(file).reveal()
    assert read_or_create_token(file).reveal() == first == file.read_bytes().strip()
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    file.chmod(0o644)
    with pytest.raises(LocalError, match="accessible to other users"):
        read_or_create_token(file)
    file.chmod(0o600)
    file.write_text("short\n")
    with pytest.raises(LocalError, match="32 to 512"):
        read_or_create_token(file)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
def test_a_token_that_was_made_under_sudo_is_read_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_UID", "1000")
    file = tmp_path / "api.token"
    assert read_or_create_token(file).reveal() == read_or_create_token(file).reveal()
    assert file.stat().st_uid == 0


@pytest.mark.slow
def test_it_listens_only_where_the_token_is_safe(tmp_path: Path) -> None:
    command = [PROGRAMS / "smeg-api", "--token-file", tmp_path / "token", "--listen", "0.0.0.0"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("error: ")
    assert "unencrypted" in done.stderr
    assert "\nhint: " in done.stderr
    assert not (tmp_path / "token").exists()


@pytest.mark.slow
def test_a_query_that_asks_for_too_much_is_stopped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(query, "TIMEOUT_SECONDS", 1)
    with pytest.raises(LocalError, match=r"took longer|too large") as caught:
        query.evaluate("|".join(["[@,@][]"] * 60), [{"name": "d0"}])
    assert caught.value.problem.code == "bad-query"


def test_a_query_that_fails_for_another_reason_is_not_called_too_large() -> None:
    with pytest.raises(LocalError, match=r"the query failed: .*64-bit"):
        query.evaluate("ceil(`1e30`)", [])


def test_a_daemon_that_does_not_run_is_reported_until_it_starts(tmp_path: Path) -> None:
    socket = tmp_path / "run" / "control.sock"
    with api_service(socket) as api:
        assert api.refuses("GET", "/api/v2/status") == (503, "daemon-not-running")
        with canned_daemon(socket) as daemon:
            daemon.answers["status"] = {"name": "d"}
            assert api.get("/api/v2/status") == {"name": "d"}


@pytest.mark.parametrize(
    ("operation", "body", "command", "arguments"),
    [
        ("PUT rules", {"text": "a", "version": "2"}, "rules-apply", {"text": "a", "version": 2}),
        ("PUT rules", {"text": "a", "replace": True}, "rules-apply", {"text": "a", "replace": True}),
        ("PUT rules", {"text": "a", "confirm_within": "2m"}, "rules-apply", {"text": "a", "trial": 120}),
        ("POST invites", {"tags": ["Server"]}, "invite", {"tags": ["server"]}),
    ],
)
def test_the_fields_of_a_body_become_arguments_for_the_daemon(
    daemon: CannedDaemon, api: Service, operation: str, body: object, command: str, arguments: dict[str, object]
) -> None:
    daemon.answers[command] = {"token": "smeg1.AAAA", "version": 3, "delivered": False}
    daemon.answers["list-names"] = {}
    daemon.answers["rules-loaded"] = {"highest": 3, "loaded": True}
    method, path = operation.split()
    assert api.ask(method, f"{MESH}/{path}", body)[0] in (200, 201)
    sent = [each.arguments for each in daemon.asked if each.name == command][-1]
    assert sent.items() >= {"mesh": "paris", **arguments}.items()


def test_a_phone_searches_in_the_configured_dns_zone(
    daemon: CannedDaemon, api: Service, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = tmp_path / "node.yaml"
    config.write_text("dnsZone: office\n")
    monkeypatch.setattr("smeg.client.configuring.default_config_file", lambda: config)
    daemon.answers["plan"] = {"mesh": {"name": "paris"}, "mtu": 1420}
    daemon.answers["add-static"] = {"name": "phone", "address": "fd00::2", "expires": 1}
    _, phone = api.ask("POST", f"{MESH}/devices", {"name": "phone", "dns": ["fd00::1"]})
    assert "DNS = fd00::1, paris.office\n" in phone["configuration"]


def test_a_query_imports_nothing_from_the_working_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "orjson.py").write_text("raise SystemExit(1)")
    monkeypatch.setenv("PYTHONPATH", str(Path(query.__file__).parents[2]))
    monkeypatch.chdir(tmp_path)
    assert query.evaluate("[].name", [{"name": "d0"}]) == ["d0"]
