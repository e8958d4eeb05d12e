"""Admins choose the IPv4 network of a mesh, and whether all members have an address in it."""

from ipaddress import IPv4Address, IPv4Network

import pytest

from scenarios.simulated.simulation import Host, World
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import NONE
from tests.mesh.worlds import quick_mesh

pytestmark = pytest.mark.slow


def addresses(host: Host) -> dict[str, str | None]:
    """The IPv4 addresses of the members, as a host sees them."""
    return {row["name"]: row.get("ipv4") for row in host.dashboard.members("demo")["members"]}


def in_network(world: World, network: str) -> bool:
    """Whether all hosts agree that each member has an address of its own in this network."""
    first, *others = map(addresses, world.hosts)
    found = {IPv4Address(each) for each in first.values() if each}
    there = all(address in IPv4Network(network) for address in found)
    return there and len(found) == len(world.hosts) and all(other == first for other in others)


def test_members_move_to_the_network_that_an_admin_chooses_and_keep_their_numbers() -> None:
    world = quick_mesh(17, 3)
    admin, other, _ = world.hosts
    with pytest.raises(LocalError, match="not an admin"):
        other.ask("set-ipv4", mesh="demo", range="")
    with pytest.raises(LocalError, match="cannot be the network"):
        admin.ask("set-ipv4", mesh="demo", range="100.64.0.0/16")
    assert set(addresses(other).values()) == {None}

    usual = admin.ask("set-ipv4", mesh="demo", range="")["range"]
    assert world.run(10.0, lambda: in_network(world, usual))
    before = addresses(other)
    admin.ask("set-ipv4", mesh="demo", range="172.20.0.0/16")
    assert world.run(10.0, lambda: in_network(world, "172.20.0.0/16"))
    after = addresses(other)
    assert all(str(after[name]).split(".")[2:] == str(before[name]).split(".")[2:] for name in before)
    assert admin.ask("set-ipv4", mesh="demo", range="") == {"range": "172.20.0.0/16", "changed": False}

    admin.ask("set-ipv4", mesh="demo", range=NONE)
    assert world.run(10.0, lambda: set(addresses(other).values()) == {None})
