"""A member behind a NAT changes from a client to a peer and back, by itself or because its user wants it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from scenarios.real.nat import INSIDE
from tests.daemons.natted import Nat
from tests.nodes import Node, form_mesh, make_world, wait_for

MESH = "oslo"
FORWARD = f"""
table ip nat {{
  chain in {{
    type nat hook prerouting priority -100
    iifname "eth0" tcp dport 51800 dnat to {INSIDE}
    iifname "eth0" udp dport 51820 dnat to {INSIDE}
  }}
}}
flush chain ip filter through
"""
"""The rules of a router that forwards both ports."""


class Mesh:
    def __init__(self, world) -> None:  # type: ignore[no-untyped-def]
        backend = world.wireguard()
        self.peers = [Node(world.host(f"p{number}"), backend, role="auto") for number in (1, 2)]
        self.nat = Nat(world, 1)
        self.inner = Node(self.nat.host, backend, role="auto", publicEndpoint=self.nat.outside)
        for node in (*self.peers, self.inner):
            node.host.run(["sysctl", "-qw", "net.ipv6.conf.all.forwarding=1"])
            node.start()
        form_mesh([*self.peers, self.inner], MESH)

    def seen(self) -> list[str]:
        """The role of the member behind the NAT, according to each node."""
        return [node.members(MESH)[self.inner.name]["role"] for node in (*self.peers, self.inner)]


@pytest.fixture(scope="module")
def mesh() -> Iterator[Mesh]:
    with make_world() as world:
        yield Mesh(world)


def configure(node: Node, before: str, after: str) -> None:
    path = node.host.folder / "node.yaml"
    path.write_text(path.read_text().replace(before, after))
    assert node.call("reload")["restart"] == []


def test_a_member_is_a_client_while_it_cannot_be_dialled(mesh: Mesh) -> None:
    address, one = mesh.inner.address(MESH), mesh.peers[0]
    wait_for("all take it for a client", lambda: mesh.seen() == ["client"] * 3, 60)
    assert one.members(MESH)[mesh.inner.name]["role_reason"] == "others cannot dial it"
    assert one.members(MESH)[one.name]["role_reason"] == "others can dial it"
    wait_for("it is reached", lambda: all(one.pings(address) for one in mesh.peers), 20)
    mesh.nat.router.run(["nft", "-f", "-"], input=FORWARD)
    mesh.inner.call("reload")
    wait_for("all take it for a peer", lambda: mesh.seen() == ["peer"] * 3, 60)
    wait_for("it is reached directly", lambda: all(one.pings(address) for one in mesh.peers), 20)


def test_a_member_becomes_a_client_because_its_user_says_so_and_a_peer_again(mesh: Mesh) -> None:
    address = mesh.inner.address(MESH)
    configure(mesh.inner, 'role: "auto"', 'role: "client"')
    wait_for("all take it for a client", lambda: mesh.seen() == ["client"] * 3, 30)
    wait_for("it is reached", lambda: all(one.pings(address) for one in mesh.peers), 20)
    configure(mesh.inner, 'role: "client"', 'role: "peer"')
    wait_for("all take it for a peer", lambda: mesh.seen() == ["peer"] * 3, 30)
    wait_for("it reaches both", lambda: all(mesh.inner.pings(one.address(MESH)) for one in mesh.peers), 20)
    assert mesh.peers[0].members(MESH)[mesh.inner.name]["endpoints"] != []
