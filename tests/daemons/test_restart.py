"""Daemons are killed, restarted and configured anew, and nobody loses packets by this, because the tunnels stay. The
tests use real WireGuard."""

import signal

import pytest

from scenarios.real.hosts import World
from tests.daemons.pings import Pings
from tests.helpers.nodes import PATIENCE, Node, start_mesh, wait_for, wait_until_all_alive

pytestmark = [pytest.mark.slow, pytest.mark.alone]

MESH = "paris"
GRACE = 60.0 * PATIENCE
"""In seconds; far more than a restart takes."""


@pytest.fixture(scope="module")
def nodes(world: World) -> list[Node]:
    backend = world.wireguard()
    made = [Node(world.host(name), backend, restartGrace=GRACE) for name in ("n1", "n2")]
    start_mesh(made, MESH)
    wait_until_all_alive(made, MESH)
    # A late first handshake makes a daemon restart the tunnel. That is over before any ping counts.
    first = Pings(made[0].host, made[1].address(MESH))
    first.wait_for_answers()
    first.stop()
    return made


def check_none_lost(streams: list[Pings], more: int) -> None:
    """Wait for so many more answers, check that no ping was lost, and stop the pings."""
    for stream in streams:
        stream.wait_for_answers(more)
    for stream in streams:
        assert stream.unanswered() == []
        stream.stop()


def wait_for_state(observers: list[Node], member: Node, state: str) -> None:
    wait_for(f"{member.name} is {state}", lambda: all(one.states(MESH)[member.name] == state for one in observers), 20)


def received(node: Node) -> dict[str, int]:
    """The bytes that the node's interface has received from each peer. If a peer is removed and set again, its count
    begins at 0."""
    rows = node.host.run(["wg", "show", "all", "transfer"]).stdout.split("\n")
    return {fields[1]: int(fields[2]) for row in rows if len(fields := row.split("\t")) == 4}


def test_a_killed_daemon_that_is_back_within_its_grace_costs_no_ping_and_no_tunnel(nodes: list[Node]) -> None:
    victim = nodes[1]
    others = [node for node in nodes if node is not victim]
    key = victim.members(MESH)[victim.name]["wireguard"]
    streams = [Pings(nodes[0].host, victim.address(MESH)), Pings(victim.host, nodes[0].address(MESH))]
    for stream in streams:
        stream.wait_for_answers()
    before = {node.name: received(node) for node in nodes}
    logged = {node.name: len(node.log()) for node in nodes}
    victim.kill9()
    wait_for_state(others, victim, "daemon-down")
    for stream in streams:
        stream.wait_for_answers()
    victim.start()
    wait_for_state(nodes, victim, "alive")
    check_none_lost(streams, 20)
    for node in nodes:
        after = received(node)
        assert after.keys() == before[node.name].keys()
        assert all(after[peer] >= count for peer, count in before[node.name].items())
    for node in others:
        assert key in before[node.name]
        log = node.log()[logged[node.name] :]
        assert "daemon-down" in log
        assert "] pruned" not in log


@pytest.fixture(scope="module")
def client(world: World, nodes: list[Node]) -> Node:
    client = Node(world.host("client"), world.wireguard(), role="client")
    client.start()
    client.call("join-mesh", token=nodes[0].call("invite", mesh=MESH)["token"])
    wait_until_all_alive([client, *nodes], MESH)
    return client


def direct_pings(nodes: list[Node], client: Node) -> list[Pings]:
    """Pings from each node to the client, which begin when all of them have a direct tunnel with it."""
    first = [Pings(node.host, client.address(MESH)) for node in nodes]
    wait_for("they are direct", lambda: all(node.members(MESH)[client.name]["path"] == "direct" for node in nodes), 40)
    for stream in first:
        stream.stop()
    streams = [Pings(node.host, client.address(MESH)) for node in nodes]
    for stream in streams:
        stream.wait_for_answers()
    return streams


@pytest.mark.long
def test_a_client_loses_no_ping_while_it_is_upgraded(nodes: list[Node], client: Node) -> None:
    """An upgrade ends the daemon with SIGUSR1, and starts the next one later."""
    streams = direct_pings(nodes, client)
    client.stop(signal.SIGUSR1)
    wait_for_state(nodes, client, "daemon-down")
    for stream in streams:
        stream.wait_for_answers(20)
    client.start()
    wait_for_state(nodes, client, "alive")
    check_none_lost(streams, 30)


@pytest.mark.long
def test_a_peer_that_is_ended_and_started_again_loses_no_ping(nodes: list[Node], client: Node) -> None:
    peer, others = nodes[1], [nodes[0], client]
    streams = direct_pings(others, peer)
    peer.stop(signal.SIGTERM)
    peer.start()
    wait_for_state(others, peer, "alive")
    check_none_lost(streams, 30)


@pytest.mark.long
def test_reading_the_configuration_again_costs_no_ping(nodes: list[Node]) -> None:
    one, two = nodes
    stream = Pings(one.host, two.address(MESH))
    stream.wait_for_answers()
    for node in (one, two):
        answer = node.reconfigure(mtu=1380, advertiseRoutes=True, metricsListen=0, weight=3)
        assert answer["changed"] == ["advertiseRoutes", "metricsListen", "mtu", "weight"]
        stream.wait_for_answers(15)
    check_none_lost([stream], 0)
    for node in (one, two):
        assert "mtu 1380" in node.host.run(["ip", "link", "show", node.interfaces()[0]]).stdout


@pytest.mark.long
def test_a_node_with_a_new_key_loses_no_ping_at_either_address_though_its_daemon_is_killed(nodes: list[Node]) -> None:
    admin, one = nodes
    old = admin.address(MESH)
    done = admin.ask("rotate-key", MESH, "--overlap", "1h")
    new = done["address"]
    assert (done["former"], done["silent"]) == (old, [])
    assert admin.address(MESH) == new != old
    wait_for("the old key has moved", lambda: one.pings(old), 10)
    streams = [Pings(one.host, old), Pings(one.host, new)]
    for stream in streams:
        stream.wait_for_answers()

    admin.kill9()
    admin.start()
    wait_for("it is back", lambda: admin.address(MESH) == new, 20)
    check_none_lost(streams, 10)
    assert len(admin.interfaces()) == 2
