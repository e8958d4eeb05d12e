"""Whole daemons in several meshes, in virtual time. All members get routes to the networks that bridges
advertise, and lose them when they are withdrawn."""

from ipaddress import IPv6Network

import pytest

from actors.runtime.address import ActorKind
from actors.runtime.wiring import MESH_ACTORS
from scenarios.simulated.simulation import Host, World
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.routes.route_policy import MeshPolicy, PrefixFilter, PrefixRule, RoutePolicy
from tests.actors.failing import actor_of, fail
from tests.daemons.saved_annexes import annexes
from tests.daemons.simulated import HB

pytestmark = pytest.mark.slow

BRIDGE = RoutePolicy(general=MeshPolicy(bridge=True))
SETTLES = 8.0
"""Seconds for a start, with the parts of it that wait for other nodes, and until some news has spread."""


class Chain:
    """A chain of meshes. Between each two neighbours is a bridge, which makes the later one. Each mesh has one more
    member."""

    def __init__(self, *meshes: str, seed: int = 1) -> None:
        self.world = World(seed, 2 * len(meshes) - 1, heartbeat_interval=HB, repair_interval=2.0)
        self.world.runtime.tracing = False
        self.meshes = meshes
        self.members = self.world.hosts[: len(meshes)]
        self.bridges = self.world.hosts[len(meshes) :]
        for host in self.world.hosts:
            host.start(routes=BRIDGE if host in self.bridges else RoutePolicy())
        self.world.run(1.0, lambda: all(host.console is not None for host in self.world.hosts))
        self.world.run(0.1)
        for index, mesh in enumerate(meshes):
            founder = self.bridges[index - 1] if index else self.members[0]
            founder.ask("new-mesh", name=mesh)
            for host in (self.members[index], *self.bridges[index : index + 1]):
                if host is not founder:
                    self.join(host, founder, mesh)

    def join(self, host: Host, founder: Host, mesh: str) -> None:
        host.ask("join-mesh", token=founder.ask("invite", mesh=mesh)["token"])

    def prefix(self, mesh: str) -> IPv6Network:
        known = (row for host in self.world.hosts for row in host.dashboard.list_meshes()["meshes"])
        return overlay_prefix(next(row["id"] for row in known if row["name"] == mesh))

    def settles(self, within: float = SETTLES) -> bool:
        """Whether within this time every member gets routes to all other meshes, and no further routes."""
        return self.world.run(within, self.whole)

    def whole(self) -> bool:
        prefixes = {mesh: self.prefix(mesh) for mesh in self.meshes}
        return all(
            set(routes(host, mesh)) == set(prefixes.values()) - {prefixes[mesh]}
            for mesh, host in zip(self.meshes, self.members, strict=True)
        )


def routes(host: Host, mesh: str) -> dict[IPv6Network, NodeKey]:
    """The member through which a host reaches each prefix in a mesh."""
    table = host.dashboard.find(mesh).routes
    chosen: tuple[Route, ...] = table.routes if table is not None else ()
    return {route.prefix: route.via for route in chosen}


def test_a_member_that_joins_later_gets_the_routes() -> None:
    made = Chain("left", "right")
    assert made.settles()
    late = made.world.make_host(9)
    late.start()
    made.world.run(0.5)
    made.join(late, made.members[0], "left")
    assert made.world.run(3.0, lambda: made.prefix("right") in routes(late, "left"))


def test_a_bridge_that_leaves_one_mesh_withdraws_the_route_to_it() -> None:
    made = Chain("left", "right")
    assert made.settles()
    made.bridges[0].ask("leave-mesh", mesh="right")
    assert made.world.run(2.0, lambda: not routes(made.members[0], "left"))
    assert annexes(made.members[0], made.bridges[0]) == {}


def test_a_node_that_is_no_bridge_after_a_restart_withdraws_its_routes() -> None:
    made = Chain("left", "right")
    assert made.settles()
    (bridge,) = made.bridges
    bridge.kill()
    made.world.run(1.0)
    bridge.start()
    assert made.world.run(SETTLES, lambda: not annexes(made.members[0], bridge))
    assert routes(made.members[0], "left") == {}


