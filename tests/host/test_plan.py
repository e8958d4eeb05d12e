"""The plan of a host: its addresses, routes and settings. `tests/random_hosts/` shows what real packets do."""

import re
from ipaddress import IPv4Interface, IPv4Network, ip_address, ip_interface
from random import Random

import pytest

from actors.host.dropped_packets import POINTS
from actors.host.forwarding import forwarding_sysctl
from actors.host.ipv6_rules import ipv6_rules
from actors.host.layout import GLOBAL_FORWARDING
from actors.host.meshes import HostMeshes
from actors.host.packet_path import EXIT_CHAINS
from smeg import messages as m
from smeg.model.host_setup.forwarding import Mode
from smeg.model.host_setup.host_plan import HostFacts, HostLink, HostPlan, HostSettings, MeshOnHost
from smeg.model.host_setup.kernel_routing import MAIN_TABLE, METRIC, ListedRoute
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.shares import Share
from smeg.model.tunnels.path_state import LOOPBACK_SYSCTLS
from smeg.util.replacing import replace
from tests.host.hosts import (
    ADVERTISED,
    FAR_LAN,
    HOME,
    INSIDE,
    LAN,
    LAN_6,
    SEED_RANGES,
    UPLINK,
    WIKI,
    WORK,
    Case,
    random_case,
    sysctls,
)

SHARING = Case(shared=LocalShares((Share(LAN, "oslo"),)))
USING = Case(exit=ExitOverride(use=True))


@pytest.fixture(scope="module", params=SEED_RANGES)
def random_cases(request: pytest.FixtureRequest) -> list[Case]:
    return [random_case(Random(seed)) for seed in request.param]


@pytest.fixture(scope="module")
def random_plans(random_cases: list[Case]) -> list[HostPlan]:
    return [case.plan() for case in random_cases]


def test_a_host_without_meshes_and_exit_needs_nothing() -> None:
    assert Case(meshes=()).plan() == HostPlan()


@pytest.mark.parametrize("is_active", [False, True])
def test_only_a_host_that_relays_to_proxies_changes_the_sysctls_of_loopback(is_active: bool) -> None:
    meshes = HostMeshes(HostSettings(), had_kill_switch=False)
    meshes.handle(m.InterfaceReady(HOME.id, HOME.interface, "kernel", 51820))
    meshes.handle(m.RelayingToProxies(HOME.id, is_active))
    plan = Case(meshes=meshes.on_host()).with_facts(sysctls=sysctls() | dict.fromkeys(LOOPBACK_SYSCTLS, "0")).plan()
    expected = {"ipv4/conf/lo/route_localnet": "1", "ipv4/conf/lo/accept_local": "1"} if is_active else {}
    assert (plan.sysctls, plan.persistent_sysctls) == (expected, frozenset())


def test_an_ordinary_member_changes_no_setting_rule_or_firewall_and_holds_no_table() -> None:
    plan = Case().with_facts(sysctls=sysctls(rp_filter=1)).plan()
    assert (plan.sysctls, plan.rules, plan.openings, plan.at_boot) == ({}, frozenset(), (), None)
    assert plan.packet_path is not None
    assert not plan.packet_path.has_owned_copy


@pytest.mark.parametrize(
    ("address", "route", "clashes"),
    [
        ("10.0.3.50/8", "10.0.0.0/8", False),
        ("10.0.0.2/32", "10.6.0.0/15", False),
        ("10.7.3.50/8", "10.0.0.0/8", True),
        ("192.168.9.2/24", "10.7.0.0/16", True),
        ("192.168.9.2/24", "10.7.3.0/24", True),
    ],
)
def test_only_an_address_or_a_narrow_route_inside_the_mesh_is_a_clash(address: str, route: str, clashes: bool) -> None:
    facts = HostFacts((HostLink("wan", (ip_interface(address),)),), ipv4_routes=(IPv4Network(route),))
    plan = Case(meshes=(HOME, WORK), facts=facts).plan()
    assert set(plan.addresses) == ({"smeg-work"} if clashes else {"smeg-home", "smeg-work"})
    assert ["10.7.0.0/16" in each.problem.message for each in plan.clashes.values()] == [True] * clashes


WIFI = HostLink("wlan0", (ip_interface("10.7.250.77/24"),))
INNER = IPv4Network("10.7.3.0/24")


