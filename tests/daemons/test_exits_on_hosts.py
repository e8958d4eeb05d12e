"""Two exits share a default route to a host outside, with real daemons and real WireGuard. When one exit loses
its uplink, it says so, and the other takes over its share."""

from __future__ import annotations

from base64 import b32decode
from collections.abc import Iterator
from ipaddress import IPv6Address, IPv6Network

import pytest

from smeg.documents.keys import NodeKey
from smeg.model.device import MARK
from smeg.model.load_sharing import rendezvous, shards
from smeg.routing.probing import EVERY, FOUND_AFTER, LOST_AFTER, TIMEOUT
from tests.daemons.real_meshes import SETTLES, SOON
from tests.daemons.two_uplinks import EXITS, MESH, NEAR, SHARD_BITS, SITES, TwoUplinks
from tests.nodes import make_world, wait_for

PACKET = 300
"""bytes that a ping takes in a tunnel at most. If it took twice as much, it would have gone through the tunnel
twice."""


@pytest.fixture(scope="module")
def country() -> Iterator[TwoUplinks]:
    with make_world() as world:
        made = TwoUplinks(world, probe=True)
        wait_for("all sites are reached", made.reaches_all, SETTLES)
        yield made


def key(name: str, country: TwoUplinks) -> NodeKey:
    text = str(country.meshes.nodes[NEAR].members(MESH)[name]["node"]).upper()
    return NodeKey(b32decode(text + "=" * (-len(text) % 8)))


def predicted(country: TwoUplinks) -> dict[str, str]:
    """The exit for each site, as the hash predicts it."""
    names = {key(name, country): name for name in EXITS}
    parts = list(shards(IPv6Network("2000::/3"), SHARD_BITS))
    found: dict[str, str] = {}
    for site in SITES:
        (part,) = (part for part in parts if IPv6Address(site) in part)
        found[site] = names[rendezvous(key(NEAR, country), part, dict.fromkeys(names, 1))]
    return found


def test_each_shard_of_the_default_route_takes_the_exit_that_the_hash_says(country: TwoUplinks) -> None:
    expected = predicted(country)
    wait_for("packets go as predicted", lambda: country.exits() == expected, SETTLES)
    # On a busy machine, one exit may relay for a while for the tunnel with the other.
    for site, name in expected.items():
        country.meshes.wait_for_steps(NEAR, site, [name, site])


def test_tunnel_packets_bypass_the_exit_and_cross_the_gateway_once(country: TwoUplinks) -> None:
    near = country.meshes.nodes[NEAR].host
    for name in EXITS:
        underlay = str(country.meshes.nodes[name].host.address(6))
        assert "dev smeg-" in near.run(["ip", "-6", "route", "get", underlay]).stdout
        marked = near.run(["ip", "-6", "route", "get", underlay, "mark", hex(MARK)]).stdout
        assert "dev eth0" in marked, marked
    costs = []
    for _ in range(10):
        before = sent(country)
        wait_for("the site answers", lambda: country.meshes.pings(NEAR, SITES[0]), SOON)
        costs.append(sent(country) - before)
    # Other packets may be sent at the same time.
    assert min(costs) < 2 * PACKET


def sent(country: TwoUplinks) -> int:
    """bytes that `near` has sent into its tunnels."""
    lines = country.meshes.nodes[NEAR].host.run(["wg", "show", "all", "transfer"]).stdout.splitlines()
    return sum(int(line.split()[3]) for line in lines)


def advertising(country: TwoUplinks) -> set[str]:
    """The exits that advertise the default route, according to `near`."""
    rows = country.meshes.nodes[NEAR].call("routes")["routes"]
    return {row["via"] for row in rows if row["prefix"] == "::/0"}


def test_an_exit_without_its_uplink_withdraws_the_default_route_and_offers_it_again_when_it_is_back_for_a_while(
    country: TwoUplinks,
) -> None:
    meshes, before = country.meshes, predicted(country)
    wait_for("both are exits", lambda: advertising(country) == set(EXITS), SETTLES)
    wait_for("packets go as predicted", lambda: country.exits() == before, SETTLES)
    lost = before[SITES[0]]
    (left,) = (name for name in EXITS if name != lost)

    country.cut(lost)
    within = LOST_AFTER * EVERY + TIMEOUT + SOON
    took = wait_for("the other exit is taken", lambda: meshes.pings(NEAR, SITES[0]), within)
    print(f"\nthe other exit is taken {took:.1f} s after the uplink was cut")
    assert advertising(country) == {left}
    assert set(country.exits().values()) == {left}

    country.mend(lost)
    took = wait_for("it is an exit again", lambda: country.exits() == before, (FOUND_AFTER + SOON))
    print(f"it is an exit again {took:.1f} s after the uplink was mended")
    assert took > FOUND_AFTER - EVERY, "not before it has proved itself for a while"
    wait_for("all sites are reached", country.reaches_all, SOON)
    for node in meshes.nodes.values():
        assert set(node.states(MESH).values()) == {"alive"}, "gossip has gone beside the tunnels all the while"