def test_advertised_and_imported_routes_follow_the_settings_of_the_last_start() -> None:
    made = Chain("left", "right")
    assert made.settles()
    (bridge,), (founder, far) = made.bridges, made.members
    first, second = IPv6Network("2001:db8:1::/48"), IPv6Network("2001:db8:2::/48")

    def advertise_instead(prefix: IPv6Network, other: IPv6Network) -> None:
        founder.kill()
        made.world.run(1.0)
        founder.start(routes=RoutePolicy(frozenset({prefix})))
        assert made.world.run(SETTLES, lambda: routes(bridge, "left").get(prefix) == founder.key)
        assert made.world.run(SETTLES, lambda: other not in routes(bridge, "left"))

    advertise_instead(first, second)
    advertise_instead(second, first)
    # The bridge has founded the other mesh, so its certificate there allows it to advertise this prefix, too.
    assert made.world.run(SETTLES, lambda: routes(far, "right").get(second) == bridge.key)
    far.kill()
    made.world.run(1.0)
    far.start(routes=RoutePolicy(general=MeshPolicy(imports=PrefixFilter((PrefixRule(second, False),)))))
    assert made.world.run(SETTLES, lambda: set(routes(far, "right")) == {made.prefix("left")})
    made.world.run(3.0)
    assert set(routes(far, "right")) == {made.prefix("left")}


def test_a_restarted_bridge_publishes_nothing_new_and_nobody_loses_a_route() -> None:
    made = Chain("left", "right")
    assert made.settles()
    (bridge,), member = made.bridges, made.members[0]
    made.world.run(2.0)
    before = annexes(member, bridge)
    bridge.kill()
    made.world.run(1.0)
    bridge.start(routes=BRIDGE)
    lost = made.world.run(SETTLES, lambda: not routes(member, "left"))
    assert not lost
    assert annexes(member, bridge) == before


@pytest.mark.parametrize("bridges_on", [True, False])
def test_a_bridge_that_lost_its_database_keeps_or_withdraws_its_advertisements(bridges_on: bool) -> None:
    made = Chain("left", "right")
    assert made.settles()
    (bridge,), member = made.bridges, made.members[0]
    made.world.run(70.0)
    before = annexes(member, bridge)
    assert before
    bridge.crash()
    bridge.disk.corrupt()
    bridge.start(routes=BRIDGE if bridges_on else RoutePolicy())
    if bridges_on:
        made.world.run(20.0)
        assert set(annexes(member, bridge)) == set(before)
        assert made.settles()
    else:
        assert made.world.run(30.0, lambda: not annexes(member, bridge))


@pytest.mark.parametrize("kind", [ActorKind.ROUTING, ActorKind.MEMBERSHIP])
def test_an_actor_of_the_bridge_that_fails_costs_nobody_a_route(kind: ActorKind) -> None:
    made = Chain("left", "middle", "right")
    assert made.settles()
    made.world.run(2.0)
    bridge, member = made.bridges[0], made.members[0]
    before = annexes(member, bridge)
    made.world.runtime.tolerant = True
    fail(actor_of(bridge, kind, "left" if kind in MESH_ACTORS else ""))
    lost = made.world.run(SETTLES, lambda: len(routes(member, "left")) < 2)
    assert not lost
    assert annexes(member, bridge).keys() == before.keys()


def test_a_bridge_that_joins_again_publishes_with_higher_counters() -> None:
    made = Chain("left", "right")
    assert made.settles()
    (bridge,), member = made.bridges, made.members[0]
    before = annexes(member, bridge)
    bridge.ask("leave-mesh", mesh="left")
    made.world.run(3.0)
    assert not routes(member, "left")
    made.join(bridge, member, "left")
    assert made.settles()
    after = annexes(member, bridge)
    assert min(after.values()) > max(before.values())
