"""Three hosts behind a home router and one outside, whose configuration sets no role.

The hosts at home become clients by themselves. They still talk to each other directly, even while the router has no
connection to the outside.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from ipaddress import IPv4Address

import pytest

from scenarios.real.hosts import Process
from scenarios.real.nat import INSIDE
from tests.daemons.natted import Nat
from tests.nodes import Node, form_mesh, make_world, wait_for

MESH = "home"
MOVING = 80
"""pings that may be lost while the hosts become clients, of ten a second. They do not change all at once, so one of
them may use another as its relay for a moment. WireGuard repeats a lost handshake after five seconds."""


class Home:
    def __init__(self, world) -> None:  # type: ignore[no-untyped-def]
        backend = world.wireguard()
        self.nat = Nat(world, 1)
        hosts = [self.nat.host, world.host("c2"), world.host("c3")]
        for host in hosts[1:]:
            self.nat.add_host(host)
        self.server, *self.inner = (
            Node(host, backend, role=None, publicEndpoint=None) for host in (world.host("server"), *hosts)
        )
        for node in (self.server, *self.inner):
            node.start()
        form_mesh([self.server, self.inner[0]], MESH)
        self.pings = [self.ping(self.server, self.inner[0]), self.ping(self.inner[0], self.server)]
        token = self.server.call("invite", mesh=MESH, uses=2)["token"]
        for node in self.inner[1:]:
            node.call("join-mesh", token=token)

    def ping(self, one: Node, other: Node) -> tuple[Node, str, Process]:
        """Ping `other` ten times a second until `lost` is called."""
        log = f"{other.name}.log"
        argv = ["ping", "-n", "-i0.1", other.address(MESH)]
        return one, log, one.host.start(argv, log=one.host.folder / log)

    def roles(self, node: Node) -> list[str]:
        members = node.members(MESH)
        return [members[name]["role"] if name in members else "" for name in ("server", "c1", "c2", "c3")]

    def inner_address(self, node: Node) -> str:
        return str(IPv4Address(INSIDE) + self.inner.index(node))

    def is_direct(self, one: Node, other: Node) -> bool:
        return one.members(MESH)[other.name]["path"] == "direct"


def answered(ping: tuple[Node, str, Process]) -> set[int]:
    node, log, _ = ping
    return {int(number) for number in re.findall(r"icmp_seq=(\d+) ttl", (node.host.folder / log).read_text())}


def lost(ping: tuple[Node, str, Process]) -> int:
    """How many pings were not answered, between the first and the last that were."""
    ping[2].terminate()
    ping[2].wait(10)
    found = answered(ping)
    return max(found) - min(found) + 1 - len(found)


@pytest.fixture(scope="module")
def home() -> Iterator[Home]:
    with make_world() as world:
        yield Home(world)


def test_hosts_behind_the_router_become_clients_and_go_on_talking(home: Home) -> None:
    nodes = [home.server, *home.inner]
    wait_for("all agree", lambda: all(home.roles(node) == ["peer", *["client"] * 3] for node in nodes), 60)
    for ping in home.pings:
        before = len(answered(ping))
        wait_for("it goes on", lambda ping=ping, before=before: len(answered(ping)) > before + 10, 20)
        assert lost(ping) < MOVING


def test_they_talk_directly_and_go_on_without_a_way_out(home: Home) -> None:
    one, two, three = home.inner
    ping = home.ping(one, two)
    wait_for("they talk directly", lambda: home.is_direct(one, two), 30)
    home.nat.router.run(["ip", "link", "set", "eth0", "down"])
    wait_for("others find each other", lambda: one.pings(three.address(MESH)), 30)
    wait_for("the server is lost", lambda: one.states(MESH)["server"] == "pruned", 60)
    wait_for("these find each other, too", lambda: two.pings(three.address(MESH)), 30)
    home.nat.router.run(["ip", "link", "set", "eth0", "up"])
    wait_for("the server is back", lambda: all(node.pings(home.server.address(MESH)) for node in home.inner), 90)
    wait_for("all is as before", lambda: home.roles(home.server) == ["peer", *["client"] * 3], 60)
    assert lost(ping) < 10


def test_one_of_them_lets_a_phone_connect_to_it(home: Home) -> None:
    """In release 1, devices could connect to every host. So a host behind a router must still offer this."""
    one = home.inner[0]
    one.cli("export", MESH, "--static", "phone", "--output", "phone.conf")
    wait_for("it is a peer for that", lambda: home.roles(home.server)[1] == "peer", 30)
    assert one.members(MESH)[one.name]["role_reason"] == "devices connect to it"
    wait_for("the others reach it", lambda: all(node.pings(one.address(MESH)) for node in home.inner[1:]), 60)


def test_one_of_them_invites_others_in_its_network(home: Home) -> None:
    two = home.inner[1]
    assert home.roles(home.server)[2] == "client"
    home.server.cli("admin", "add", MESH, two.name)
    wait_for("it is an admin", lambda: two.cli("invite", MESH, check=False).returncode == 0, 30)
    assert two.ask("invite", MESH, "--code")["code"].endswith(f"@{home.inner_address(two)}")


def test_a_host_that_leads_to_other_meshes_is_a_peer(home: Home) -> None:
    three = home.inner[2]
    assert home.roles(home.server)[3] == "client"
    file = three.host.folder / "node.yaml"
    file.write_text(f"{file.read_text()}advertiseRoutes: true\n")
    three.call("reload")
    wait_for("it is a peer", lambda: home.roles(home.server)[3] == "peer", 30)
