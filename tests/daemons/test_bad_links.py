"""Three members with real WireGuard on links that drop packets: all UDP packets of a host, those between two hosts, or
packets that are too large. They always find a way to reach each other, and go back to direct tunnels later."""

from collections.abc import Iterator

import pytest

from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value, wait_until_all_alive

MESH = "home"
NO_UDP = """
table inet blocked {
  chain in { type filter hook input priority 0; iifname "lo" accept; meta l4proto udp drop; }
  chain out { type filter hook output priority 0; oifname "lo" accept; meta l4proto udp drop; }
}
"""
NO_UDP_FROM = """
table inet blocked {{
  chain in {{
    type filter hook input priority 0;
    ip saddr {} meta l4proto udp drop;
    ip6 saddr {} meta l4proto udp drop;
  }}
}}
"""
"""Both address families are blocked. Otherwise the two hosts would soon find each other over the other one."""
LINK, NARROW, WIDE = 1400, 1300, 1500
"""MTUs of a link in bytes. With the default MTU of the meshes, the packets of a tunnel have up to 1,480 bytes. The
smallest MTU that an interface may have makes them 1,340 bytes long."""
LARGE = 1420


@pytest.fixture(scope="module")
def nodes() -> Iterator[list[Node]]:
    """The first host has no UDP when its daemon starts."""
    with make_world() as world:
        made = [Node(world.host(name), world.wireguard()) for name in ("cafe", "one", "two")]
        made[0].host.run(["nft", "-f", "-"], input=NO_UDP)
        start_mesh(made, MESH)
        yield made


def unblock(*nodes: Node) -> None:
    for node in nodes:
        node.host.run(["nft", "delete", "table", "inet", "blocked"])


def paths_of(node: Node) -> set[str]:
    return {row["path"] for row in node.members(MESH).values()}


def hint(node: Node, code: str) -> str:
    """The hint of a note in `status`. Empty if there is no such note."""
    return next((note["hint"] for note in node.call("status").get("notes", ()) if note["code"] == code), "")


def is_direct(node: Node) -> bool:
    return paths_of(node) == {"self", "direct"}


def test_a_host_without_udp_reaches_everybody_by_tcp_until_udp_gets_through(nodes: list[Node]) -> None:
    cafe, *others = nodes
    addresses = [node.address(MESH) for node in others]
    wait_for("it pings everybody", lambda: all(map(cafe.pings, addresses)), 60)
    wait_for_value("the paths", lambda: paths_of(cafe) - {"relay"}, {"self", "tcp"}, 10)

    def is_cause_named() -> bool:
        """Either end may be the first to choose TCP. That end looks for the cause, and the other end refers to it."""
        own = hint(cafe, "udp-blocked")
        choosers = [node for node in others if f"on {node.name}, which has chosen TCP" in own]
        return "drops UDP from this host" in own or any(
            "in the firewall of cafe" in hint(node, "udp-blocked") for node in choosers
        )

    wait_for("a note names the direction", is_cause_named, 10)
    wait_for("all are healthy", lambda: all(node.call("status")["healthy"] for node in nodes), 10)
    unblock(cafe)
    wait_for("its tunnels are used again", lambda: is_direct(cafe), 60)
    wait_for("it pings everybody", lambda: all(map(cafe.pings, addresses)), 5)
    wait_for("the note is gone", lambda: "udp-blocked" not in str(cafe.call("status")), 5)


@pytest.mark.long
@pytest.mark.parametrize("chain", ["in", "out"])
def test_a_firewall_that_drops_one_direction_while_tunnels_run_is_noticed(nodes: list[Node], chain: str) -> None:
    cafe, *others = nodes
    addresses = {node: node.address(MESH) for node in nodes}
    wait_for("its tunnels run", lambda: all(cafe.pings(addresses[node]) for node in others), 30)
    cafe.host.run(["nft", "-f", "-"], input=NO_UDP)
    cafe.host.run(["nft", "flush", "chain", "inet", "blocked", "out" if chain == "in" else "in"])
    wait_for("others reach it", lambda: all(node.pings(addresses[cafe]) for node in others), 60)
    wait_for("it reaches them", lambda: all(cafe.pings(addresses[node]) for node in others), 20)
    wait_for("it uses TCP", lambda: "tcp" in paths_of(cafe), 10)
    unblock(cafe)
    wait_for("all use UDP again", lambda: all(map(is_direct, nodes)), 60)
    wait_for("the note is gone", lambda: "udp-blocked" not in str(cafe.call("status", mesh=None)), 5)


