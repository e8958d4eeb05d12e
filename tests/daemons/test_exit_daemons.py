"""A mesh of two hosts. One of them uses the other as its exit, and reaches a host outside the mesh through it.

Transfers work over a link with a smaller MTU than both ends believe. Once the exit is given up, nothing of it is left.
"""

import sys

import pytest

from scenarios.real.hosts import Host, World
from smeg.model.host_setup.kernel_routing import PROTOCOL
from tests.daemons.internet_routes import WEB, interface_to, ip, pings
from tests.helpers.nodes import PATIENCE, Node, all_at_once, left_over, wait_for

pytestmark = pytest.mark.slow

MESH = "oslo"
LINK = 1400
"""The MTU of the link in bytes. With the default MTU of the meshes, the packets of a tunnel have up to 1,500 bytes."""
PORT, BYTES = 7007, 200_000
SERVE = f"""
import socketserver

class Back(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(self.rfile.read({BYTES}))

class Server(socketserver.ThreadingTCPServer):
    address_family = socketserver.socket.AF_INET6

Server(("::", {PORT}), Back).serve_forever()
"""
"""A server that sends back all that it gets."""
TRANSFER = f"""
import socket

with socket.create_connection(("{WEB}", {PORT}), 10) as connection:
    connection.sendall(bytes({BYTES}))
    left = {BYTES}
    while left:
        received = len(connection.recv(left))
        assert received
        left -= received
"""


def transfers(host: Host) -> bool:
    """Whether `BYTES_PER_UNIT` bytes reach the server outside and come back."""
    return host.run([sys.executable, "-IS", "-c", TRANSFER], check=False, timeout=60 * PATIENCE).returncode == 0


def mtu_to(host: Host, address: str) -> int:
    """The MTU of the route to this address, or 0 if the route has none."""
    words = ip(host, "route", "get", address).split()
    return int(words[words.index("mtu") + 1]) if "mtu" in words else 0


ExitMesh = tuple[Node, Node, Host]
"""The node that uses the exit, the exit, and the host outside, which has the address `WEB`."""


@pytest.fixture(scope="module")
def mesh(world: World) -> ExitMesh:
    backend = world.wireguard()
    near = Node(world.host("near"), backend, 6, acceptDefaults=True)
    exit_node = Node(world.host("exit"), backend, 6, advertiseDefaults=True, forwarding="host")
    web = world.host("web")
    ip(web, "address", "add", f"{WEB}/128", "dev", "lo")
    ip(exit_node.host, "route", "add", f"{WEB}/128", "via", str(web.address(6)))
    all_at_once(node.start for node in (near, exit_node))
    near.call("new-mesh", name=MESH)
    exit_node.call("join-mesh", token=near.call("invite", mesh=MESH, exit=True)["token"])
    ip(web, "route", "add", f"{near.address(MESH)}/128", "via", str(exit_node.host.address(6)))
    wait_for("somebody outside is pinged through the exit", lambda: pings(near.host, WEB), 20)
    return near, exit_node, web


def test_much_comes_and_goes_through_an_exit_over_a_link_that_drops_large_packets(world: World, mesh: ExitMesh) -> None:
    near, _, web = mesh
    web.start([sys.executable, "-IS", "-c", SERVE])
    wait_for("much gets through", lambda: transfers(near.host), 20)
    # The MTU changes at the switch. That is a bridge, so it drops packets that are too large without an ICMP error.
    world.run(["ip", "link", "set", near.host.link, "mtu", str(LINK)])
    wait_for("much gets through again", lambda: transfers(near.host), 60)
    # A transfer may end before the MTU of the path has been measured.
    wait_for("the route has the size that its path takes", lambda: 0 < mtu_to(near.host, WEB) < LINK, 60)
    world.run(["ip", "link", "set", near.host.link, "mtu", "1500"])


def test_a_default_route_through_an_exit_outlives_a_kill_and_goes(mesh: ExitMesh) -> None:
    near, exit_node, _ = mesh
    assert interface_to(near.host, WEB).startswith("smeg-")
    assert exit_node.host.run(["cat", "/proc/sys/net/ipv6/conf/all/forwarding"]).stdout == "1\n"
    for node in (exit_node, near):
        wait_for("no problem is left", lambda node=node: node.call("status")["problems"] == [], 10)
    for node in (near, exit_node):
        assert "exit-ipv6-only" in {note["code"] for note in node.call("status")["notes"]}
    (mtu,) = (row["message"] for row in near.ask("doctor")["checks"] if row["check"] == "mtu")
    assert "smeg-" not in mtu, "packets of the tunnel do not go through the exit"

    monitor = near.host.start(["ip", "-6", "-o", "monitor", "rule", "route"], log=near.host.folder / "monitor.log")
    near.kill9()
    wait_for("the tunnel outlives the daemon", lambda: pings(near.host, WEB), 3)
    before = len(near.log())
    near.start()
    wait_for("the mesh works again", lambda: "mesh-works" in near.log()[before:], 20)
    wait_for("it knows the exit", lambda: near.states(MESH)["exit"] == "alive", 20)
    monitor.terminate()
    monitor.wait(10)
    deleted = [
        line for line in monitor.log.read_text().splitlines() if "Deleted" in line and f"proto {PROTOCOL}" in line
    ]
    assert deleted == [], "its default route is never gone"
    # systemd-networkd may remove the rules in the same way.
    ip(near.host, "rule", "flush", "proto", str(PROTOCOL))
    wait_for("the rules are back", lambda: pings(near.host, WEB), 10)

    for node in (near, exit_node):
        node.stop()
        node.cli("exit", "off", "--config", "node.yaml")
        assert left_over(node) == []