@pytest.mark.parametrize(
    ("facts", "other", "culprit"),
    [
        (HostFacts((WIFI,), ipv4_routes=(WIFI.addresses[0].network,)), WORK, "its address 10.7.250.77/24 on wlan0"),
        (HostFacts(ipv4_routes=(INNER,), routes=(ListedRoute(INNER, "tun0"),)), WORK, f"to {INNER} through tun0"),
        (HostFacts(), replace(WORK, address=HOME.address), "other mesh on smeg-home"),
    ],
)
def test_a_clash_names_its_cause(facts: HostFacts, other: MeshOnHost, culprit: str) -> None:
    (clash,) = Case(meshes=(HOME, other), facts=facts).plan().clashes.values()
    assert culprit in clash.problem.message
    assert clash.problem.hint.startswith("leave that network")


@pytest.mark.parametrize(
    ("setting", "has_other_exit", "internet"),
    [
        (ExitOverride(use=True), False, "blocked"),
        (ExitOverride(use=True, or_direct=True), False, "direct"),
        (ExitOverride(use=True), True, None),
        (ExitOverride(), False, None),
    ],
)
def test_a_clash_says_where_ipv4_goes_instead_of_the_exit_node(
    setting: ExitOverride, has_other_exit: bool, internet: str | None
) -> None:
    meshes = replace(HOME, has_ipv4_exit=True), replace(WORK, has_ipv4_exit=has_other_exit)
    (clash,) = Case(setting, meshes=meshes, facts=HostFacts((WIFI,))).plan().clashes.values()
    assert clash.internet == internet
    assert ("kill switch blocks" in clash.problem.message) is (internet == "blocked")
    assert ("leaves directly" in clash.problem.message) is (internet == "direct")


def test_of_two_meshes_with_one_network_the_one_with_an_exit_has_ipv4() -> None:
    work = replace(WORK, address=IPv4Interface("10.7.0.2/16"), has_ipv4_exit=True)
    assert set(Case(meshes=(HOME, work)).plan().addresses) == {"smeg-work"}


def test_a_service_address_is_closed_to_the_other_meshes_of_its_provider() -> None:
    chains = Case(meshes=(replace(HOME, service_addresses=(WIKI,)), WORK)).plan().packet_path.chains
    assert f'ip daddr {WIKI.address} iifname "smeg-work" drop' in chains
    assert f'ip daddr {WIKI.address} iifname "smeg-home" drop' not in chains


def test_a_share_does_not_capture_the_gateway_or_the_dns_server() -> None:
    case = Case(meshes=(replace(HOME, remote_subnets=(FAR_LAN,)),))
    rules = case.with_facts(servers=(ip_address("192.168.7.1"), ip_address("9.9.9.9"))).plan().rules
    first = min(rule for rule in rules if rule.destination)
    assert (first.destination, first.table) == ("192.168.7.1/32", MAIN_TABLE)
    assert first.priority < min(rule.priority for rule in rules if rule.source)


@pytest.mark.slow
def test_a_share_opens_single_interfaces_and_leaves_the_switch_of_the_whole_host_to_its_owner(
    random_plans: list[HostPlan],
) -> None:
    assert set(SHARING.plan().sysctls) == {forwarding_sysctl(name, 4) for name in ("smeg-home", "wan", "lan")}
    assert all(GLOBAL_FORWARDING[4] not in plan.sysctls for plan in random_plans)


def test_an_older_kernel_keeps_its_router_advertisements_when_ipv6_forwarding_is_turned_on() -> None:
    plan = Case(shared=LocalShares(ipv6={LAN_6: True})).with_facts(sysctls=sysctls(is_old=True)).plan()
    *first, last = plan.sysctls.items()
    assert last == (GLOBAL_FORWARDING[6], "1")
    assert ("ipv6/conf/wan/accept_ra", "2") in first
    assert not plan.persistent_sysctls, "it is off again afterwards"


@pytest.mark.parametrize(
    ("mode", "is_old", "expected"),
    [
        (Mode.MESH, False, {forwarding_sysctl("smeg-home", 6)}),
        (Mode.HOST, False, {forwarding_sysctl("smeg-home", 6)}),
        (Mode.MESH, True, set()),
        (Mode.HOST, True, {GLOBAL_FORWARDING[6]}),
        (Mode.NONE, False, set()),
    ],
)
def test_a_bridge_turns_on_no_more_than_it_needs_and_may(mode: Mode, is_old: bool, expected: set[str]) -> None:
    case = Case(mode=mode, meshes=(replace(HOME, forwards_between_members=True),))
    plan = case.with_facts(sysctls=sysctls(is_old=is_old)).plan()
    assert {name for name in plan.sysctls if "forwarding" in name} == expected


def test_forwarding_host_makes_a_router_for_good() -> None:
    assert GLOBAL_FORWARDING[6] in Case(advertised=frozenset({ADVERTISED}), mode=Mode.HOST).plan().persistent_sysctls


