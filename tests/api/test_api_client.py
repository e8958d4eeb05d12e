"""`smeg-cli web` gives the API token only to a process that may know it."""

import os
import socket
from unittest.mock import Mock

import pytest

from smeg.client.api_client import ApiClient
from smeg.errors import LocalError
from tests.edges.transports import free_port

NOBODY = 65534


def error_of(port, file):
    with pytest.raises(LocalError) as caught:
        ApiClient(port, file, timeout=1).request("GET", "/web")
    return caught.value.problem.code


def test_a_service_that_does_not_run_is_reported(tmp_path):
    assert error_of(free_port(), tmp_path / "token") == "api-not-running"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can listen as another user")
def test_another_user_at_the_port_does_not_get_the_token(tmp_path):
    (tmp_path / "token").write_text("t" * 43)
    os.seteuid(NOBODY)
    try:
        listening = socket.create_server(("127.0.0.1", 0))
    finally:
        os.seteuid(0)
    with listening:
        assert error_of(listening.getsockname()[1], tmp_path / "token") == "api-of-another-user"


@pytest.mark.parametrize("body", [b'{"detail": "Not Found"}', b'{"error": "no"}', b"[]"])
def test_the_error_of_another_service_is_reported(tmp_path, monkeypatch, body):
    (tmp_path / "token").write_text("t" * 43)
    connection = Mock(getresponse=lambda: Mock(status=404, read=lambda: body))
    monkeypatch.setattr("smeg.client.api_client.HTTPConnection", Mock(return_value=connection))
    with socket.create_server(("127.0.0.1", 0)) as listening:
        assert error_of(listening.getsockname()[1], tmp_path / "token") == "api-failed"
