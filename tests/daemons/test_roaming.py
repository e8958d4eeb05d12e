"""A laptop's default route moves to another address, while the former one stays assigned."""

from collections import namedtuple

import pytest

from scenarios.real.hosts import address
from scenarios.real.nat import FIREWALL
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
Peer = namedtuple("Peer", "key preshared endpoint allowed handshake received sent keepalive")
DEAD_UPLINK = """
table inet uplink {{
  chain out {{
    type filter hook postrouting priority 0
    oifname "eth0" {ip} saddr != {source} meta l4proto {{ tcp, udp }} drop
  }}
}}
"""
COUNT_HANDSHAKES = """
table inet count {
  counter handshakes { }
  chain out {
    type filter hook output priority 0
    udp sport 51820 @th,64,8 { 1, 2 } counter name handshakes
  }
}
"""
"""The first octet of WireGuard's initiations is 1, and that of its responses is 2."""


def use_as_source(host, family, source):
    """Add an address without a subnet, and make it the source address of the default route."""
    host.run(["ip", "address", "add", str(source), "dev", "eth0", *(["nodad"] if family == 6 else [])])
    host.run(["ip", f"-{family}", "route", "replace", "default", "dev", "eth0", "src", str(source)])


def has_sent_handshake(host):
    return "packets 0 " not in host.run(["nft", "list counter inet count handshakes"]).stdout


def peer_at(node, host_address):
    """The row of `wg show dump` for the peer whose endpoint has this address, or None."""
    rows = (line.split() for line in node.host.run(["wg", "show", f"smeg-{MESH}", "dump"]).stdout.splitlines()[1:])
    peers = (Peer(*row) for row in rows)
    return next((peer for peer in peers if peer.endpoint.rpartition(":")[0].strip("[]") == str(host_address)), None)


@pytest.mark.parametrize("family", [4, 6])
@pytest.mark.long
def test_a_direct_path_is_left_before_it_times_out_and_punched_again(family) -> None:
    need("nft")
    ip = "ip" if family == 4 else "ip6"
    with make_world() as world:
        server = Node(world.host("server"), world.wireguard(), family)
        hosts = world.host("laptop"), world.host("desktop")
        laptop, desktop = (Node(host, world.wireguard(), role="client", publicEndpoint=None) for host in hosts)
        first, admitted, blocked = laptop.host.address(family), address(200, family), address(201, family)
        laptop.host.run(["ip", "address", "flush", "dev", "eth0", "scope", "global"])
        use_as_source(laptop.host, family, first)
        for host in hosts:
            host.run(["nft", "-f", "-"], input=FIREWALL)
        start_mesh([server, laptop, desktop], MESH)
        target = desktop.address(MESH)

        def laptops_tunnel():
            return peer_at(laptop, desktop.host.address(family))

        def is_direct_from(source) -> bool:
            is_answered = laptop.pings(target)
            tunnel = laptops_tunnel()
            # A relayed tunnel has no keepalive, even if it has roamed.
            has_switched = tunnel is not None and tunnel.keepalive != "off"
            return is_answered and has_switched and peer_at(desktop, source) is not None

        def has_polled_after(received) -> bool:
            laptop.pings(target)
            return laptop.members(MESH)[desktop.name]["received"] > received

        wait_for("the path is direct", lambda: is_direct_from(first), 60)
        received = int(laptops_tunnel().received)
        wait_for("a poll has noted the path's source address", lambda: has_polled_after(received), 10)

        # The path works from both addresses, so it cannot time out. Only a move to the relay replaces its session.
        desktop.host.run(["nft", f"insert rule inet filter in {ip} saddr {admitted} accept"])
        desktop.host.run(["nft", "-f", "-"], input=COUNT_HANDSHAKES)
        use_as_source(laptop.host, family, admitted)
        wait_for("the path is left", lambda: laptop.pings(target) and has_sent_handshake(desktop.host), 10)
        # The desktop probes both addresses, and WireGuard answers from the one that was asked.
        wait_for("the path is direct again", lambda: is_direct_from(admitted) or is_direct_from(first), 60)

        laptop.host.run(["nft", "-f", "-"], input=DEAD_UPLINK.format(ip=ip, source=blocked))
        # An address that the laptop had before would have been probed, and so be open in the desktop's firewall.
        use_as_source(laptop.host, family, blocked)
        wait_for("the firewall is punched", lambda: is_direct_from(blocked), 60)
