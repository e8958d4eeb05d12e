"""A daemon works without a configuration file. It goes on when its terminal closes, and finds a file that is written
later."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from scenarios.real.hosts import Host
from tests.daemons.fresh import fresh
from tests.helpers.left_out import need_namespaces
from tests.helpers.loopback import PROGRAMS
from tests.helpers.nodes import Node, daemon_answers, make_world, wait_for

ON_A_TERMINAL = """
import os, pty, sys
pid, terminal = pty.fork()
if not pid:
    os.execvp("smeg-node", ["smeg-node", "--state-dir", "/run/home/state"])
sys.stdin.read()
"""
"""Starts a daemon in the foreground of a terminal, which closes with standard input."""


@pytest.fixture
def host() -> Iterator[Host]:
    with make_world() as world:
        world.wireguard()
        yield fresh(world, "one")


def test_a_daemon_goes_on_when_its_terminal_closes(host: Host) -> None:
    node = Node(host, "auto")
    terminal = host.converse([sys.executable, "-c", ON_A_TERMINAL])
    wait_for("the daemon answers", lambda: daemon_answers(host), 30)
    wait_for("it is healthy", lambda: node.call("status")["healthy"], 30)
    terminal.communicate()
    node.call("new-mesh", name="home")
    with pytest.raises(Exception, match="no configuration file"):
        node.call("reload")
    assert node.call("status")["problems"] == []
    assert node.ask_in_process("members")["mesh"]["name"] == "home"


def test_the_usual_file_is_read_as_soon_as_it_exists(tmp_path: Path) -> None:
    environment = {**os.environ, "XDG_CONFIG_HOME": str(tmp_path), "HOME": str(tmp_path)}

    def check() -> subprocess.CompletedProcess[str]:
        argv = [PROGRAMS / "smeg-node", "--check"]
        if os.geteuid() == 0:
            # For root, the program would read the configuration of this machine. In a user namespace without a mapping
            # it does not run as root.
            need_namespaces("--user")
            argv = ["unshare", "--user", *argv]
        return subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=60, check=False)

    file = tmp_path / "smegmesh" / "node.yaml"
    file.parent.mkdir()
    file.write_text("mtu: 12\n")
    assert f"{file}:1: mtu" in check().stderr
