"""Two clients, each behind a NAT of its own, and two peers: real daemons, real WireGuard, real address translation.

How soon a client is reached again is tested in virtual time, in `tests/paths/test_simulated_paths.py`.
"""

import re
from collections.abc import Iterator
from functools import partial

import pytest

from scenarios.real.nat import GATEWAY, INSIDE
from tests.daemons.clients import MESH, Clients
from tests.helpers.nodes import Node, make_world, wait_for, wait_for_value

MOVED = "192.168.7.3"
SOON = 5.0
"""Seconds from a failure until a client is reached again."""


@pytest.fixture(scope="module")
def mesh() -> Iterator[Clients]:
    with make_world() as world:
        yield Clients(world)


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


def test_a_client_whose_nat_gets_another_address_is_reached_again(mesh: Clients) -> None:
    client, nat = mesh.clients[0], mesh.nats[0]
    other = mesh.clients[1]
    mesh.until_all_ping([client, other, *mesh.peers], 20)
    nat.move()
    for node in (mesh.relay(client), other):
        wait_for(f"{node.name} pings {client.name}", partial(mesh.pings, node, client), SOON)
    seen = mesh.relay(client).host.run(["wg", "show", "all", "endpoints"]).stdout
    assert nat.outside in seen
    mesh.until_all_ping(mesh.nodes, 10)


def test_heartbeats_to_a_client_return_to_udp_after_its_nat_has_got_another_address(mesh: Clients) -> None:
    """A datagram of 24 bytes has left out the heartbeat. A peer sends those only when it no longer uses TCP."""
    host = mesh.clients[0].host
    rules = "; ".join(f"ip saddr {peer.host.address(4)} udp length 24 counter" for peer in mesh.peers)
    host.run(["nft", f"table inet count {{ chain in {{ type filter hook input priority 9; {rules}; }}; }}"])

    def counts() -> list[str]:
        return re.findall(r"packets (\d+)", host.run(["nft", "list", "table", "inet", "count"]).stdout)

    wait_for("both peers send datagrams", lambda: len(counts()) == 2 and "0" not in counts(), 20)


@pytest.mark.long
def test_a_client_that_gets_another_address_of_its_own_is_reached_again(mesh: Clients) -> None:
    client, other = mesh.clients[1], mesh.clients[0]
    mesh.until_all_ping([client, other, *mesh.peers], 20)
    client.host.run(["ip", "address", "add", f"{MOVED}/24", "dev", "eth0"])
    client.host.run(["ip", "address", "del", f"{INSIDE}/24", "dev", "eth0"])
    # When the kernel removes an address, it also removes its routes and the second address in the same network.
    client.host.run(["ip", "address", "replace", f"{MOVED}/24", "dev", "eth0"])
    client.host.run(["ip", "route", "replace", "default", "via", GATEWAY])
    wait_for(f"{client.name} pings a peer", partial(mesh.pings, client, mesh.peers[0]), SOON)
    mesh.until_all_ping(mesh.nodes, 10)


def test_a_client_whose_relay_dies_is_reached_again_at_its_address(mesh: Clients) -> None:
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