@pytest.mark.slow
def test_without_the_table_commands_open_nothing(random_cases: list[Case]) -> None:
    for case in random_cases:
        meshes = tuple(replace(mesh, forwards_between_members=False) for mesh in case.meshes)
        plan = replace(case, advertised=frozenset(), meshes=meshes).plan(is_filtered=False)
        assert ([name for name in plan.sysctls if "forwarding" in name], plan.openings) == ([], ())


@pytest.mark.slow
def test_every_interface_that_a_command_opens_is_guarded_by_a_held_table(random_plans: list[HostPlan]) -> None:
    for plan in random_plans:
        for link in (UPLINK, INSIDE):
            for family in (4, 6):
                if forwarding_sysctl(link.name, family) in plan.sysctls:
                    assert plan.packet_path is not None
                    (guarded,) = (line for line in plan.packet_path.chains.split("\n") if f"set opened{family}" in line)
                    assert plan.packet_path.has_owned_copy
                    assert f'"{link.name}"' in guarded


def test_a_strict_rp_filter_stays_strict_outside_the_meshes() -> None:
    wanted = USING.with_facts(sysctls=sysctls(rp_filter=1)).plan().sysctls
    assert wanted == {
        "ipv4/conf/smeg-home/rp_filter": "2",
        "ipv4/conf/wan/src_valid_mark": "1",
        "ipv4/conf/lan/src_valid_mark": "1",
    }
    assert USING.plan().sysctls == {}


def test_the_table_for_the_boot_names_no_network_of_the_host_and_outlasts_a_pause() -> None:
    assert USING.plan().at_boot == replace(USING, meshes=()).with_facts(links=()).plan().at_boot
    paused = Case(exit=ExitOverride(use=True, paused_until=1)).plan()
    assert paused.at_boot == USING.plan().at_boot
    assert paused.packet_path == Case().plan().packet_path


@pytest.mark.slow
def test_a_host_that_uses_no_exit_has_none_of_its_chains(random_plans: list[HostPlan]) -> None:
    for plan in random_plans:
        chains = plan.packet_path.chains if plan.packet_path is not None else ""
        names = {line.split()[1] for line in chains.split("\n") if line.startswith("  chain exit_")}
        assert names <= set(EXIT_CHAINS), "`exit off` without a daemon removes these"
        assert (KILL_SWITCH_CHAIN in names) is bool(names) is plan.has_kill_switch


def test_a_peer_with_gossip_at_port_443_still_reaches_web_servers_in_shared_networks() -> None:
    layouts = (random_case(Random(seed)).planned()[0] for seed in range(10))
    rules = {rule for layout in layouts for rule in ipv6_rules(layout, [443, 51800])}
    assert {rule.source_port for rule in rules} >= {443, 51800}
    assert {rule.destination_port for rule in rules if rule.destination_port} == {51800}


@pytest.mark.slow
def test_a_path_mtu_gets_a_route_wherever_the_destination_leads_into_its_mesh() -> None:
    destinations = [LAN, FAR_LAN, *map(IPv4Network, ("0.0.0.0/0", "10.7.0.9/32", "10.7.130.0/24", "10.8.192.1/32"))]
    mtus = {HOME.interface: 1300, WORK.interface: 1360}
    for case in (random_case(Random(seed)) for seed in range(16)):
        meshes = (replace(mesh, mtus=tuple((to, mtus[mesh.interface]) for to in destinations)) for mesh in case.meshes)
        usual, narrow = case.plan(), replace(case, meshes=tuple(meshes)).plan()
        added = {
            replace(route, prefix=to, metric=METRIC - 1, mtu=mtus[route.interface])
            for route in usual.routes
            if route.interface in mtus and route.kind == "unicast" and route.prefix.version == 4
            for to in destinations
            if to == route.prefix or (route.table == MAIN_TABLE and to.subnet_of(route.prefix))
        }
        assert narrow == replace(usual, routes=usual.routes | added)


@pytest.mark.slow
def test_no_own_chain_lies_between_the_counters_that_blame_another_firewall(random_cases):
    declaration = re.compile(r"chain (?!count_)(\w+) \{\s+type filter hook (?:input|output|forward) priority ([^;]+);")
    tables = filter(None, (case.plan().packet_path for case in random_cases))
    chains = {each for table in tables for each in declaration.findall(table.chains)}
    assert chains
    for name, text in chains:
        in_digits = text.replace("mangle", "-150").replace("raw", "-300").replace("- ", "-")
        priority = sum(map(int, re.findall(r"-?\d+", in_digits)))
        assert not POINTS["entered"] <= priority < POINTS["passed"], name
