"""A node replaces its WireGuard key: for a while it can be reached with both keys, and nothing else about it
changes."""

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from scenarios.simulated.simulation import Host, World
from smeg.documents.keys import wireguard_text, x25519_public
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.model.tunnels.interface import Backend, InterfaceSpec, InterfaceState
from tests.helpers.builders import secret
from tests.helpers.variations import long_cases
from tests.mesh.worlds import UntracedWorld, refusal

DAY = 24 * 3600


class Link(DryRunBackend):
    def __init__(self, links: dict[str, Link], name: str) -> None:
        super().__init__()
        self._links, self._name = links, name

    def close(self) -> None:
        self._links.pop(self._name, None)
        super().close()


class Machine(Host):
    """A host whose interfaces a test can read."""

    def __init__(self, world: World, number: int) -> None:
        super().__init__(world, number)
        self.links: dict[str, Link] = {}

    def _open_backend(self, spec: InterfaceSpec) -> Backend:
        found = Link(self.links, spec.name)
        found.open(spec)
        self.links[spec.name] = found
        return found

    @property
    def interfaces(self) -> dict[str, InterfaceState]:
        return {name: link.read() for name, link in self.links.items()}


class Machines(UntracedWorld):
    def make_host(self, number: int) -> Host:
        return Machine(self, number)


def mesh_of(count: int, **roles: str) -> Machines:
    """`roles`: the roles of the hosts that are not peers, by name."""
    world = Machines(11, count, heartbeat_interval=10.0, repair_interval=60.0)
    for host in world.hosts:
        host.start(role=roles.get(host.name, "peer"))
    assert world.run(5.0, lambda: all(host.console is not None for host in world.hosts))
    world.run(0.1)
    world.form()
    agreed(world, lambda row: True)
    return world


def rows(host: Host) -> dict[str, dict[str, Any]]:
    """The rows of all members by name, as this host sees them."""
    return {row["name"]: row for row in host.dashboard.members("demo", wall=host.runtime.wall())["members"]}


def agreed(world: World, holds: Callable[[dict[str, Any]], bool], name: str = "", seconds: float = 120.0) -> None:
    """Wait until all hosts see that a condition holds for one member, or for all members if no name is given."""

    def all_see_it() -> bool:
        seen = (rows(host) for host in world.hosts)
        return all(
            len(each) == len(world.hosts)
            and all(holds(row) for row in each.values() if not name or row["name"] == name)
            for each in seen
        )

    assert world.run(seconds, all_see_it)


def rotate(world: World, host: Host, **arguments: Any) -> tuple[str, str]:
    """Replace the key of a host, and wait until all hosts know it. Returns the former address and the new one."""
    answer = host.ask("rotate-key", mesh="demo", **arguments)
    agreed(world, lambda row: row["address"] == answer["address"], host.name)
    assert answer["address"] != answer["former"]
    return answer["former"], answer["address"]


def reached(host: Host) -> dict[str, bytes]:
    """The public key that this host uses for each address."""
    peers = (peer for state in host.interfaces.values() if state.routes for peer in state.peers.values())
    return {str(prefix.network_address): peer.public_key for peer in peers for prefix in peer.allowed_ips}


def own_addresses(host: Host) -> set[str]:
    return {str(each.ip) for state in host.interfaces.values() for each in state.addresses}


def kept(row: dict[str, Any]) -> tuple[object, ...]:
    """The properties of a member that a new key does not change."""
    return tuple(row[key] for key in ("node", "name", "alias", "role", "admitted_by", "expires", "services"))


