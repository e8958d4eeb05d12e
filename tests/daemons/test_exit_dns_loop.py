"""An exit node resolves names at a member, such as a Pi-hole, which itself uses that exit node."""

from functools import partial

import pytest

from tests.daemons.host_resolvers import DNSMASQ, own_resolvers, sh
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.long

CHOSEN, PUBLIC_DNS, UPSTREAM_6, HOME_ROUTER = "203.0.113.1", "203.0.113.53", "2001:db8:53::1", "192.168.77.1"
"""The first three answer on the internet, each with its own text."""


def answerer(host, server):
    command = ["dig", "+short", "+time=2", "+tries=1", f"@{server}", "who.example.org", "TXT"]
    return host.run(command, check=False).stdout.strip().strip('"')


def test_the_dns_server_of_an_exit_node_can_use_that_exit_node():
    need("dig", "dnsmasq")
    with make_world() as world:
        vps, hole = (Node(world.host(name), world.wireguard(), publicDns=PUBLIC_DNS) for name in ("vps", "hole"))
        internet = world.host("internet")
        for address in (CHOSEN, PUBLIC_DNS, UPSTREAM_6):
            sh(internet, f"ip address add {address} dev lo")
            options = f"--listen-address={address}", "--bind-dynamic", f"--txt-record=who.example.org,{address}"
            internet.start([*DNSMASQ.split(), *options])
        for node in (vps, hole):
            own_resolvers(node.host, PUBLIC_DNS)
            for family in (4, 6):
                sh(node.host, f"ip -{family} route add default via {internet.address(family)}")
        start_mesh([vps, hole], "home")
        options = "--cache-size=0", f"--server={CHOSEN}", "--except-interface=lo", "--bind-dynamic"
        hole.host.start([*DNSMASQ.split(), *options])
        vps.ask("name", "add", "dns", "--served-by=hole", "--port=53")
        vps.ask("exit", "offer")
        wait_for("hole uses the exit node", lambda: hole.cli("exit", "use", "vps", check=False).returncode == 0, 30)

        (service,) = vps.call("shares", mesh="home")["service_addresses"]
        ipv6 = vps.members("home")["hole"]["address"]
        for resolver in (service["address"], vps.ipv4_of("home", "hole"), ipv6):
            sh(vps.host, f"echo nameserver {PUBLIC_DNS} >/etc/resolv.conf")
            wait_for_value("a plain user", partial(answerer, hole.host, UPSTREAM_6), PUBLIC_DNS, 30)

            sh(vps.host, f"echo nameserver {resolver} >/etc/resolv.conf")
            wait_for_value("the original server", partial(answerer, hole.host, UPSTREAM_6), UPSTREAM_6, 30)
            wait_for_value("the exit node's own query", partial(answerer, vps.host, resolver), CHOSEN, 30)
            wait_for_value("a server out of reach", partial(answerer, hole.host, HOME_ROUTER), PUBLIC_DNS, 10)
