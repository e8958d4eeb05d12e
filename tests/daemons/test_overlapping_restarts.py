"""A daemon starts while the daemon of another peer is down."""

import pytest

from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.long]

MESH = "home"


def test_the_tunnel_to_the_other_peer_stays() -> None:
    with make_world() as world:
        one, two = (Node(world.host(name), world.wireguard(), heartBeatInterval=None) for name in ("one", "two"))
        start_mesh([one, two], MESH)
        address = two.address(MESH)
        wait_for("they ping each other", lambda: one.pings(address), 10)
        one.kill9()
        two.kill9()
        one.start()

        def state() -> str | None:
            return one.members(MESH).get("two", {}).get("state")

        wait_for("one misses two", lambda: state() in ("daemon-down", "pruned"), 20)
        assert state() == "daemon-down"
        wait_for("the tunnel still works", lambda: one.pings(address), 1)
