"""Members advertise the network of an office. It stays reachable when a server there becomes a member itself, and when
one of two routers is unplugged."""

import pytest

from scenarios.real.hosts import World
from tests.daemons.lans import plug
from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value

pytestmark = pytest.mark.long

MESH = "home"
OFFICE = "fd07:0:0:7::/64"
GATEWAY = "fd07:0:0:7::1"
SERVER = "fd07:0:0:7::5"
PRINTER = "fd07:0:0:7::6"
ROUTER = {"advertise": OFFICE, "forwarding": "host"}
MASQUERADE = """table ip6 nat {
 chain out { type nat hook postrouting priority 100; oifname lan masquerade; }
}"""


@pytest.fixture(scope="module")
def nodes(world: World) -> dict[str, Node]:
    """`one` is a router to the office, and `two` a server there. Both also have a default route."""
    backend = world.wireguard()
    away, two = (Node(world.host(name), backend) for name in ("away", "two"))
    one = Node(world.host("one"), backend, **ROUTER)
    printer = world.host("printer")
    plug(world, one.host, f"{GATEWAY}/64")
    one.host.run(["ip", "-6", "route", "add", "default", "via", str(away.host.address(6))])
    for host, address in ((two.host, SERVER), (printer, PRINTER)):
        plug(world, host, f"{address}/64")
        host.run(["ip", "-6", "route", "add", "default", "via", GATEWAY])
    made = {node.name: node for node in (away, one, two)}
    all_at_once(node.start for node in made.values())
    away.call("new-mesh", name=MESH)
    join(made, "one")
    return made


def join(nodes: dict[str, Node], name: str) -> None:
    nodes[name].call("join-mesh", token=nodes["away"].call("invite", mesh=MESH, prefixes=[OFFICE])["token"])


def test_a_server_that_becomes_a_member_is_still_reached_at_its_address_in_the_office(nodes: dict[str, Node]) -> None:
    away, server = nodes["away"], nodes["two"]
    wait_for("the server is reached by way of the office", lambda: away.pings(SERVER), 30)
    server.call("new-mesh", name="lab")
    join(nodes, "two")
    wait_for("it is reached in the mesh", lambda: away.pings(server.address(MESH)), 30)
    wait_for("and still in the office", lambda: away.pings(SERVER), 10)
    wait_for("the printer is reached", lambda: away.pings(PRINTER), 10)
    wait_for("it reaches the others through the mesh", lambda: server.pings(away.address(MESH)), 10)


def test_a_router_without_a_link_to_the_office_leaves_it_to_the_other(world: World, nodes: dict[str, Node]) -> None:
    away = nodes["away"]
    nodes["two"].host.run(["ip", "-6", "route", "replace", "default", "via", str(away.host.address(6))])
    nodes["two"].reconfigure(**ROUTER)
    for name in ("one", "two"):
        nodes[name].host.run(["nft", "-f", "-"], input=MASQUERADE)

    def via() -> str:
        """The router that packets to the office take."""
        steps = away.call("why", destination=PRINTER)["steps"]
        return next((step["to"] for step in steps if step["to"] in ("one", "two")), "")

    def routers() -> set[str]:
        return {row["via"] for row in away.call("routes")["routes"] if row["prefix"] == OFFICE}

    wait_for_value("the routers", routers, {"one", "two"}, 30)
    wait_for("the printer is reached", lambda: away.pings(PRINTER), 30)
    used = via()
    (other,) = {"one", "two"} - {used}
    port = f"office{nodes[used].host.number}"
    world.run(["ip", "link", "set", port, "down"]).check_returncode()
    wait_for("the other one is used", lambda: via() == other and away.pings(PRINTER), 10)
    wait_for_value("the problems", lambda: nodes[used].problems(), ["network-lost"], 10)
    world.run(["ip", "link", "set", port, "up"]).check_returncode()
    wait_for("both are there again", lambda: nodes[used].problems() == [] and via() == used, 20)
