"""Two servers have a private link beside the internet. A third member reaches only their public addresses."""

import pytest

from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.long
PUBLIC, PRIVATE = "203.0.113.{}", "192.168.50.{}"
ON_THE_INTERNET = """
ip address flush dev eth0 scope global
ip address add {address}/32 dev eth0
ip route add default dev eth0
sysctl net.ipv4.conf.all.arp_ignore=1
"""
ON_THE_PRIVATE_LINK = """
ip link add lan up type veth peer name {port} netns 1
ip address add {address}/24 dev lan
"""


def wait_for_endpoints(node, *addresses):
    def endpoints():
        words = node.host.run(["wg", "show", "smeg-home", "endpoints"]).stdout.split()
        return {word.partition(":")[0] for word in words if ":" in word}

    wait_for_value(f"the endpoints that {node.name} uses", endpoints, set(addresses), 20)


def test_servers_that_publish_both_addresses_use_the_private_link_until_it_fails():
    with make_world() as world:
        hosts = [world.host(name) for name in ("one", "two", "outside")]
        for host in hosts:
            host.run(["sh", "-ec", ON_THE_INTERNET.format(address=PUBLIC.format(host.number))])
        world.run(["ip", "link", "add", "private", "up", "type", "bridge"]).check_returncode()
        for host in hosts[:2]:
            host.run(["sh", "-ec", ON_THE_PRIVATE_LINK.format(port=host.name, address=PRIVATE.format(host.number))])
            world.run(["ip", "link", "set", host.name, "master", "private", "up"]).check_returncode()
        one, two, outside = nodes = [Node(host, world.wireguard(), publicEndpoint=None) for host in hosts]
        start_mesh(nodes, "home")
        address = two.address("home")
        wait_for_endpoints(one, PUBLIC.format(2), PUBLIC.format(3))

        for node in (one, two):
            node.reconfigure(publicEndpoint=[each.format(node.host.number) for each in (PRIVATE, PUBLIC)])
        wait_for_endpoints(one, PRIVATE.format(2), PUBLIC.format(3))
        wait_for("both reach the second server", lambda: one.pings(address) and outside.pings(address), 20)
        wait_for_endpoints(one, PRIVATE.format(2), PUBLIC.format(3))

        world.run(["ip", "link", "set", "one", "nomaster"]).check_returncode()
        wait_for("the servers reach each other without the link", lambda: one.pings(address), 20)
        wait_for_endpoints(one, PUBLIC.format(2), PUBLIC.format(3))
