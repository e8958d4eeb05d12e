"""Exceptions from the exit node in the host's plan. `tests/daemons/test_exit_closed.py` shows what real packets do."""

import re
from ipaddress import ip_network
from random import Random

import pytest

from actors.host.expected_routes import Goal, expected_routes
from smeg.model.host_setup.kernel_routing import TCP, UNMARKED_TABLE
from smeg.model.routes.exit_choice import MAX_EXCEPTIONS, MAX_USER_ID, ExitExceptions, ExitOverride
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK, SHARED_MARK
from tests.host.hosts import EXCEPTIONS, Case, random_case


def using_exit(*networks, users=()):
    exceptions = ExitExceptions(tuple(map(ip_network, networks)), users)
    return Case(ExitOverride(use=True, exceptions=exceptions))


@pytest.mark.parametrize(
    "fields",
    [
        {"users": (-1,)},
        {"users": (MAX_USER_ID + 1,)},
        {"users": (True,)},
        {"users": ("backup",)},
        {"users": (1000,) * MAX_EXCEPTIONS, "networks": (ip_network("192.0.2.0/24"),)},
        {"networks": (ip_network("fe80::%eth0/64"),)},
    ],
)
def test_a_list_that_the_kernel_could_not_load_is_refused(fields):
    with pytest.raises(ValueError, match=r"user id|at most|zone"):
        ExitExceptions(**fields)


def test_exceptions_change_nothing_on_a_host_that_uses_no_exit_node():
    assert Case(ExitOverride(offer=True, exceptions=EXCEPTIONS)).plan() == Case(ExitOverride(offer=True)).plan()


def test_root_and_the_user_of_the_daemon_are_never_excepted():
    assert using_exit(users=(0, 999)).with_facts(user=999).plan() == using_exit().with_facts(user=999).plan()


def test_the_table_for_the_boot_has_the_exceptions():
    table = using_exit("192.0.2.0/24", "2001:db8:77::/48", users=(1234,)).plan().at_boot.chains
    for expected in ("{ 192.0.2.0/24 }", "{ 2001:db8:77::/48 }", "skuid { 1234 }"):
        assert expected in table


def test_the_routing_rules_for_excepted_networks_match_no_forwarded_packet():
    """Otherwise the users of this exit node would leave directly, at least after `nft flush ruleset`."""
    added = using_exit("192.0.2.0/24", "2001:db8:77::/48").plan().rules - using_exit().plan().rules
    jumps = [rule for rule in added if rule.goto]
    assert {rule.family for rule in jumps} == {4, 6}
    assert {rule.iif for rule in jumps} == {"lo"}


def test_only_the_rest_of_a_partly_excepted_uplink_is_routed_to_the_exit_node():
    rules = using_exit("203.0.113.64/26").plan().rules
    to_exit = {rule.destination for rule in rules if rule.table == UNMARKED_TABLE and rule.protocol == TCP}
    assert to_exit == {"203.0.113.0/26", "203.0.113.128/25"}


def test_an_excepted_address_is_not_expected_to_reach_the_exit_node():
    layout, _ = using_exit("2000::/3").planned()
    assert [each.packet.destination.version for each in expected_routes(layout) if each.goal is Goal.EXIT] == [4]


def test_no_mark_has_a_bit_in_the_mask_of_tailscale():
    """Tailscale copies these bits from a connection to its packets, and routes and filters by them."""
    plans = [using_exit("192.0.2.0/24", users=(1234, 0xFFFF, MAX_USER_ID)).plan()]
    plans += (random_case(Random(seed)).plan() for seed in range(10))
    marks = {DIRECT_MARK, EXIT_MARK, SHARED_MARK}  # Sockets and WireGuard set these.
    for table in filter(None, (table for plan in plans for table in (plan.packet_path, plan.at_boot))):
        for values in re.findall(r"mark set (0x\w+|meta skuid map \{.*?\})", table.chains):
            marks.update(int(each, 16) for each in re.findall(r"0x\w+", values))
    assert len(marks) > 6
    assert [hex(mark) for mark in marks if mark & 0xFF0000] == []
