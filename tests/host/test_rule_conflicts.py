"""smegmesh overtakes the rule of another VPN, but does not race it."""

from smeg.host.rule_conflicts import RulePreemption
from smeg.model.host_setup.kernel_routing import FullTunnelRule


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