@pytest.mark.slow
@pytest.mark.parametrize("number", [0, 2])
def test_both_addresses_work_until_the_overlap_is_over_and_nothing_else_changes(number: int) -> None:
    """The first host is the only admin, and the third one is a client."""
    world = mesh_of(4, host3="client")
    host, other = world.hosts[number], world.hosts[3]
    host.ask("put-alias", mesh="demo", alias="web")
    agreed(world, lambda row: row["alias"] == "web", host.name)
    before = kept(rows(other)[host.name])
    port = host.interfaces["smeg-demo"].listen_port
    old, new = rotate(world, host)
    assert kept(rows(other)[host.name]) == before
    assert world.run(10.0, lambda: own_addresses(host) == {old, new})
    assert world.run(10.0, lambda: {old, new} <= reached(other).keys())
    assert place_of(host, new) == ("smeg-demo", port)
    assert rows(other)[host.name]["former_address"] == old
    history = other.ask("history", mesh="demo")["entries"]
    changes = [row["detail"] for row in history if (row["what"], row["name"]) == ("changed", host.name)]
    assert [detail.endswith(", new WireGuard key") for detail in changes] == [True]
    assert "an admin key" not in {row["by"] for row in history}
    for each in world.hosts:
        each.runtime.wall_error += DAY
    assert world.run(90.0, lambda: own_addresses(host) == {new})
    assert world.run(90.0, lambda: old not in reached(other) and new in reached(other))
    assert "former_address" not in rows(other)[host.name]
    assert world.run(300.0, lambda: host.disk.load_mesh(mesh_id(host)).former is None)
    _, third = rotate(world, host)
    assert world.run(10.0, lambda: own_addresses(host) == {new, third})
    assert place_of(host, third) == ("smeg-demo", port)


def place_of(host: Host, address: str) -> tuple[str, int]:
    """The interface that has this address, and its port."""
    places = {str(each.ip): (name, one.listen_port) for name, one in host.interfaces.items() for each in one.addresses}
    return places[address]


def mesh_id(host: Host) -> str:
    return str(host.dashboard.list_meshes()["meshes"][0]["id"])


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, 2, *long_cases(3, 4)])
def test_a_rotation_completes_although_the_daemon_is_killed_meanwhile(seed: int) -> None:
    world, chance = mesh_of(3), Random(seed)
    host, other = world.hosts[seed % 2], world.hosts[2]
    answer = host.ask("rotate-key", mesh="demo")
    for _ in range(3):
        # Most of the replacement takes less than a second.
        world.run(chance.choice([0.001, 0.01, 0.1, 1.0]) * chance.random())
        chance.choice([host.kill, host.crash])()
        world.run(chance.uniform(0.0, 3.0))
        host.start()
    agreed(world, lambda row: (row["address"], row["state"]) == (answer["address"], "alive"), host.name)
    assert world.run(60.0, lambda: own_addresses(host) == {answer["former"], answer["address"]})
    assert world.run(60.0, lambda: {answer["former"], answer["address"]} <= reached(other).keys())


@pytest.mark.slow
def test_all_members_may_do_it_at_once() -> None:
    world = mesh_of(5)
    asked = [host.ask("rotate-key", mesh="demo") for host in world.hosts]
    agreed(world, lambda row: row["address"] in {answer["address"] for answer in asked})
    everywhere = {answer[which] for answer in asked for which in ("address", "former")}
    for host in world.hosts:
        assert world.run(30.0, lambda host=host: own_addresses(host) | reached(host).keys() == everywhere)


@pytest.mark.slow
def test_an_eviction_ends_both_keys_and_nobody_escapes_it_by_another() -> None:
    world = mesh_of(4)
    admin, host, late, other = world.hosts
    old, new = rotate(world, host)
    assert world.run(10.0, lambda: {old, new} <= reached(other).keys())
    # This host has asked for another key, and the admin does not know it yet.
    late.ask("rotate-key", mesh="demo")
    for each in (host, late):
        admin.ask("evict", mesh="demo", node=each.name)
    assert world.run(60.0, lambda: rows(other).keys() == {admin.name, other.name})
    assert world.run(60.0, lambda: reached(other).keys() == {rows(other)[admin.name]["address"]})
    assert world.run(60.0, lambda: not host.interfaces and not late.interfaces)


@pytest.mark.slow
def test_without_an_overlap_the_former_key_ends_at_once() -> None:
    world = mesh_of(3)
    host, other = world.hosts[1:]
    old, new = rotate(world, host, overlap=0)
    assert world.run(40.0, lambda: own_addresses(host) == {new})
    assert old not in reached(other)


