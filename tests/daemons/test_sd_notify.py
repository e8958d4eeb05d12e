"""Services that start after smeg-node can use the addresses, routes and names of its meshes."""

import socket
import sys
from ipaddress import ip_network
from pathlib import Path

import pytest

from scenarios.real.hosts import World
from smeg.edges.system.sd_notify import notify
from tests.helpers.nodes import PATIENCE, Node, need_rewriting, start_mesh, wait_for

MANAGER = """
import os, signal, socket, subprocess, sys

with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
    manager.bind("notify")
    environment = {**os.environ, "NOTIFY_SOCKET": os.path.abspath("notify")}
    daemon = subprocess.Popen(["smeg-node", "--config", "node.yaml"], env=environment)
    print(manager.recv(100).decode())
    os.kill(daemon.pid, signal.SIGSTOP)
    subprocess.run(["sh", "-c", sys.argv[1]])
    os.kill(daemon.pid, signal.SIGCONT)
    daemon.send_signal(signal.SIGINT)
    print(manager.recv(100).decode())
    sys.exit(daemon.wait())
"""
"""Starts the daemon like systemd does for `Type=notify`. When it is ready, it is frozen while a command runs."""


@pytest.mark.slow
def test_a_ready_daemon_has_set_up_addresses_routes_and_names_without_any_other_member(world: World) -> None:
    router = Node(world.host("router"), world.wireguard())
    node = Node(world.host("one"), world.wireguard(), hostsFile="/run/home/hosts")
    (node.host.folder / "hosts").touch()
    need_rewriting(router.host)
    subnets = ["192.168.77.0/24", "2001:db8:77::/64"]
    router.host.run(["sh", "-ec", "ip link add lan up type veth peer name far; ip link set far up"])
    start_mesh([router, node], "home")
    for subnet in subnets:
        router.host.run(["ip", "address", "add", str(ip_network(subnet)[1]) + subnet[-3:], "dev", "lan"])
        router.cli("share", subnet)
    node.call("new-mesh", name="office")
    look = "ip -brief address show -tentative; ip route show table all; cat hosts"
    wait_for("the routes", lambda: all(each in node.host.run(["sh", "-c", look]).stdout for each in subnets), 20)
    needed = [*subnets, "router.home.smeg", "one.office.smeg", f"{node.members('home')['one']['ipv4']}/32"]
    needed += [f"{node.address(mesh)}/" for mesh in ("home", "office")]
    node.stop()
    router.stop()
    assert node.interfaces() == []
    seen = node.host.run([sys.executable, "-c", MANAGER, look], timeout=60 * PATIENCE).stdout
    assert [each for each in (*needed, "READY=1", "STOPPING=1") if each not in seen] == []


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
