"""With real daemons: the routes that `share` prints link two sites at their real addresses."""

import re
from ipaddress import ip_network

import pytest

from tests.daemons.lans import plug
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, wait_for, wait_until_all_alive

pytestmark = pytest.mark.long


@pytest.mark.parametrize("subnets", [("192.168.10.0/24", "192.168.20.0/24"), ("fd10::/64", "fd20::/64")])
def test_the_printed_routes_link_two_sites_without_translation(subnets: tuple[str, str]) -> None:
    with make_world() as world:
        need("nft", "ping")
        sites = dict(zip(("office", "shop"), map(ip_network, subnets), strict=True))
        gates = {name: Node(world.host(name), world.wireguard()) for name in sites}
        phones = {name: world.host(f"{name}-phone") for name in sites}
        for name, subnet in sites.items():
            plug(world, gates[name].host, f"{subnet[2]}/{subnet.prefixlen}", name)
            plug(world, phones[name], f"{subnet[5]}/{subnet.prefixlen}", name)
            gates[name].start()
        office, shop = gates.values()
        office.cli("new-mesh", "home")
        shop.call("join-mesh", token=office.call("invite", mesh="home")["token"])
        wait_until_all_alive([office, shop], "home")
        office.cli("grant", "shop", "--prefix", subnets[1])
        wait_for("the grant arrives", lambda: shop.call("shares", networks=subnets[1:])["meshes"][0]["may_share"], 30)

        def share(name: str) -> list[str]:
            said = gates[name].cli("share", str(sites[name]), "--both-ways", "--no-translate").stderr
            return re.findall(r"static route: (.+)", said)

        for name in sites:
            share(name)
        for name, gate in gates.items():
            wait_for("both sites are known", lambda gate=gate: len(gate.call("shares")["shares"]) == 2, 30)
            for route in share(name):
                phones[name].run(["ip", "route", "add", *route.split()])
        ping = ["ping", "-c1", "-W1", str(sites["office"][5])]
        wait_for("the phones reach each other", lambda: phones["shop"].run(ping, check=False).returncode == 0, 30)
