"""A member whose daemon is down keeps its routes, unless its tunnel falls silent."""

from ipaddress import IPv6Network

import pytest

from actors.routing_table.probation import PROBATION_SECONDS
from smeg import messages as m
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from tests.routing_table.routed_meshes import Meshes

SUBNET = IPv6Network("2001:db8:1::/48")
NOBODY = frozenset()


class User:
    """A node with two members that offer a prefix. `used` is the one that it has chosen."""

    def __init__(self, prefix):
        self._world = Meshes("a")
        self._mesh, self._prefix = self._world["a"].id, prefix
        self._daemon = self._world.add("user", "a", RoutePolicy(general=MeshPolicy(accept_defaults=True)))
        routers = {self._world.add(name, "a", RoutePolicy(behind=frozenset({prefix}))).key for name in ("one", "two")}
        self._world.settle()
        self._world.wait()
        self.used = self.via()
        (self.spare,) = routers - {self.used}

    def via(self):
        return self._daemon.vias(self._world["a"])[self._prefix]

    def sees_down(self, *members):
        self._tell(m.LivenessChanged(self._mesh, None, NOBODY, frozenset(members)))

    def sees_silent(self, *members, through_relay=False):
        if through_relay:
            self._tell(m.TunnelsPolled(self._mesh, {}, silent_through_relay=frozenset(members)))
        else:
            self._tell(m.TunnelsPolled(self._mesh, dict.fromkeys(members, m.Silence(self._world.now, ()))))

    def waits(self, seconds):
        self._world.now += seconds
        self._tell(m.Tick())

    def _tell(self, message):
        self._world.now += 1.0
        self._daemon.table.handle(message, self._world.now)
        for sent in self._daemon.table.settle(self._world.now):
            if isinstance(sent, m.RoutesChanged):
                self._daemon.routes[sent.mesh] = sent


@pytest.mark.parametrize("prefix", [DEFAULT_ROUTE, SUBNET])
@pytest.mark.parametrize("through_relay", [False, True])
def test_a_silent_tunnel_ends_the_grace_until_the_daemon_is_back(prefix, through_relay):
    user = User(prefix)
    user.sees_down(user.used)
    assert user.via() == user.used
    user.sees_silent(user.used, through_relay=through_relay)
    assert user.via() == user.spare
    user.sees_silent()
    assert user.via() == user.spare
    user.sees_down()
    assert user.via() == user.spare
    user.waits(PROBATION_SECONDS)
    assert user.via() == user.used


def test_a_restart_causes_no_failover_if_the_direct_path_was_silent_before():
    user = User(DEFAULT_ROUTE)
    user.sees_silent(user.used)
    user.sees_down(user.used)
    user.sees_silent(user.used, user.spare)
    assert user.via() == user.used
