"""Two clients, each behind a NAT of its own, and two peers: real daemons, real WireGuard, real address translation."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from itertools import permutations

import pytest

from scenarios.real.hosts import World
from scenarios.real.nat import GATEWAY, INSIDE
from tests.daemons.captures import Captures
from tests.daemons.natted import Nat
from tests.daemons.pings import FEW, Pings
from tests.nodes import PATIENCE, Node, all_at_once, make_world, wait_for, wait_for_value

MESH = "oslo"
MOVED = "192.168.7.3"
SOON = 5.0
"""seconds from a failure until a client is reached again."""


class Clients:
    """A mesh of two peers, and of two clients behind NATs."""

    def __init__(self, world: World) -> None:
        self.world = world
        backend = world.wireguard()
        self.peers = [Node(world.host(f"p{number}"), backend) for number in (1, 2)]
        self.nats = [Nat(world, number) for number in (1, 2)]
        self.clients = [Node(nat.host, backend, role="client") for nat in self.nats]
        for node in self.peers:
            node.host.run(["sysctl", "-qw", "net.ipv6.conf.all.forwarding=1"])
        all_at_once(node.start for node in self.nodes)
        first, *others = self.peers
        first.call("new-mesh", name=MESH)
        tokens = [first.call("invite", mesh=MESH, uses=3, role=role)["token"] for role in ("peer", "client")]
        for node in others:
            node.call("join-mesh", token=tokens[0])
        for node in self.clients:
            node.call("join-mesh", token=tokens[1])
        self.addresses = {node.name: node.address(MESH) for node in self.nodes}

    @property
    def nodes(self) -> list[Node]:
        return [*self.peers, *self.clients]

    def pings(self, one: Node, other: Node) -> bool:
        argv = ["ping", "-c1", f"-W{PATIENCE / 2:g}", self.addresses[other.name]]
        return one.host.run(argv, check=False).returncode == 0

    def relay(self, client: Node) -> Node:
        wait_for("its record names a relay", lambda: bool(client.members(MESH)[client.name]["via"]), 20)
        name = client.members(MESH)[client.name]["via"][0]["name"]
        return next(node for node in self.peers if node.name == name)

    def until_all_ping(self, nodes: list[Node], seconds: float) -> None:
        all_at_once(
            partial(wait_for, f"{one.name} pings {other.name}", partial(self.pings, one, other), seconds)
            for one, other in permutations(nodes, 2)
        )


@pytest.fixture(scope="module")
def mesh() -> Iterator[Clients]:
    with make_world() as world:
        yield Clients(world)


def test_relays_pass_on_what_they_cannot_read_until_a_direct_path_is_found_and_no_ping_is_lost(mesh: Clients) -> None:
    one, two = mesh.clients
    captures = Captures({node.name: node.host for node in mesh.peers})
    pings = Pings(one.host, mesh.addresses[two.name])

    def path(node: Node, to: Node) -> str:
        return str(node.members(MESH)[to.name]["path"])

    pings.wait_for_answers(1)
    wait_for("both send directly", lambda: (path(one, two), path(two, one)) == ("direct", "direct"), 40)
    pings.wait_for_answers()
    # They agree on the key with messages that their relays pass on.
    wait_for("they have a preshared key", lambda: one.members(MESH)[two.name]["preshared_key"] != "none", 60)
    pings.stop()
    assert pings.lost() <= FEW
    talked = {mesh.addresses[node.name] for node in mesh.clients}
    assert not [
        seen for node in mesh.peers for seen in captures.seen(node.name) if {seen.source, seen.destination} == talked
    ]


def test_a_client_has_a_tunnel_with_each_member_and_keeps_a_nat_open_for_its_relay_and_a_spare(mesh: Clients) -> None:
    def planned(client: Node, field: str) -> dict[str, object]:
        return {peer["name"]: peer[field] for peer in client.call("plan", mesh=MESH)["peers"]}

    for client in mesh.clients:
        others = {name: [f"{address}/128"] for name, address in mesh.addresses.items() if name != client.name}
        wait_for_value("the tunnels", partial(planned, client, "allowed_ips"), others, 10)
        wait_for("it has keepalives", lambda: planned(client, "keepalive").items() >= {("p1", 25), ("p2", 25)}, 10)  # noqa: B023


def test_a_client_listens_to_nobody_and_nobody_knows_where_to_dial_it(mesh: Clients) -> None:
    for client in mesh.clients:
        listening = client.host.run(["ss", "-Hltn"]).stdout.splitlines()
        assert all(re.search(r"\s(127\.0\.0\.1|\[::1\]):\d+\s", line) for line in listening), listening
        assert mesh.peers[0].members(MESH)[client.name]["endpoints"] == []


def test_a_client_whose_nat_gets_another_address_is_reached_again_soon(mesh: Clients) -> None:
    client, nat = mesh.clients[0], mesh.nats[0]
    other = mesh.clients[1]
    mesh.until_all_ping([client, other, *mesh.peers], 20)
    nat.move()
    for node in (mesh.relay(client), other):
        wait_for(f"{node.name} pings {client.name}", partial(mesh.pings, node, client), SOON)
    seen = mesh.relay(client).host.run(["wg", "show", "all", "endpoints"]).stdout
    assert nat.outside in seen
    mesh.until_all_ping(mesh.nodes, 10)


@pytest.mark.long
def test_a_client_that_gets_another_address_of_its_own_is_reached_again_soon(mesh: Clients) -> None:
    client, other = mesh.clients[1], mesh.clients[0]
    mesh.until_all_ping([client, other, *mesh.peers], 20)
    client.host.run(["ip", "address", "add", f"{MOVED}/24", "dev", "eth0"])
    client.host.run(["ip", "address", "del", f"{INSIDE}/24", "dev", "eth0"])
    # When the kernel removes an address, it also removes its routes and the second address in the same network.
    client.host.run(["ip", "address", "replace", f"{MOVED}/24", "dev", "eth0"])
    client.host.run(["ip", "route", "replace", "default", "via", GATEWAY])
    wait_for(f"{client.name} pings a peer", partial(mesh.pings, client, mesh.peers[0]), SOON)
    mesh.until_all_ping(mesh.nodes, 10)


def test_a_client_whose_relay_dies_is_reached_again_soon_at_its_address(mesh: Clients) -> None:
    client = mesh.clients[0]
    relay = mesh.relay(client)
    address = mesh.addresses[client.name]
    living = [node for node in mesh.nodes if node is not relay]
    mesh.until_all_ping(living, 10)
    assert relay.daemon is not None
    mesh.world.run(["ip", "link", "set", f"host{relay.host.number}", "down"]).check_returncode()
    relay.daemon.kill9()
    for node in living:
        if node is not client:
            wait_for(f"{node.name} pings {client.name}", partial(mesh.pings, node, client), SOON)
    mesh.until_all_ping(living, 10)
    assert client.address(MESH) == address
    wait_for("another peer carries it", lambda: mesh.relay(client) is not relay, 20)
