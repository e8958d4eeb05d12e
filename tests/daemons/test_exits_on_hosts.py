"""Two exits share a default route to a host outside, with real daemons and real WireGuard. When one exit loses
its uplink, it says so, and the other takes over its share."""

import time
from base64 import b32decode
from collections.abc import Iterator
from ipaddress import IPv6Address, IPv6Network

import pytest

from smeg.documents.keys import NodeKey
from smeg.model.routes.load_balancing import choose_exit, shards
from smeg.model.routes.probing import FAILURE_THRESHOLD, PROBE_INTERVAL, RECOVERED_AFTER, TIMEOUT
from smeg.model.tunnels.interface import DIRECT_MARK
from tests.daemons.real_meshes import SETTLES, SOON
from tests.daemons.two_uplinks import EXITS, MESH, NEAR, SHARD_BITS, SITES, TwoUplinks
from tests.helpers.nodes import make_world, wait_for, wait_for_value, wait_until_all_alive

pytestmark = pytest.mark.long

PACKET = 300
"""Bytes that a ping takes in a tunnel at most. If it took twice as much, it would have gone through the tunnel
twice."""


@pytest.fixture(scope="module")
def network() -> Iterator[TwoUplinks]:
    with make_world() as world:
        made = TwoUplinks(world, probe=True)
        wait_for("all sites are reached", made.reaches_all, SETTLES)
        yield made


def key(name: str, network: TwoUplinks) -> NodeKey:
    text = str(network.meshes.nodes[NEAR].members(MESH)[name]["node"]).upper()
    return NodeKey(b32decode(text + "=" * (-len(text) % 8)))


def predicted(network: TwoUplinks) -> dict[str, str]:
    """The exit for each site, as the hash predicts it."""
    names = {key(name, network): name for name in EXITS}
    parts = list(shards(IPv6Network("2000::/3"), SHARD_BITS))
    found: dict[str, str] = {}
    for site in SITES:
        (part,) = (part for part in parts if IPv6Address(site) in part)
        found[site] = names[choose_exit(key(NEAR, network), part, dict.fromkeys(names, 1))]
    return found


def test_each_shard_of_the_default_route_takes_the_exit_that_the_hash_says(network: TwoUplinks) -> None:
    expected = predicted(network)
    wait_for("packets go as predicted", lambda: network.exits() == expected, SETTLES)
    # On a busy machine, one exit may relay for a while for the tunnel with the other.
    for site, name in expected.items():
        network.meshes.wait_for_steps(NEAR, site, [name, site])


def test_tunnel_packets_bypass_the_exit_and_cross_the_gateway_once(network: TwoUplinks) -> None:
    near = network.meshes.nodes[NEAR].host
    for name in EXITS:
        underlay = str(network.meshes.nodes[name].host.address(6))
        assert "dev smeg-" in near.run(["ip", "-6", "route", "get", underlay]).stdout
        marked = near.run(["ip", "-6", "route", "get", underlay, "mark", hex(DIRECT_MARK)]).stdout
        assert "dev eth0" in marked, marked
    costs = []
    for _ in range(10):
        before = sent(network)
        wait_for("the site answers", lambda: network.meshes.pings(NEAR, SITES[0]), SOON)
        costs.append(sent(network) - before)
    # Other packets may be sent at the same time.
    assert min(costs) < 2 * PACKET


def sent(network: TwoUplinks) -> int:
    """Bytes that `near` has sent into its tunnels."""
    lines = network.meshes.nodes[NEAR].host.run(["wg", "show", "all", "transfer"]).stdout.splitlines()
    return sum(int(line.split()[3]) for line in lines)


def advertising(network: TwoUplinks) -> set[str]:
    """The exits that advertise the default route, according to `near`."""
    rows = network.meshes.nodes[NEAR].call("routes")["routes"]
    return {row["via"] for row in rows if row["prefix"] == "::/0"}


def test_an_exit_without_its_uplink_withdraws_the_default_route_and_offers_it_again_when_it_is_back_for_a_while(
    network: TwoUplinks,
) -> None:
    meshes, before = network.meshes, predicted(network)
    wait_for("both are exits", lambda: advertising(network) == set(EXITS), SETTLES)
    wait_for("packets go as predicted", lambda: network.exits() == before, SETTLES)
    lost = before[SITES[0]]
    (left,) = (name for name in EXITS if name != lost)

    network.cut(lost)
    within = FAILURE_THRESHOLD * PROBE_INTERVAL + TIMEOUT + SOON
    wait_for_value("the exits", lambda: advertising(network), {left}, within)
    wait_for("the other exit is taken", lambda: set(network.exits().values()) == {left}, SOON)
    wait_for("all sites are reached", network.reaches_all, SOON)

    repaired_at = time.monotonic()
    network.repair(lost)
    wait_for_value("the exits", lambda: advertising(network), set(EXITS), RECOVERED_AFTER + SOON)
    assert time.monotonic() - repaired_at > RECOVERED_AFTER - PROBE_INTERVAL, "the uplink has to work for a while first"
    wait_for("packets go as before", lambda: network.exits() == before, SETTLES)
    wait_for("all sites are reached", network.reaches_all, SOON)
    wait_until_all_alive(list(meshes.nodes.values()), MESH)
