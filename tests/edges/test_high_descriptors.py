"""A peer with a thousand clients has descriptors that are too high for select(2)."""

import re
import socket
import sys
from pathlib import Path

import pytest

from smeg.edges.system.sockets import is_readable
from tests.edges.crowded import SELECT_LIMIT, crowded
from tests.helpers.nodes import make_world

ROOT = Path(__file__).parents[2]
USES_SELECT = re.compile(r"\bselect\.select\b|\bfrom select import\b.*\bselect\b|\bSelectSelector\b")
PING = f"""
import sys; sys.path.insert(0, {str(ROOT)!r})
from smeg.edges.underlay.pings import ping_once
from tests.edges.crowded import crowded
with crowded():
    assert ping_once("::1", 60.0) is not None
"""


def test_a_socket_with_a_high_descriptor_is_waited_for() -> None:
    with crowded():
        sender, receiver = socket.socketpair()
    with sender, receiver:
        assert receiver.fileno() >= SELECT_LIMIT
        assert not is_readable(receiver, 0)
        sender.send(b"x")
        assert is_readable(receiver, 60.0)


@pytest.mark.slow
def test_a_ping_is_answered_at_a_high_descriptor() -> None:
    with make_world() as world:
        done = world.host("a").run([sys.executable, "-c", PING], check=False, timeout=120)
    assert done.returncode == 0, done.stderr


@pytest.mark.slow
def test_no_code_of_the_daemon_uses_select() -> None:
    files = [*(ROOT / "actors").rglob("*.py"), *(ROOT / "smeg").rglob("*.py")]
    # The command line waits only for its terminal.
    of_daemon = [file for file in files if not file.is_relative_to(ROOT / "smeg/cli")]
    assert [file.name for file in of_daemon if USES_SELECT.search(file.read_text())] == []
