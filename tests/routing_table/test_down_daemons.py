"""A subnet router keeps its users while only its daemon is down, and loses them within 5 s once its tunnels end."""

import pytest

from scenarios.script import actions as a
from tests.routing_table.redundant_gates import FIRST, OFFICE, SECOND, Gates

pytestmark = pytest.mark.slow

NETWORKS = {
    "direct": {},
    "relayed": {"gates": "role: client, nat: yes, ports: random", "has_handshakes": True},
}
every_network = pytest.mark.parametrize("network", ["direct", pytest.param("relayed", marks=pytest.mark.long)])


@every_network
def test_a_slow_restart_of_a_router_moves_nobody(network):
    gates = Gates(**NETWORKS[network])
    gates.do(a.Kill)
    assert gates.used_during(35.0, OFFICE) == {FIRST}
    gates.hosts[FIRST].begin_on_old_interfaces()
    assert gates.used_during(5.0, OFFICE) == {FIRST}


@every_network
def test_idle_users_leave_a_router_that_has_removed_its_interface(network):
    gates = Gates(**NETWORKS[network])
    gates.do(a.Stop)
    gates.stage.run(4.0)
    assert gates.used_for(OFFICE) == {SECOND}


@pytest.mark.long
def test_users_leave_a_router_whose_tunnels_end_while_its_daemon_is_down():
    gates = Gates()
    gates.do(a.Kill)
    gates.stage.run(10.0)
    for interface in gates.hosts[FIRST].interfaces:
        interface.close()
    gates.stage.run(4.0)
    assert gates.used_for(OFFICE) == {SECOND}


@pytest.mark.long
def test_users_stay_when_the_daemon_of_the_other_router_is_back_first():
    gates = Gates()
    for name in (FIRST, SECOND):
        gates.do(a.Kill, on=name)
    gates.stage.run(10.0)
    gates.hosts[SECOND].begin_on_old_interfaces()
    assert gates.used_during(20.0, OFFICE) == {FIRST}


@pytest.mark.long
def test_users_leave_a_provider_whose_check_no_longer_runs():
    gates = Gates()
    gates.do(a.Kill)
    gates.stage.run(4.0)
    assert gates.used_for(gates.service) == {SECOND}
