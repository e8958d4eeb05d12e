"""Checks of how the routes and rules of other programs are read and judged. They run as in `keeper_checks.py`."""

import re
from contextlib import closing
from ipaddress import ip_network
from pathlib import Path

import orjson

from actors.host.edges.route_check import RouteChanges, RouteCheck
from actors.host.expected_routes import monitored_networks
from actors.host.layout import Layout
from actors.host.misrouting import routing_problems
from smeg.edges.netlink.host_routes import Coverage, default_routes, read_route_coverage, routed_ipv4
from smeg.edges.netlink.route_listing import MAX_DUMPED_ROUTES, routes_to
from smeg.edges.netlink.route_lookup import look_up
from smeg.edges.system.interfaces import read_local_networks
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import mapped
from smeg.model.host_setup.kernel_routing import UNMARKED_TABLE
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.edges.keeper_checks import NETWORKS, Keeper, sh
from tests.host.hosts import FAR_LAN, FAR_LAN_6, HOME, LAN, Case

USER = Case(ExitOverride(use=True), meshes=(replace(HOME, has_ipv4_exit=True, remote_subnets=(FAR_LAN, LAN)),))
OTHER_TABLE = "ip route add default dev lan table 7; ip -6 route add default dev lan table 7"
HARMLESS = """
ip rule add priority 5 fwmark 9 table 7; ip rule add priority 5 iif lan table 7
ip rule add priority 5 dport 25 prohibit
ip route add blackhole 10.0.0.0/8; ip route add unreachable fc00::/7
# A user namespace has no other users than root.
if grep -q ' 4294967295$' /proc/self/uid_map; then ip rule add priority 5 uidrange 1000-2000 table 7; fi
"""
HARMFUL = {
    "ip rule add priority 9 to 10.7.3.4 table 7": "such as 10.7.3.4, go to lan.*rule 9",
    "ip rule add priority 9 to 192.168.0.0/16 table main": "192.168.7.0/24 go to wan.*rule 9",
    "ip rule add priority 9 to 192.168.7.20 unreachable": "192.168.7.0/24 are not sent.*rule 9",
    "ip rule add priority 9 fwmark 0x1000000/0x1000000 table 7": "internet over IPv4 go to lan.*rule 9",
    "ip rule add priority 9 uidrange 0-0 blackhole": "are not sent.*rule 9",
    "ip -6 rule add priority 9 to 2000::/3 prohibit": "internet over IPv6 are not sent.*rule 9",
    "ip route add prohibit 192.168.0.0/16": "route prohibit 192.168.0.0/16",
    "ip route add fd0a::/64 dev lan metric 1": "members.*go to lan.*route fd0a::/64",
    "ip rule delete priority 0": "own address.*local table",
}


def layout_of(keeper: Keeper, case: Case) -> Layout:
    facts = replace(keeper.refresh_facts(list(monitored_networks(case.meshes))), resolvers=())
    return replace(case, facts=facts).planned()[0]


def problems(keeper: Keeper, case: Case = USER) -> list[Problem]:
    return routing_problems(layout_of(keeper, case), {}, look_up)


def only_harmful_rules_and_routes_are_named_and_the_printed_command_removes_them(folder: Path) -> None:
    sh(f"{NETWORKS}{OTHER_TABLE}{HARMLESS}ip link set lo up; ip route add fd0a::/64 dev smeg-home proto 83")
    with closing(Keeper(folder)) as keeper:
        keeper.set_up(USER)
        for command, cause in HARMFUL.items():
            assert problems(keeper) == [], command
            sh(command)
            first, *_ = problems(keeper)
            assert re.search(cause, first.message), (command, first)
            sh(re.search("`(.*?)`", first.hint)[1])
        assert problems(keeper) == []