@pytest.mark.slow
@pytest.mark.parametrize("number", [0, 1])
def test_a_former_key_can_be_ended_before_its_time_and_the_key_be_replaced_again(number: int) -> None:
    world = mesh_of(4)
    host, other = world.hosts[number], world.hosts[2]
    assert refusal(host, "rotate-key", end_old=True).code == "no-old-key"
    old, new = rotate(world, host)
    assert world.run(10.0, lambda: {old, new} <= reached(other).keys())
    assert world.run(10.0, lambda: own_addresses(host) == {old, new})
    assert refusal(host, "rotate-key").code == "key-changing"
    answer = host.ask("rotate-key", mesh="demo", end_old=True)
    assert (answer["former"], answer["address"]) == (old, new)
    agreed(world, lambda row: "former_address" not in row, host.name, seconds=10.0)
    assert world.run(10.0, lambda: own_addresses(host) == {new})
    assert all(old not in reached(each) for each in world.hosts)
    assert refusal(host, "rotate-key", end_old=True).code == "no-old-key"
    again = rotate(world, host)
    assert again[0] == new
    assert world.run(10.0, lambda: own_addresses(host) == {*again})


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *long_cases(1)])
def test_a_former_key_ends_though_its_node_is_killed_meanwhile_and_no_admin_is_up_for_long(seed: int) -> None:
    world, chance = mesh_of(3), Random(seed)
    admin, host, other = world.hosts
    old, new = rotate(world, host)
    # The request follows before anybody has noticed that the admin is down.
    admin.kill()
    host.ask("rotate-key", mesh="demo", end_old=True)
    world.run(chance.random())
    host.kill()
    host.start()
    world.run(400.0)
    assert "former_address" in rows(other)[host.name]
    admin.start()
    agreed(world, lambda row: "former_address" not in row, host.name)
    assert world.run(60.0, lambda: own_addresses(host) == {new})
    assert old not in reached(other)


@pytest.mark.slow
def test_an_impossible_rotation_is_refused_at_once() -> None:
    world = mesh_of(3)
    admin, host, _ = world.hosts
    assert refusal(host, "rotate-key", overlap=-1).code == "bad-argument"
    host.ask("add-static", mesh="demo", name="phone", wireguard=wireguard_text(x25519_public(secret("phone"))))
    assert refusal(host, "rotate-key").code == "has-devices"
    host.ask("delete-static", mesh="demo", name="phone")
    admin.kill()
    assert world.run(60.0, lambda: rows(host)[admin.name]["state"] != "alive")
    assert refusal(host, "rotate-key").code == "no-admin-up"
    admin.start()
    assert world.run(60.0, lambda: rows(host)[admin.name]["state"] == "alive")
    rotate(world, host)
    assert world.run(60.0, lambda: rows(host)[admin.name]["state"] == "alive")
    assert refusal(host, "rotate-key").code == "key-changing"


@pytest.mark.slow
def test_a_key_that_nobody_signs_now_is_signed_later() -> None:
    world = mesh_of(3)
    admin, host, _ = world.hosts
    # The request follows before anybody has noticed that the admin is down.
    admin.kill()
    answer = host.ask("rotate-key", mesh="demo")
    world.run(30.0)
    assert rows(host)[host.name]["address"] == answer["former"]
    assert refusal(host, "rotate-key").code == "no-admin-up"
    admin.start()
    agreed(world, lambda row: row["address"] == answer["address"], host.name)


def test_neither_key_takes_the_interface_of_another_mesh_with_the_same_name() -> None:
    world = Machines(11, 2)
    world.start()
    host, admin = world.hosts
    for each in world.hosts:
        each.ask("new-mesh", name="demo")
    host.ask("join-mesh", token=admin.ask("invite", mesh="demo")["token"])
    world.run(5.0)
    before = own_addresses(host)
    interface = host.disk.load_mesh(mesh_id(admin)).interface
    new = host.ask("rotate-key", mesh=mesh_id(admin))["address"]
    assert world.run(30.0, lambda: own_addresses(host) == {*before, new})
    assert place_of(host, new)[0] == interface != "smeg-demo"