def test_two_members_that_lose_each_other_use_a_relay_until_their_tunnel_answers(nodes: list[Node]) -> None:
    _, one, two = nodes
    wait_for("they ping each other", lambda: one.pings(two.address(MESH)), 30)
    wait_for("their tunnel is used", lambda: one.members(MESH)["two"]["path"] == "direct", 30)
    for here, there in ((one, two), (two, one)):
        here.host.run(["nft", "-f", "-"], input=NO_UDP_FROM.format(there.host.address(4), there.host.address(6)))
    wait_for("their packets are relayed", lambda: one.pings(two.address(MESH)), 30)
    wait_for("members says so", lambda: one.members(MESH)["two"].get("relay") == "cafe", 30)
    wait_for("it is healthy", lambda: one.call("status")["healthy"], 10)
    unblock(one, two)
    wait_for("their tunnel is used again", lambda: one.members(MESH)["two"]["path"] == "direct", 90)
    wait_for("they ping each other", lambda: one.pings(two.address(MESH)), 5)


def set_mtu(nodes: list[Node], size: int) -> None:
    """Change the MTU at the switch. That is a bridge, so it drops packets that are too large without an ICMP error."""
    for node in nodes:
        node.host.run(["nsenter", "--target=1", "--net", "ip", "link", "set", node.host.link, "mtu", str(size)])


def packet_arrives(one: Node, other: Node, size: int) -> bool:
    """Whether a packet that has so many bytes outside the tunnel is answered."""
    argv = ["ping", "-c1", "-W1", "-s", str(size - 48), other.address(MESH)]
    return one.host.run(argv, check=False).returncode == 0


def packet_size(node: Node, other: Node) -> int:
    """The size of the largest packet that reaches the other node, or `LARGE` if that is unknown."""
    return int(node.members(MESH)[other.name].get("packet_size", LARGE))


@pytest.fixture
def pair(nodes: list[Node]) -> list[Node]:
    """Two members without a third one that could be their relay."""
    cafe, *others = nodes
    cafe.call("leave-mesh", mesh=MESH)
    wait_until_all_alive(others, MESH)
    return others


@pytest.mark.long
def test_large_packets_arrive_over_a_link_with_a_smaller_mtu_and_by_tcp_if_it_is_too_small(pair: list[Node]) -> None:
    one, two = pair
    wait_for("they ping each other", lambda: one.pings(two.address(MESH)), 30)
    set_mtu(pair, LINK)
    wait_for("large packets arrive", lambda: packet_arrives(one, two, LARGE), 60)
    wait_for("both ends know the size", lambda: max(packet_size(one, two), packet_size(two, one)) < LINK, 30)
    row = one.members(MESH)["two"]
    assert row["path"] == "direct"
    assert 0 < row["round_trip_ms"] < 5000
    assert 0 <= row["loss"] < 1

    set_mtu(pair, NARROW)
    wait_for("large packets arrive again", lambda: packet_arrives(one, two, LARGE), 60)

    def reasons() -> set[tuple[str, str]]:
        rows = one.members(MESH)["two"], two.members(MESH)["one"]
        return {(row["path"], row.get("reason", "")) for row in rows}

    wait_for("both ends say why", lambda: reasons() == {("tcp", "the path MTU for UDP is too small")}, 30)
    set_mtu(pair, WIDE)
    wait_for("their tunnel is used again", lambda: is_direct(one) and is_direct(two), 60)
    wait_for("large packets arrive", lambda: packet_arrives(one, two, LARGE), 10)
