"""One interface's thread removes a route while that of another moves it between tables."""

from ipaddress import IPv6Network
from threading import Thread

import pytest

from smeg.edges.wireguard.routes import Routes, prefixes_by_table
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.model.host_setup.kernel_routing import METRIC, OVERLAY_TABLE, KernelRoute
from smeg.model.tunnels.interface import Table
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world

pytestmark = pytest.mark.slow

PREFIX = IPv6Network("fd00:1::/64")


def routes_after_a_removal_during_a_move() -> tuple[IPv6Network, ...]:
    ip = RouteSocket()
    link = ip.create_link("smeg-x", "bridge")
    ip.bring_up(link.name, 1420)
    ip.add_route(KernelRoute(OVERLAY_TABLE, PREFIX, link.index, METRIC), link.name)
    removal = Thread(target=Routes(ip).remove, args=(link, Table.MAIN, PREFIX))

    class Overtaken(RouteSocket):
        def add_route(self, route: KernelRoute, name: str) -> None:
            removal.start()
            removal.join(0.1)  # This times out if the removal waits for the move.
            super().add_route(route, name)

    Routes(Overtaken()).reconcile_tables()
    removal.join()
    return prefixes_by_table(link.index, ip.routes())[Table.MAIN]


def test_a_move_does_not_bring_back_a_removed_route() -> None:
    with make_world() as world:
        assert call_on(world.host("one"), routes_after_a_removal_during_a_move) == ()
