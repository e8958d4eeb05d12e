"""Three hosts behind a home router and one outside, whose configuration sets no role.

The hosts at home become clients by themselves. They still talk to each other directly, even while the router has no
connection to the outside. A host becomes a peer if it is needed as one, or if its user says so.
"""

from collections.abc import Iterator
from ipaddress import IPv4Address

import pytest

from scenarios.real.hosts import World
from scenarios.real.nat import INSIDE
from tests.daemons.firewall_rules import FORWARD
from tests.daemons.natted import Nat
from tests.daemons.pings import Pings
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
MOVING = 80
"""Pings that may be lost while the hosts become clients, of ten a second. They do not change all at once, so one of
them may use another as its relay for a moment. WireGuard repeats a lost handshake after five seconds."""


class Home:
    def __init__(self, world: World) -> None:
        backend = world.wireguard()
        self.nat = Nat(world, 1)
        hosts = [self.nat.host, world.host("c2"), world.host("c3")]
        for host in hosts[1:]:
            self.nat.add_host(host)
        self.server, *self.inner = (
            Node(host, backend, role=None, publicEndpoint=None) for host in (world.host("server"), *hosts)
        )
        all_at_once(node.start for node in (self.server, *self.inner))
        form_mesh([self.server, self.inner[0]], MESH)
        self.pings = [self.ping(self.server, self.inner[0]), self.ping(self.inner[0], self.server)]
        token = self.server.call("invite", mesh=MESH, uses=2)["token"]
        for node in self.inner[1:]:
            node.call("join-mesh", token=token)

    def ping(self, one: Node, other: Node) -> Pings:
        return Pings(one.host, other.address(MESH))

    def roles(self, node: Node) -> list[str]:
        members = node.members(MESH)
        return [members[name]["role"] if name in members else "" for name in ("server", "c1", "c2", "c3")]

    def wait_for_clients(self) -> None:
        nodes = [self.server, *self.inner]
        wait_for("all agree", lambda: all(self.roles(node) == ["peer", *["client"] * 3] for node in nodes), 60)

    def inner_address(self, node: Node) -> str:
        return str(IPv4Address(INSIDE) + self.inner.index(node))

    def is_direct(self, one: Node, other: Node) -> bool:
        return one.members(MESH)[other.name]["path"] == "direct"


@pytest.fixture(scope="module")
def home() -> Iterator[Home]:
    with make_world() as world:
        yield Home(world)


@pytest.mark.long
@pytest.mark.alone
def test_few_pings_are_lost_while_the_hosts_become_clients(home: Home) -> None:
    home.wait_for_clients()
    for ping in home.pings:
        ping.wait_for_answers()
        assert len(ping.unanswered()) < MOVING


def test_hosts_behind_the_router_become_clients_and_go_on_talking(home: Home) -> None:
    home.wait_for_clients()
    for ping in home.pings:
        ping.wait_for_answers()
        ping.stop()
    members = home.server.members(MESH)
    assert members["c1"]["role_reason"] == "it is behind NAT or a firewall"


def test_they_talk_directly_and_go_on_without_a_way_out(home: Home) -> None:
    """`tests/paths/test_simulated_paths.py` counts their packets meanwhile."""
    one, two, three = home.inner
    ping = home.ping(one, two)
    wait_for("they talk directly", lambda: home.is_direct(one, two), 30)
    home.nat.router.run(["ip", "link", "set", "eth0", "down"])
    wait_for("others find each other", lambda: one.pings(three.address(MESH)), 30)
    wait_for("the server is lost", lambda: one.states(MESH)["server"] == "pruned", 60)
    ping.wait_for_answers()
    wait_for("these find each other, too", lambda: two.pings(three.address(MESH)), 30)
    home.nat.router.run(["ip", "link", "set", "eth0", "up"])
    wait_for("the server is back", lambda: all(node.pings(home.server.address(MESH)) for node in home.inner), 90)
    wait_for("all is as before", lambda: home.roles(home.server) == ["peer", *["client"] * 3], 60)
    ping.stop()


def test_one_of_them_lets_a_phone_connect_to_it(home: Home) -> None:
    """A phone in the same home can connect to a host behind the router."""
    one = home.inner[0]
    one.cli_in_process("export", MESH, "--static", "phone")
    wait_for("it is a peer for that", lambda: home.roles(home.server)[1] == "peer", 30)
    assert one.members(MESH)[one.name]["role_reason"] == (
        "devices connect to it, although other members cannot connect to it"
    )
    wait_for("the others reach it", lambda: all(node.pings(one.address(MESH)) for node in home.inner[1:]), 60)


def test_one_of_them_invites_others_through_the_server(home: Home) -> None:
    two = home.inner[1]
    assert home.roles(home.server)[2] == "client"
    home.server.cli_in_process("admin", "add", MESH, two.name)
    wait_for("it is an admin", lambda: two.cli_in_process("invite", MESH, check=False).exit_code == 0, 30)
    assert two.ask("invite", MESH, "--code")["code"].endswith(f"@{home.server.host.address(4)}")


def test_a_host_that_leads_to_other_meshes_is_a_peer(home: Home) -> None:
    three = home.inner[2]
    assert home.roles(home.server)[3] == "client"
    three.reconfigure(advertiseRoutes=True)
    wait_for("it is a peer", lambda: home.roles(home.server)[3] == "peer", 30)


def test_a_user_whose_router_forwards_the_ports_can_choose_either_role(home: Home) -> None:
    server, two = home.server, home.inner[1]
    address = two.address(MESH)

    def becomes(role: str) -> None:
        wait_for(f"it is a {role}", lambda: home.roles(server)[2] == home.roles(two)[2] == role, 60)
        wait_for("it is reached", lambda: server.pings(address), 20)

    home.nat.router.run(["nft", "-f", "-"], input=FORWARD.format(home.inner_address(two)))
    assert two.reconfigure(role="client")["restart"] == []
    becomes("client")
    assert two.reconfigure(role="peer")["restart"] == []
    becomes("peer")
    assert server.members(MESH)[two.name]["endpoints"] != []
