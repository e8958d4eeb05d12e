"""`bridge on` sets the host up as `share` does, also where IPv6 forwarding is global."""

import pytest

from actors.host.forwarding import ForwardingPlan
from actors.host.layout import GLOBAL_FORWARDING
from actors.host.plan import plan_host
from smeg.model.routes.route_policy import RoutePolicy
from smeg.util.replacing import replace
from tests.host.hosts import HOME, Case, sysctls


@pytest.mark.parametrize("is_filtered", [True, False])
def test_an_older_kernel_forwards_for_a_bridge_only_behind_the_filter(is_filtered: bool) -> None:
    case = Case().with_facts(sysctls=sysctls(is_old=True))
    settings = replace(case.settings, routes=RoutePolicy(bridged=frozenset({HOME.id})))
    mesh = replace(HOME, is_bridged=True, forwards_between_members=True)
    layout, plan = plan_host(settings, [mesh], case.facts, is_filtered=is_filtered)
    assert (GLOBAL_FORWARDING[6] in plan.sysctls, plan.persistent_sysctls) == (is_filtered, frozenset())
    assert ForwardingPlan(layout, is_filtered).enabled_interfaces(6) == (["wan", "lan"] if is_filtered else [])
