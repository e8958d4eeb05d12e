"""A member that is back after an outage gets no users before its offers have been checked again."""

import pytest

from actors.routing_table.probation import PROBATION_SECONDS
from scenarios.script import actions as a
from smeg import messages as m
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.withheld_offers import NOT_CHECKED, impaired_subnets, withheld_offers
from smeg.model.timeouts import RESTART_DELAY
from tests.routing_table.redundant_gates import FIRST, LAB, OFFICE, SECOND, Gates

pytestmark = pytest.mark.slow


def power_cut(gates):
    gates.do(a.PowerOff)
    gates.stage.run(20.0)
    return lambda: gates.do(a.Start)


def quick_reboot(gates):
    """Nobody prunes the host, because it refuses connections."""
    gates.do(a.Stop)
    gates.stage.run(6.0)
    return lambda: gates.do(a.Start)


def paused_vm(gates):
    gates.do(a.Pause, a.Flap)
    gates.stage.run(6.0)
    return lambda: gates.do(a.Flap, a.Pause, undo=True)


def partition(gates):
    gates.do(a.Flap)
    gates.stage.run(20.0)
    return lambda: gates.do(a.Flap, undo=True)


def rollback(gates):
    """The members have newer annexes than the snapshot."""
    snapshot = gates.hosts[FIRST].disk.copy()
    gates.do(a.Withdraw)
    gates.stage.run(5.0)
    gates.do(a.Advertise)
    gates.stage.run(15.0)
    boot = power_cut(gates)
    gates.hosts[FIRST].disk = snapshot
    return boot


VARIATIONS = [pytest.param(each, marks=pytest.mark.long) for each in (power_cut, quick_reboot, paused_vm, rollback)]


@pytest.mark.parametrize("outage", [partition, *VARIATIONS])
def test_a_member_whose_checks_fail_after_an_outage_gets_no_users(outage):
    gates = Gates()
    end = outage(gates)
    # An idle user keeps an exit node and an IPv6 router until that is pruned.
    prefixes = (gates.service, OFFICE) if outage is quick_reboot else (gates.service, OFFICE, DEFAULT_ROUTE, LAB)
    gates.do(a.Withdraw)
    gates.stage.run(3.0)
    end()
    assert gates.used_during(30.0, *prefixes) == {SECOND}


@pytest.mark.long
def test_a_healthy_member_gets_its_users_back_after_the_probation():
    gates = Gates(both_ways=True)
    power_cut(gates)()
    assert gates.used_during(PROBATION_SECONDS, gates.service, OFFICE, DEFAULT_ROUTE, LAB) == {SECOND}
    gates.stage.run(3.0)
    assert gates.used_for(gates.service, OFFICE) == {FIRST}
    assert FIRST in gates.used_for(DEFAULT_ROUTE) & gates.used_for(LAB)


@pytest.mark.long
def test_a_member_on_probation_is_a_last_resort():
    gates = Gates()
    power_cut(gates)()
    gates.stage.run(2.0)
    gates.do(a.PowerOff, on=SECOND)
    gates.stage.run(5.0)
    for prefix in (gates.service, OFFICE, DEFAULT_ROUTE, LAB):
        assert gates.used_for(prefix) == {FIRST}


@pytest.mark.long
def test_a_user_that_was_cut_off_itself_takes_its_usual_gates_at_once_and_keeps_them():
    gates = Gates()
    users = ["peers-2"]
    usual = {prefix: gates.used_for(prefix, users=users) for prefix in (gates.service, DEFAULT_ROUTE, LAB)}
    for prefix, gate in usual.items():
        gates.do(a.Flap, on="peers-2")
        gates.stage.run(60.0)
        assert gates.used_for(prefix, users=users) == set()
        gates.do(a.Flap, on="peers-2", undo=True)
        gates.stage.run(5.0)
        assert gates.used_during(15.0, prefix, users=users) == gate


@pytest.mark.long
def test_a_restart_of_the_daemon_moves_nobody():
    gates = Gates()
    gates.do(a.Kill)
    gates.stage.run(1.0)
    gates.hosts[FIRST].begin_on_old_interfaces()
    assert gates.used_during(20.0, gates.service, OFFICE) == {FIRST}


@pytest.mark.long
def test_a_booted_member_marks_its_old_offers_at_once_and_does_not_translate_an_unchecked_service():
    """This protects the members that know nothing of the outage, and those without a probation."""
    gates = Gates()
    boot = power_cut(gates)
    gates.do(a.Withdraw)
    first, told = gates.hosts[FIRST], []
    gates.stage.world.runtime.recorder = lambda host, _, message: told.append((host, message))
    boot()
    gates.stage.run(RESTART_DELAY / 2)

    facts = [each.facts for host, each in told if host == "peers-1" and isinstance(each, m.FactsChanged)][-1]
    assert withheld_offers(facts.members, facts.annexes) == {first.key: {DEFAULT_ROUTE: NOT_CHECKED}}
    marks = impaired_subnets(facts.members, facts.annexes, facts.served_addresses)
    assert marks == {first.key: {gates.service: NOT_CHECKED, LAB: NOT_CHECKED}}
    assert {each.service_addresses for host, each in told if host == FIRST and isinstance(each, m.RoutesChanged)} == {
        ()
    }
