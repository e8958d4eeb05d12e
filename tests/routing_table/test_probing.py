"""An exit offers the networks behind it only while its uplink works. A failure is noticed soon, a recovery slowly."""

import socket
from ipaddress import IPv6Network

from hypothesis import given
from hypothesis import strategies as st

from smeg import messages as m
from smeg.config.values import HostPort
from smeg.edges.underlay.tcp_probe import TcpProbe
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.probing import FAILURE_THRESHOLD, PROBE_INTERVAL, RECOVERED_AFTER, TIMEOUT, HealthCheck
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from tests.helpers.builders import QUICK
from tests.helpers.left_out import need_address
from tests.helpers.nodes import wait_for
from tests.routing_table.routed_meshes import Meshes

REFUSING = HostPort("::1", 1)


@QUICK
@given(st.lists(st.booleans(), max_size=60))
def test_the_verdict_follows_from_the_last_attempts_alone(outcomes: list[bool]) -> None:
    probing, verdict = HealthCheck(), None
    for number, outcome in enumerate(outcomes):
        changed = probing.record(outcome, number * PROBE_INTERVAL)
        assert changed == (probing.reached is not verdict)
        verdict = probing.reached
        last = outcomes[: number + 1]
        if number == 0 or not any(last[-FAILURE_THRESHOLD:]):
            assert verdict is outcome
        good = int(RECOVERED_AFTER / PROBE_INTERVAL) + 1
        if len(last) >= good and all(last[-good:]):
            assert verdict is True
        if verdict and not outcome:
            assert last[-2], "one failure withdraws nothing"


def test_an_uplink_that_comes_and_goes_stays_lost() -> None:
    probing = HealthCheck()
    probing.record(True, 0.0)
    for number in range(1, 90):
        probing.record(number % 3 == 0, number * PROBE_INTERVAL)
    assert probing.reached is False


def test_an_exit_that_lost_its_uplink_offers_nothing_until_it_is_back() -> None:
    world = Meshes("a")
    gate = world.add("exit", "a", RoutePolicy(behind=frozenset({DEFAULT_ROUTE}), probed=True))
    keen = world.add("keen", "a", RoutePolicy(general=MeshPolicy(accept_defaults=True)))
    world.settle()
    assert keen.vias(world["a"]) == {}
    for reached in (True, False, True):
        gate.table.handle(m.UplinkChanged(reached), world.now)
        world.settle()
        assert keen.vias(world["a"]) == ({DEFAULT_ROUTE: gate.key} if reached else {})


def test_of_two_networks_that_without_a_route_is_withdrawn_and_reached_through_others_until_it_is_back() -> None:
    office, lab = IPv6Network("2001:db8:7::/64"), IPv6Network("2001:db8:8::/64")
    world = Meshes("a")
    gate = world.add("gate", "a", RoutePolicy(behind=frozenset({office, lab})))
    other = world.add("other", "a", RoutePolicy(behind=frozenset({office})))
    plain = world.add("plain", "a")
    world.settle()
    assert gate.vias(world["a"]) == {}
    gate.table.handle(m.NetworksLost(frozenset({office, lab})), world.now)
    world.settle()
    assert plain.vias(world["a"]) == gate.vias(world["a"]) == {office: other.key}
    gate.table.handle(m.NetworksLost(frozenset({office})), world.now)
    world.settle()
    assert plain.vias(world["a"]) == {office: other.key, lab: gate.key}


def reaches(*targets: HostPort) -> bool:
    attempt = TcpProbe.start(targets)
    wait_for("the attempt ends", attempt.poll, TIMEOUT)
    attempt.close()
    return attempt.reached


def test_one_target_that_accepts_is_enough() -> None:
    need_address("::1")
    with socket.create_server(("::1", 0), family=socket.AF_INET6) as server:
        accepting = HostPort("::1", server.getsockname()[1])
        assert reaches(accepting)
        assert reaches(REFUSING, accepting)


def test_targets_that_refuse_or_have_no_route_are_not_reached() -> None:
    assert not reaches(REFUSING)
    assert not reaches(REFUSING, HostPort("ff02::1", 9))