ROUTER = Case(meshes=(replace(HOME, remote_subnets=(FAR_LAN, FAR_LAN_6)),))
SECOND_UPLINK = """
ip link set lo up; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
ip link add wan2 up type bridge; ip address add 192.168.8.5/24 dev wan2; ip address add fd08::5/64 dev wan2 nodad
ip route add default via 192.168.8.1 table 7; ip route add default via fd08::1 table 7
ip address add fd01::1/64 dev lan nodad; ip address add fd0a::1/128 dev smeg-home nodad
ip route add fd0a::/64 dev smeg-home proto 83; ip route add 2001:db8:7::/64 dev smeg-home proto 83 table {table}
"""
MAIN_FIRST = "ip rule add priority 8 table main suppress_prefixlength 0"
HARMLESS_BY_SOURCE = (
    "ip rule add priority 9 from 192.168.8.0/24 table 7",
    "ip rule add priority 9 from 192.168.1.1 table 7",
    "ip rule add priority 9 from 192.168.99.0/24 table 7",
    "ip rule add priority 9 iif wan2 table 7",
    "ip rule add priority 9 from 192.168.1.0/24 table 77",
    f"{MAIN_FIRST}; ip rule add priority 30000 from 192.168.1.0/24 table 7",
)
HARMFUL_BY_SOURCE = {
    f"{MAIN_FIRST}; ip rule add priority 9 from 192.168.1.0/24 table 7": (
        "misrouted-by-source: packets from 192.168.1.0/24 for the shared subnet 192.168.7.0/24 go to wan2.*rule 9"
    ),
    "ip rule add priority 9 from 192.168.1.32/27 table 7": "misrouted.*from 192.168.1.32/27 for members.* and for the",
    "ip rule add priority 30000 iif lan table 7": "misrouted.*from lan for members, such as [0-9.]*, go to wan2",
    f"{MAIN_FIRST}; ip rule add priority 9 not iif lo table 7": "misrouted.*for the shared subnet",
    "ip -6 rule add priority 9 from fd01::/64 table 7": "misrouted.*from fd01::/64 for members.*2001:db8:7::/64",
    "ip rule add priority 9 from 10.0.0.0/8 table 7": "misrouted.*from 10.0.0.0/8 for members",
    "ip rule add priority 9 from 192.168.1.0/24 prohibit": "refused-by-source.*are not sent.*rule 9",
}
SHARING = Case(shared=LocalShares((Share(LAN, "oslo"),)))
HARMFUL_FOR_SHARING = {
    "ip rule add priority 9 from 192.168.1.0/24 table 7": "misrouted.*from 192.168.1.0/24 for members",
    "ip rule add priority 9 iif smeg-home table 7": "misrouted.*from smeg-home for the shared subnet 192.168.1.0/24",
}
UNDO = """
for family in 4 6; do
  for priority in 8 9 30000; do ip -$family rule delete priority $priority || true; done
  ip -$family route flush table 7 type throw
done
"""


def rules_for_certain_senders_are_named_and_the_printed_command_helps(folder: Path) -> None:
    sh(NETWORKS + SECOND_UPLINK.format(table=UNMARKED_TABLE))
    with closing(Keeper(folder)) as keeper:
        for case, harmful in ((ROUTER, HARMFUL_BY_SOURCE), (SHARING, HARMFUL_FOR_SHARING)):
            keeper.set_up(case)
            for command in HARMLESS_BY_SOURCE:
                sh(command)
                assert problems(keeper, case) == [], command
                sh(UNDO)
            for command, cause in harmful.items():
                sh(command)
                found = problems(keeper, case)
                assert len(found) == 1, (command, found)
                assert re.search(cause, f"{found[0].code}: {found[0].message}"), (command, found)
                sh(re.search("`(.*?)`", found[0].hint)[1])
                assert problems(keeper, case) == [], command
                sh(UNDO)
        with_exit = replace(USER, meshes=(replace(HOME, has_ipv4_exit=True),))
        keeper.set_up(with_exit)
        sh("ip rule add priority 1000 from 192.168.1.0/24 to 198.0.0.0/8 table 7")
        assert problems(keeper, with_exit) == [], "the rules for the exit come first"
        sh("ip rule add priority 9 from 192.168.1.0/24 to 198.0.0.0/8 table 7")
        assert "for the internet over IPv4 go to wan2" in problems(keeper, with_exit)[0].message


