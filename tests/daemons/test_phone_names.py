"""The README's `device add phone`, without any option, on real tunnels."""

from functools import partial

import pytest

from tests.daemons.host_resolvers import own_resolvers, sh
from tests.daemons.natted import Nat
from tests.daemons.phones import Phone
from tests.daemons.public_dns import PUBLIC_DNS, SITE, SITE_NAME, android_finds, linux_finds, start_public_dns
from tests.helpers.nodes import Node, all_at_once, make_world, wait_for, wait_for_value

pytestmark = pytest.mark.slow

PUBLIC = "203.0.113.7"


def test_a_phone_finds_mesh_names_and_public_names_whoever_has_added_it():
    with make_world() as world:
        server = Node(world.host("server"), world.wireguard(), publicEndpoint=PUBLIC, publicDns=PUBLIC_DNS)
        home, phone = Nat(world, 1, world.host("laptop")), Phone(world)
        laptop = Node(home.host, world.wireguard(), role="client", publicEndpoint=None)
        sh(server.host, f"ip address add {PUBLIC}/32 dev eth0")
        for router in (home.router, phone.nat.router):
            sh(router, f"ip route add {PUBLIC} via {server.host.address(4)}")
        # Newer versions of wireguard-go answer from the route's source address, not from the one that was asked.
        sh(server.host, f"ip route add {phone.nat.router.address(4)} dev eth0 src {PUBLIC}")
        start_public_dns(world, server.host, phone.nat.router)
        own_resolvers(server.host, PUBLIC_DNS)
        all_at_once(node.start for node in (server, laptop))
        server.call("new-mesh", name="home")
        laptop.call("join-mesh", token=server.call("invite", mesh="home")["token"])
        server.cli_in_process("admin", "add", "laptop")
        wait_for("the laptop is an admin", lambda: laptop.cli_in_process("invite", check=False).exit_code == 0, 30)

        for admin in (server, laptop):
            phone.up(admin.ask_in_process("device", "add", f"phone-of-{admin.name}")["configuration"])
            addresses = {SITE_NAME: SITE, "server.home.smeg": server.ipv4_of("home", "server")}
            for finds in (linux_finds, android_finds):
                for name, address in addresses.items():
                    what = f"{finds.__name__} {name} with the file of {admin.name}"
                    wait_for_value(what, partial(finds, phone, name), address, 20)
