"""A host behind a router stays a peer while it has duties. It still finds out whether, and where, it can be dialled."""

import pytest

from scenarios.real.hosts import Host, World
from scenarios.real.nat import INSIDE
from tests.daemons.firewall_rules import FORWARD
from tests.daemons.natted import Nat
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow

MESH = "home"


def node_on(world: World, host: Host, **keys: object) -> Node:
    return Node(host, world.wireguard(), role=None, publicEndpoint=None, **keys)


def test_a_peer_with_a_phone_publishes_the_new_address_of_its_router() -> None:
    with make_world() as world:
        nat = Nat(world, 1)
        nat.router.run(["nft", "-f", "-"], input=FORWARD.format(INSIDE))
        server, home = node_on(world, world.host("server")), node_on(world, nat.host)
        start_mesh([server, home], MESH)

        def published() -> set[str]:
            return {endpoint.rpartition(":")[0] for endpoint in server.members(MESH)[home.name]["endpoints"]}

        wait_for_value("the published addresses", published, {nat.outside, INSIDE}, 60)
        home.cli_in_process("export", MESH, "--static", "phone")
        nat.move()
        wait_for_value("the published addresses", published, {nat.outside, INSIDE}, 120)


@pytest.mark.long
def test_a_laptop_has_a_direct_path_to_a_bridge_behind_nat_even_after_that_has_moved() -> None:
    with make_world() as world:
        office, hotel = Nat(world, 1), Nat(world, 2)
        server, laptop = node_on(world, world.host("server")), node_on(world, hotel.host)
        bridge = node_on(world, office.host, advertiseRoutes=True)
        start_mesh([server, bridge, laptop], MESH)
        reason = "it forwards packets for others, although other members cannot connect to it"
        wait_for_value("the reason for the role", lambda: bridge.members(MESH)[bridge.name]["role_reason"], reason, 60)
        wait_for("the laptop is a client", lambda: server.members(MESH)[laptop.name]["role"] == "client", 60)

        def is_direct() -> bool:
            is_answered = laptop.pings(bridge.address(MESH))
            paths = {one.members(MESH)[other.name]["path"] for one, other in ((laptop, bridge), (bridge, server))}
            return is_answered and paths == {"direct"}

        wait_for("the paths are direct", is_direct, 120)
        office.move()
        wait_for("the paths are direct again", is_direct, 120)
        assert server.members(MESH)[bridge.name]["role"] == "peer"
