"""A peer that publishes a host name gets another address. The only other member is behind a NAT, and finds the peer by
looking the name up again."""

from ipaddress import IPv4Address

import pytest

from scenarios.real.hosts import Host
from tests.daemons.natted import Nat
from tests.helpers.nodes import Node, form_mesh, make_world, wait_for

MESH = "home"
NAME = "home.example.net"


def lead(host: Host, address: IPv4Address) -> None:
    """From now on, the name resolves to this address on this host."""
    host.run(["tee", "/run/hosts"], input=f"127.0.0.1 localhost\n{address} {NAME}\n")


@pytest.mark.long
def test_a_peer_whose_name_leads_elsewhere_is_found_there_soon() -> None:
    with make_world() as world:
        peer = Node(world.host("peer"), world.wireguard(), publicEndpoint=NAME)
        client = Node(Nat(world, 1).host, world.wireguard(), role="client")
        before = peer.host.address(4)
        moved = before + 256
        for node in (peer, client):
            lead(node.host, before)
            node.host.run(["mount", "--bind", "/run/hosts", "/etc/hosts"])
            node.start()
        form_mesh([peer, client], MESH)
        address = peer.address(MESH)
        wait_for("they ping each other", lambda: client.pings(address), 30)
        # When the kernel removes the first address, it also removes the second one in the same network.
        for verb, each in (("add", moved), ("del", before), ("replace", moved)):
            peer.host.run(["ip", "address", verb, f"{each}/16", "dev", "eth0"])
        for node in (peer, client):
            lead(node.host, moved)
        wait_for("it is found by its name", lambda: client.pings(address), 60)
        wait_for("gossip finds it, too", lambda: set(client.states(MESH).values()) == {"alive"}, 60)


@pytest.mark.long
def test_a_tunnel_by_tcp_returns_to_udp_at_the_new_address_of_a_name() -> None:
    with make_world() as world:
        peer = Node(world.host("peer"), world.wireguard(), publicEndpoint=NAME)
        nat = Nat(world, 1)
        client = Node(nat.host, world.wireguard(), role="client")
        before = peer.host.address(4)
        peer.host.run(["ip", "address", "add", f"{before + 256}/16", "dev", "eth0"])
        drop = f"ip daddr {before} udp dport 51820 drop"
        client.host.run(["nft", f"table ip old {{ chain out {{ type filter hook output priority 0; {drop}; }}; }}"])
        for node in (peer, client):
            lead(node.host, before)
            node.host.run(["mount", "--bind", "/run/hosts", "/etc/hosts"])
            node.start()
        form_mesh([peer, client], MESH)
        address = peer.address(MESH)
        wait_for("it uses TCP", lambda: client.pings(address) and client.members(MESH)["peer"]["path"] == "tcp", 30)
        peer.host.run(["ip", "route", "add", nat.outside, "dev", "eth0", "src", str(before + 256)])
        lead(client.host, before + 256)
        wait_for("it uses UDP", lambda: client.members(MESH)["peer"]["path"] == "direct", 60)
