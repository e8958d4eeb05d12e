"""Two clients that have no direct path run an overlay over the mesh, as flannel does. Each then reaches an address of
the other, but only through their own tunnel. That tunnel must not take the address as its endpoint."""

import sys

import pytest

from actors.paths.direct_paths import PROBE_TIMEOUT
from tests.daemons.clients import MESH, Clients
from tests.daemons.firewall_rules import NOTHING_FROM
from tests.helpers.nodes import make_world, wait_for

pytestmark = pytest.mark.long
INTERFACE = f"smeg-{MESH}"
PINGS = round(5 * 2 * PROBE_TIMEOUT)
"""Five pings a second, for longer than an attempt at a direct path takes."""
IN_USERSPACE = """
import fcntl, os, select, socket, struct, sys
tun = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tun, 0x400454CA, struct.pack("16sH", b"overlay", 0x1001))  # TUNSETIFF, IFF_TUN | IFF_NO_PI
wire = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
wire.bind(("::", 8285))
for _ in range(100_000):
    for ready in select.select([tun, wire], [], [], 1)[0]:
        try:
            wire.sendto(os.read(tun, 2000), (sys.argv[1], 8285)) if ready == tun else os.write(tun, wire.recv(2000))
        except OSError:
            pass
"""


def add_overlay(node, number, own, other, kind):
    run = node.host.run
    if kind == "vxlan":
        options = f"id 1 dev {INTERFACE} local {own} remote {other} dstport 8472"
        run(["ip", "link", "add", "overlay", "type", "vxlan", *options.split()])
    else:
        node.host.start([sys.executable, "-c", IN_USERSPACE, other])
        wait_for("the overlay is there", lambda: "overlay" in run(["ip", "link"]).stdout, 10)
    run(["ip", "address", "add", f"172.20.0.{number}/24", "dev", "overlay"])
    run(["ip", "link", "set", "overlay", "up"])


def packets_sent(node):
    return int(node.host.run(["cat", f"/sys/class/net/{INTERFACE}/statistics/tx_packets"]).stdout)


@pytest.mark.parametrize("uses_exit", [False, True], ids=["alone", "beside an exit"])
@pytest.mark.parametrize("kind", ["vxlan", "userspace"])
def test_a_tunnel_does_not_run_through_an_overlay_that_it_carries(kind, uses_exit):
    with make_world() as world:
        mesh = Clients(world)
        for nat, other_nat in zip(mesh.nats, reversed(mesh.nats), strict=True):
            nat.router.run(["nft", NOTHING_FROM.format(other_nat.outside)])
        one, two = mesh.clients
        if uses_exit:
            mesh.peers[0].cli("exit", "offer")
            wait_for("it uses the exit", lambda: two.cli("exit", "use", check=False).returncode == 0, 30)
        add_overlay(one, 1, mesh.addresses[one.name], mesh.addresses[two.name], kind)
        add_overlay(two, 2, mesh.addresses[two.name], mesh.addresses[one.name], kind)
        wait_for("the overlay works", lambda: one.pings("172.20.0.2"), 30)

        before = packets_sent(one)
        one.host.run(["ping", "-q", "-i0.2", f"-c{PINGS}", "172.20.0.2"], timeout=PINGS)
        assert packets_sent(one) - before < 5 * PINGS
        for node, other in ((one, two), (two, one)):
            assert "172.20.0." not in node.host.run(["wg", "show", INTERFACE, "endpoints"]).stdout
            assert node.members(MESH)[other.name]["path"] == "relay"
        wait_for("the overlay works in both directions", lambda: two.pings("172.20.0.1"), 10)
