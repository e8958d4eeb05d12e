"""The plan of a host for IPv4, exits and shared networks, given the routes of its meshes."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv4Interface, IPv4Network

import pytest

from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model import ipv4
from smeg.model.exits import ExitSwitch
from smeg.model.load_sharing import DEFAULT
from smeg.model.route_policy import MeshPolicy, RoutePolicy
from smeg.model.shared_here import SharedHere
from smeg.model.shares import Share
from smeg.routing.host_planner import HostPlanner

HOME, WORK = "a" * 32, "b" * 32
EXIT = NodeKey(bytes(32))
ACCEPTING = RoutePolicy(general=MeshPolicy(accept_defaults=True))


def routes(mesh: str, address: str = "", has_exit: bool = False) -> m.RoutesChanged:
    found = m.RoutesChanged(mesh, 1, (), address=IPv4Interface(address) if address else None)
    return replace(found, routes=(Route(DEFAULT, EXIT),), ipv4=(Route(ipv4.EVERYTHING, EXIT),)) if has_exit else found


def planner_with(*messages: m.RoutesChanged, switch: ExitSwitch | None = None) -> HostPlanner:
    planner = HostPlanner(ACCEPTING, switch or ExitSwitch(), SharedHere(), was_guarded=False)
    for message in messages:
        planner.handle(m.DeviceReady(message.mesh, f"smeg-{message.mesh[0]}", 51820, "kernel"))
        planner.handle(message)
    return planner


def test_a_host_without_ipv4_and_exits_needs_nothing() -> None:
    plan = planner_with(routes(HOME)).plan()
    assert (plan.attachments, plan.detached, plan.guard, plan.offered) == ((), {"smeg-a"}, None, None)


def test_the_command_guards_at_once_and_the_configuration_from_the_first_exit_on() -> None:
    commanded, configured = planner_with(switch=ExitSwitch(use=True)), planner_with()
    assert (commanded.is_guarded, commanded.awaits_exit(), configured.is_guarded) == (True, True, False)
    for planner, blocked in ((commanded, "Traffic"), (configured, "IPv6 traffic")):
        planner.handle(m.DeviceReady(HOME, "smeg-a", 51820, "kernel"))
        planner.handle(routes(HOME, "10.7.0.1/16", has_exit=True))
        assert (planner.is_guarded, planner.awaits_exit(), planner.blocked_problem()) == (True, False, None)
        planner.handle(routes(HOME, "10.7.0.1/16"))
        problem = planner.blocked_problem()
        assert problem is not None
        assert problem.message.startswith(f"{blocked} to the internet is blocked")


@pytest.mark.parametrize("occupied", ["10.7.3.0/24", "10.0.0.0/8"])
def test_a_host_that_reaches_an_overlapping_network_has_no_ipv4_in_that_mesh(occupied: str) -> None:
    planner = planner_with(routes(HOME, "10.7.0.1/16"), routes(WORK, "172.20.0.1/16"))
    plan = planner.plan([IPv4Network(occupied)])
    assert ([each.interface for each in plan.attachments], plan.detached) == (["smeg-b"], {"smeg-a"})
    assert plan.clash is not None
    assert "10.7.0.0/16" in plan.clash.message


def test_of_two_meshes_with_one_network_the_one_with_an_exit_has_ipv4() -> None:
    plan = planner_with(routes(HOME, "10.7.0.1/16"), routes(WORK, "10.7.0.2/16", has_exit=True)).plan()
    assert [each.interface for each in plan.attachments] == ["smeg-b"]


def test_a_network_that_the_host_shares_does_not_take_the_exit() -> None:
    public = IPv4Network("198.51.100.0/24")
    guard = HostPlanner(ACCEPTING, ExitSwitch(use=True), SharedHere((Share(public, "oslo"),)), False).plan().guard
    assert guard is not None
    assert guard.offered == {public}
