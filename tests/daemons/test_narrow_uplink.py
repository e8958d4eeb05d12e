"""A host whose own uplink has a small MTU. The kernel fragments probes there, but refuses batches of large packets."""

import json
import sys
from pathlib import Path

import pytest

from tests.daemons.narrow_links import routes_with_mtu
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value
from tests.path_matrix import transfer

MESH = "home"
TRANSFER = [sys.executable, "-c", Path(transfer.__file__).read_text()]


def route_mtus(node, addresses):
    """The MTU that the kernel uses for each address. None if it is that of the interface."""
    routes = (node.host.run(["ip", "-j", "route", "get", address]).stdout for address in addresses)
    return [json.loads(route)[0].get("metrics", [{}])[0].get("mtu") for route in routes]


def batch_size(node):
    (interface,) = node.interfaces()
    return json.loads(node.host.run(["ip", "-j", "-d", "link", "show", interface]).stdout)[0]["gso_max_segs"]


@pytest.mark.parametrize(("family", "fitting"), [(4, 1392), pytest.param(6, 1376, marks=pytest.mark.long)])
def test_routes_follow_the_uplink_and_files_arrive(family, fitting):
    with make_world() as world:
        backend = world.wireguard()
        sender, server = (Node(world.host(name), backend, family) for name in ("sender", "server"))
        for node in sender, server:  # Otherwise the tunnel might move to the other family.
            node.host.run(["ip", "-6" if family == 4 else "-4", "address", "flush", "dev", "eth0"])
        start_mesh([sender, server], MESH)
        sender.call("set-ipv4", mesh=MESH, range="172.20.0.0/16")
        server.host.start(TRANSFER, log=server.host.folder / "transfer.log")
        addresses = [server.address(MESH), sender.ipv4_of(MESH, "server")]
        wait_for("they ping each other", lambda: all(map(sender.pings, addresses)), 30)
        assert routes_with_mtu(sender.host) == []

        def mtus_under_traffic():
            sender.pings(addresses[0])
            return route_mtus(sender, addresses)

        def reported_mtu():
            """None until the daemon has read a reply to its echo requests."""
            sender.pings(addresses[0])
            return sender.members(MESH)["server"].get("packet_size")

        for link_mtu, expected in (1460, fitting), (1300, 1280):
            # Only the route is narrow, so the server's packets arrive, and the probes find nothing.
            to_server = str(server.host.address(family))
            sender.host.run(["ip", "route", "replace", to_server, "dev", "eth0", "mtu", str(link_mtu)])
            wait_for_value("the routes' MTUs", mtus_under_traffic, [expected, expected], 15)
            assert (batch_size(sender) == 1) == (backend == "userspace" and link_mtu == 1300)
            assert sender.host.run([*TRANSFER, *addresses], input="").stdout.split() == ["connected", "tcp", "udp"]
            wait_for_value("the reported MTU", reported_mtu, expected, 10)
