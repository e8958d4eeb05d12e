"""Services that start after smeg-node can use this node's addresses in its meshes."""

from __future__ import annotations

import socket
import sys
from pathlib import Path

import pytest

from scenarios.real.hosts import World
from smeg.edges.system.sd_notify import notify
from tests.helpers.nodes import PATIENCE, Node

MANAGER = """
import os, signal, socket, subprocess, sys

with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
    manager.bind("notify")
    environment = {**os.environ, "NOTIFY_SOCKET": os.path.abspath("notify")}
    daemon = subprocess.Popen(["smeg-node", "--config", "node.yaml"], env=environment)
    print(manager.recv(100).decode())
    for address in sys.argv[1:]:
        with socket.socket(socket.AF_INET6) as service:
            service.bind((address, 0))
    daemon.send_signal(signal.SIGINT)
    print(manager.recv(100).decode())
    sys.exit(daemon.wait())
"""
"""Starts the daemon like systemd does for `Type=notify`. When the daemon is ready, it binds these addresses, like a
service that needs them."""


def test_a_daemon_says_that_it_is_ready_when_its_addresses_can_be_bound(world: World) -> None:
    node = Node(world.host("one"), world.wireguard())
    node.start()
    for mesh in ("home", "office"):
        node.call("new-mesh", name=mesh)
    addresses = [node.address(mesh) for mesh in ("home", "office")]
    node.stop()
    assert node.interfaces() == []
    done = node.host.run([sys.executable, "-c", MANAGER, *addresses], timeout=60 * PATIENCE)
    assert done.stdout.split() == ["READY=1", "STOPPING=1"]


@pytest.mark.parametrize("name", ["{}/notify", "@smegmesh{}"])
def test_a_state_reaches_the_socket_of_the_service_manager(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, name: str
) -> None:
    name = name.format(tmp_path)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(name.replace("@", "\0"))
        monkeypatch.setenv("NOTIFY_SOCKET", name)
        notify("READY=1")
        assert manager.recv(100) == b"READY=1"