def a_wrong_answer_counts_only_if_it_outlasts_fresh_readings_of_the_host(folder: Path) -> None:
    sh(f"{NETWORKS}ip link set lo up")
    check = RouteCheck()

    def codes_at(now: float, layout: Layout) -> list[str]:
        check.act(layout, {}, Schedule(now))
        return [each.code for each in check.problems]

    with closing(Keeper(folder)) as keeper:
        keeper.set_up(ROUTER)
        outdated = layout_of(keeper, ROUTER)
        sh("ip address add 192.168.7.2/24 dev wan")
        assert [codes_at(now, outdated) for now in range(5)] == [[]] * 5
        assert check.needs_layout_at <= 5
        assert (codes_at(5, layout_of(keeper, ROUTER)), check.needs_layout_at) == ([], None)
        sh("ip rule add priority 9 to 10.7.0.0/16 prohibit")
        assert [codes_at(now, layout_of(keeper, ROUTER)) for now in (6, 7, 8)] == [[], [], ["misrouted"]]
        assert check.needs_layout_at is None


def the_routes_that_matter_are_found_among_more_routes_than_are_listed(folder: Path) -> None:
    sh(NETWORKS)
    many = [each for n in range(2 * MAX_DUMPED_ROUTES) for each in (f"9.{n >> 8}.{n & 255}.0/24", f"2001:1:{n:x}::/48")]
    (folder / "routes").write_text("".join(f"route add {each} dev wan proto bird\n" for each in many))
    sh(f"ip -batch {folder}/routes; ip route add 10.7.9.0/24 dev lan proto bird; ip route add 10.7.3.77 dev lan")
    found = routed_ipv4(routes_to([HOME.address.network]))
    assert sorted(map(str, found)) == ["10.7.3.77/32", "10.7.9.0/24"]
    assert [str(each.gateway) for family in (4, 6) for each in default_routes(family)] == [
        "203.0.113.1",
        "2001:db8:f::1",
    ]
    assert read_route_coverage([mapped(LAN)])[mapped(LAN)][1] is Coverage.WHOLE
    with closing(RouteChanges()) as changes:
        changes.set_networks([FAR_LAN])
        for network, matters in (("192.168.8.0/24", False), ("192.168.7.9", True), ("192.0.0.0/8", True)):
            sh(f"ip route add {network} dev wan proto bird")
            assert changes.take_changed(0.0) is matters


def each_next_hop_is_found_even_if_a_route_has_only_its_number(folder: Path) -> None:
    sh("""ip link add a0 type veth peer name b0; ip link set a0 up; ip link set b0 up
        ip address add 10.1.0.2/24 dev a0; ip address add 10.2.0.2/24 dev b0
        ip nexthop add id 1 via 10.1.0.1 dev a0; ip nexthop add id 2 via 10.2.0.1 dev b0
        ip nexthop add id 3 group 1/2
        ip route replace default nhid 3""")
    for mode in (1, 0):
        sh(f"sysctl -qw net.ipv4.nexthop_compat_mode={mode}")
        assert {each.interface: str(each.gateway) for each in default_routes(4)} == {"a0": "10.1.0.1", "b0": "10.2.0.1"}


def an_interface_whose_name_is_not_utf_8_is_read_and_named(folder: Path) -> None:
    sh(rf"""{NETWORKS}name=$(printf 'b\374ro'); ip link add $name up type bridge
        ip address add 192.168.7.1/24 dev $name; ip address add fd07::1/64 dev $name nodad""")
    assert {FAR_LAN, ip_network("fd07::/64")} <= set(read_local_networks().networks)
    assert mapped(FAR_LAN) in read_route_coverage([mapped(FAR_LAN)])
    with closing(Keeper(folder)) as keeper:
        keeper.set_up(USER)
        assert b"go to b?ro" in orjson.dumps(problems(keeper))


ROUTING_CHECKS = (
    only_harmful_rules_and_routes_are_named_and_the_printed_command_removes_them,
    rules_for_certain_senders_are_named_and_the_printed_command_helps,
    a_wrong_answer_counts_only_if_it_outlasts_fresh_readings_of_the_host,
    the_routes_that_matter_are_found_among_more_routes_than_are_listed,
    each_next_hop_is_found_even_if_a_route_has_only_its_number,
    an_interface_whose_name_is_not_utf_8_is_read_and_named,
)
