"""smegmesh overtakes the rule of another VPN, but does not race it."""

from itertools import product
from math import inf
from random import Random

import pytest

from actors.host.layout import Layout
from actors.host.routing_rules import EXIT_RULES
from actors.host.rule_conflicts import RulePreemption, rule_problems
from smeg.model.host_setup.host_plan import HostFacts, HostSettings
from smeg.model.host_setup.kernel_routing import LOCAL_TABLE, ForeignRuleSummary, FullTunnelRule
from tests.host.hosts import random_case


def vpn(priority):
    return FullTunnelRule(priority, 51820, "wg0", True)


def test_a_program_that_keeps_overtaking_wins_until_its_rule_goes():
    overtaking = RulePreemption()
    assert [overtaking.update(vpn(900 - 5 * n), n) for n in range(5)] == [900, 895, 890, 885, 885]
    assert overtaking.update(vpn(880), 1000) == 885
    assert overtaking.update(None, 1001) is None
    assert overtaking.update(vpn(880), 1002) == 880


def test_a_vpn_that_moves_rarely_is_overtaken_down_to_priority_3():
    overtaking = RulePreemption()
    assert [overtaking.update(vpn(10 - n), 30 * n) for n in range(6)] == [10, 9, 8, 7, 6, None]


def test_if_only_ipv6_uses_an_exit_node_a_vpn_that_takes_ipv6_first_is_reported():
    def codes(family, priority, has_kill_switch=True):
        facts = HostFacts(foreign_rules={family: ForeignRuleSummary(diversion=vpn(priority))})
        return [problem.code for problem in rule_problems(Layout(HostSettings(), (), facts, has_kill_switch))]

    assert codes(6, EXIT_RULES.start - 1) == ["exit-diverted"]
    assert codes(6, EXIT_RULES.start - 1, has_kill_switch=False) == []
    assert codes(4, EXIT_RULES.start - 1) == []
    assert codes(6, 32765) == []


@pytest.mark.slow
@pytest.mark.parametrize("moved_to", [0, 100, 32765])
def test_no_own_rule_precedes_the_lookup_of_local_addresses(moved_to):
    for seed in range(30):
        random = Random(seed)
        case = random_case(random).with_facts(
            foreign_rules=dict.fromkeys((4, 6), ForeignRuleSummary(moved_to)),
            preempted_priority=random.choice([{}, {4: 50, 6: 5000}, {4: 32000, 6: 50}]),
        )
        planned = case.plan().rules
        for family, removed in product((4, 6), ((), EXIT_RULES)):
            rules = [rule for rule in planned if rule.family == family and rule.priority not in removed]
            first = min((rule.priority for rule in rules if rule.table != LOCAL_TABLE), default=inf)
            local = min((rule.priority for rule in rules if rule.table == LOCAL_TABLE), default=None)
            assert local == (first - 1 if first <= moved_to else None), seed
