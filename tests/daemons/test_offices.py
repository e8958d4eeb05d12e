"""Members advertise the network of an office. It stays reachable when a server there becomes a member itself, and when
one of two routers is unplugged."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from scenarios.real.hosts import World
from tests.daemons.lans import plug
from tests.nodes import Node, make_world, wait_for, wait_for_value

MESH = "home"
OFFICE = "fd07:0:0:7::/64"
SERVER, PRINTER = "fd07:0:0:7::5", "fd07:0:0:7::6"
MASQUERADE = """table ip6 nat {
 chain out { type nat hook postrouting priority 100; oifname lan masquerade; }
}"""


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with make_world() as made:
        yield made


@pytest.fixture(scope="module")
def nodes(world: World) -> dict[str, Node]:
    """`one` and `two` are routers to the office. Like all routers, they also have a default route, which leads
    elsewhere."""
    backend = world.wireguard()
    router = {"advertise": OFFICE, "forwarding": "host"}
    keys: dict[str, dict[str, object]] = {"away": {}, "server": {}, "one": router, "two": router}
    found = {name: Node(world.host(name), backend, **more) for name, more in keys.items()}
    away = found["away"]
    for number, name in enumerate(("one", "two"), 1):
        plug(world, found[name].host, f"fd07:0:0:7::{number}/64")
        found[name].host.run(["ip", "-6", "route", "add", "default", "via", str(away.host.address(6))])
    printer = world.host("printer")
    for host, address in ((found["server"].host, SERVER), (printer, PRINTER)):
        plug(world, host, f"{address}/64")
        host.run(["ip", "-6", "route", "add", "default", "via", "fd07:0:0:7::1"])
    for name in ("away", "server", "one"):
        found[name].start()
    away.call("new-mesh", name=MESH)
    join(found, "one")
    return found


def join(nodes: dict[str, Node], name: str) -> None:
    nodes[name].call("join-mesh", token=nodes["away"].call("invite", mesh=MESH, prefixes=[OFFICE])["token"])


def test_a_server_that_becomes_a_member_is_still_reached_at_its_address_in_the_office(nodes: dict[str, Node]) -> None:
    away, server = nodes["away"], nodes["server"]
    wait_for("the server is reached by way of the office", lambda: away.pings(SERVER), 30)
    server.call("new-mesh", name="lab")
    join(nodes, "server")
    wait_for("it is reached in the mesh", lambda: away.pings(server.address(MESH)), 30)
    wait_for("and still in the office", lambda: away.pings(SERVER), 10)
    wait_for("the printer is reached", lambda: away.pings(PRINTER), 10)
    wait_for("it reaches the others through the mesh", lambda: server.pings(away.address(MESH)), 10)


def test_a_router_without_a_link_to_the_office_leaves_it_to_the_other(world: World, nodes: dict[str, Node]) -> None:
    away = nodes["away"]
    nodes["two"].start()
    join(nodes, "two")
    for name in ("one", "two"):
        nodes[name].host.run(["nft", "-f", "-"], input=MASQUERADE)

    def via() -> str:
        """The router that packets to the office take."""
        said = away.cli("why", PRINTER, check=False).stdout
        return next((name for name in ("one", "two") if f"> {name}" in said), "")

    wait_for("the printer is reached", lambda: away.pings(PRINTER), 30)
    used = via()
    (other,) = {"one", "two"} - {used}
    port = f"office{nodes[used].host.number}"
    world.run(["ip", "link", "set", port, "down"]).check_returncode()
    wait_for("the other one is used", lambda: via() == other and away.pings(PRINTER), 10)
    wait_for_value("the problems", lambda: nodes[used].problems(), ["network-lost"], 10)
    world.run(["ip", "link", "set", port, "up"]).check_returncode()
    wait_for("both are there again", lambda: nodes[used].problems() == [] and via() == used, 20)
