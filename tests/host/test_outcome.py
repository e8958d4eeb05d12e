"""An offer counts as set up only if the kernel has everything for it. Otherwise a problem says why."""

from ipaddress import IPv4Network
from random import Random

import pytest

from smeg.errors import Problem
from smeg.model.addressing.ipv4 import mapped
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from tests.host.hosts import ADVERTISED, HOME, INSIDE, LAN, LAN_6, SEED_RANGES, UPLINK, WIKI, Case, random_case
from tests.host.outcomes import NO_NFT, judged, outcome

OFFERING = Case(ExitOverride(offer=True), LocalShares((Share(LAN, "oslo"),), {LAN_6: True}))
ALL = {DEFAULT_ROUTE, mapped(LAN), LAN_6}


def test_offers_that_are_set_up_have_no_problem() -> None:
    assert judged(outcome(OFFERING)) == (ALL, set(), set())


def test_without_nftables_every_offer_of_a_command_fails() -> None:
    assert judged(outcome(OFFERING, table_error=NO_NFT)) == (set(), ALL, {"exit-untranslated", "mesh-addresses-open"})


def test_without_forwarding_the_offers_of_that_family_fail() -> None:
    assert judged(outcome(OFFERING, refused="ipv4")) == ({LAN_6}, {DEFAULT_ROUTE, mapped(LAN)}, {"no-forwarding"})
    assert judged(outcome(OFFERING, refused="ipv6")) == ({mapped(LAN)}, {DEFAULT_ROUTE, LAN_6}, {"no-forwarding"})


def test_an_exit_without_an_ipv6_uplink_works_without_ipv6_forwarding() -> None:
    case = OFFERING.with_facts(links=(replace(UPLINK, default_routes=frozenset({4})), INSIDE))
    assert DEFAULT_ROUTE in judged(outcome(case, refused="ipv6"))[0]


def test_an_advertised_network_needs_more_forwarding_than_the_default_allows() -> None:
    assert judged(outcome(Case(advertised=frozenset({ADVERTISED})))) == (set(), {ADVERTISED}, {"no-forwarding"})


def test_a_service_address_needs_nftables_and_the_mesh_address_but_no_forwarding() -> None:
    provider = Case(meshes=(replace(HOME, service_addresses=(WIKI,)),))
    wiki = {mapped(WIKI.network)}
    assert provider.plan().sysctls == {}
    assert judged(outcome(provider)) == (wiki, set(), set())
    assert judged(outcome(provider, table_error=NO_NFT)) == (set(), wiki, {"exit-untranslated", "mesh-addresses-open"})
    clashing = provider.with_facts(ipv4_routes=(IPv4Network("10.7.3.0/24"),))
    assert judged(outcome(clashing)) == (set(), wiki, {"ipv4-clash"})


def test_a_clash_withdraws_what_needs_ipv4() -> None:
    case = OFFERING.with_facts(ipv4_routes=(IPv4Network("10.7.3.0/24"),))
    assert judged(outcome(case)) == ({LAN_6}, {DEFAULT_ROUTE, mapped(LAN)}, {"ipv4-clash"})
    ((published, _),) = outcome(case).offers
    assert "10.7.3.0" not in published.reason, "the host's own networks are private"


def test_an_exit_waits_for_its_dns_server_and_fails_with_it() -> None:
    case = replace(OFFERING, meshes=(replace(HOME, answers_dns=False),))
    assert judged(outcome(case)) == (ALL - {DEFAULT_ROUTE}, set(), set())
    assert judged(outcome(case, dns=Problem("dns", "the port is taken"))) == (
        ALL - {DEFAULT_ROUTE},
        {DEFAULT_ROUTE},
        {"dns"},
    )


def test_a_closed_firewall_withdraws_an_offer_unless_it_is_left_to_its_owner() -> None:
    closed = {each: Problem("packet-filter", "it drops") for each in OFFERING.plan().openings if each.family == 4}
    found = outcome(OFFERING, blocked_openings=closed)
    assert judged(found) == ({LAN_6}, {DEFAULT_ROUTE, mapped(LAN)}, {"packet-filter"})
    layout = replace(found.layout, settings=replace(found.layout.settings, opens_firewalls=False))
    assert judged(replace(found, layout=layout)) == (ALL, set(), {"packet-filter"})


def test_the_use_of_an_exit_fails_without_its_table() -> None:
    found = outcome(Case(ExitOverride(use=True)), table_error=NO_NFT)
    assert [each.code for each in found.exit_problems()] == ["exit-open"]


@pytest.mark.slow
@pytest.mark.parametrize("seeds", SEED_RANGES)
def test_every_offer_that_fails_has_its_problem_in_status(seeds: range) -> None:
    for random in map(Random, seeds):
        errors = {"table_error": NO_NFT} if random.random() < 0.3 else {}
        found = outcome(random_case(random), random.choice(["nothing", "ipv4", "ipv6"]), **errors)
        assert {problem for _, failed in found.offers for problem in failed.values()} <= set(found.problems)
