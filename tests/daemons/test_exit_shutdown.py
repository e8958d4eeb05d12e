"""An exit node that nobody can dial announces a restart whenever its daemon ends, also when its host is shut down."""

import signal

import pytest

from scenarios.real.hosts import World
from tests.daemons.internet_routes import WEB, ip, pings
from tests.daemons.pings import Pings
from tests.helpers.nodes import Node, all_at_once, wait_for

pytestmark = pytest.mark.slow

MESH = "oslo"


def test_the_route_through_an_exit_node_survives_its_restart_but_not_a_silent_tunnel(world: World) -> None:
    backend = world.wireguard()
    user = Node(world.host("user"), backend, 6, acceptDefaults=True, restartGrace=3600)
    exit_node = Node(world.host("exit"), backend, 6, role="client", advertiseDefaults=True, forwarding="host")
    ip(exit_node.host, "address", "add", f"{WEB}/128", "dev", "lo")
    all_at_once(node.start for node in (user, exit_node))
    user.call("new-mesh", name=MESH)
    exit_node.call("join-mesh", token=user.call("invite", mesh=MESH, exit=True)["token"])
    wait_for("the exit node works", lambda: pings(user.host, WEB), 20)

    def has_route() -> bool:
        return "::/0" in user.host.run(["wg", "show", "all", "allowed-ips"]).stdout.split()

    exit_node.stop(signal.SIGUSR1)
    wait_for("its daemon is down", lambda: user.states(MESH)["exit"] == "daemon-down", 20)
    stream = Pings(user.host, WEB)
    stream.wait_for_answers(20)
    assert has_route()

    ip(exit_node.host, "link", "set", "eth0", "down")
    wait_for("the route is withdrawn", lambda: not has_route(), 20)
    stream.stop()
