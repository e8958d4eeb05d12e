"""Firewalls as people have them, and the packets that they let pass once smegmesh has opened them."""

import re
from collections.abc import Iterator
from contextlib import closing

import pytest

from smeg.edges.firewalls.firewall_chains import FilterChain
from smeg.edges.firewalls.firewall_rules import needed_rules
from smeg.model.host_setup.firewall_openings import FOR_CONTAINERS
from smeg.util.replacing import replace
from tests.edges.firewalls.on_host import hints_after_opening, open_during_a_reload
from tests.edges.gateway import DNS_PORT, HOME, OFFICE, SYSTEM, WORK, Gateway, network, opening
from tests.helpers.child_calls import call_on
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world, wait_for

FORWARD = "type filter hook forward priority 0; policy"
INPUT = "type filter hook input priority 0; policy"
NEIGHBOURS = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept"


def nft(*tables: str) -> str:
    return "; ".join(f"nft '{table}'" for table in tables)


def iptables(rules: str, variant: str = "") -> str:
    commands = (f"$each{variant} {rule}" for rule in rules.split("; "))
    return f"for each in iptables ip6tables; do {'; '.join(commands)}; done"


INET = nft(f"table inet f {{ chain c {{ {FORWARD} drop; }}; }}")
DOCKER = "-P FORWARD DROP; -N DOCKER-USER; -A FORWARD -j DOCKER-USER; -A FORWARD -i docker0 -j ACCEPT"
OPEN = {
    "nothing": "true",
    "accepts": nft(f"table inet f {{ chain c {{ {FORWARD} accept; }}; }}"),
    "only IPv4": nft(f"table ip f {{ chain c {{ {FORWARD} drop; }}; }}"),
    "only bridges": nft(f"table bridge f {{ chain c {{ {FORWARD} drop; }}; }}"),
    "only input": nft(f"table inet f {{ chain c {{ {INPUT} drop; }}; }}"),
    "a blocklist": nft(f"table ip6 f {{ chain c {{ {FORWARD} accept; ip6 saddr 2001:db8::bad drop; }}; }}"),
    "the owner has decided": nft(
        f'table inet f {{ chain c {{ {FORWARD} drop; iifname "smeg-*" ip6 daddr fd00::1 accept; }}; }}'
    ),
}
CLOSED = [
    pytest.param(INET, id="one table for both families"),
    pytest.param(iptables(DOCKER), id="Docker"),
    pytest.param(iptables(DOCKER, "-legacy"), id="legacy iptables", marks=pytest.mark.long),
    pytest.param(
        nft(f"table inet f {{ chain c {{ {FORWARD} accept; tcp dport 22 accept; reject; }}; }}"),
        id="a final reject",
        marks=pytest.mark.long,
    ),
    pytest.param(
        nft(
            f"table ip f {{ chain c {{ {FORWARD} drop; }}; }}",
            f"table inet g {{ chain d {{ counter drop; }}; chain c {{ {FORWARD} accept; "
            "meta l4proto vmap { 1 : jump d, 58 : jump d }; }; }",
        ),
        id="two tables",
        marks=pytest.mark.long,
    ),
]
CLOSED_INPUT = [
    pytest.param(
        nft(f'table inet f {{ chain c {{ {INPUT} drop; {NEIGHBOURS}; iifname "{HOME}" tcp dport 22 accept; }}; }}'),
        id="nftables",
    ),
    pytest.param(iptables("-P INPUT DROP; -A INPUT -p 58 -j ACCEPT"), id="iptables", marks=pytest.mark.long),
]


@pytest.fixture(scope="module")
def shared_gateway() -> Iterator[Gateway]:
    need("nft", "iptables", "ss")
    with make_world() as world, closing(Gateway(world)) as made:
        yield made


@pytest.fixture
def gateway(shared_gateway: Gateway) -> Gateway:
    """A gateway without a firewall, and without memory of earlier tests."""
    shared_gateway.sh("nft flush ruleset")
    if shared_gateway.sh("cat /proc/net/ip_tables_names 2>/dev/null || true"):
        shared_gateway.sh(iptables("-P FORWARD ACCEPT; -F; -X", "-legacy"))
    shared_gateway.ensure(restarted=True)
    return shared_gateway


@pytest.fixture
def unused_gateway() -> Iterator[Gateway]:
    """A gateway on which legacy iptables was never loaded."""
    need("nft", "iptables", "ss")
    with make_world() as world, closing(Gateway(world)) as made:
        yield made


def set_up(gateway: Gateway, firewall: str) -> None:
    if "-legacy" in firewall and gateway.sh("iptables-legacy -S >/dev/null && echo works || true") == "":
        pytest.skip("legacy iptables does not work here")
    gateway.sh(firewall)


def rules(gateway: Gateway) -> str:
    listed = gateway.sh("nft -s list ruleset; iptables-save; ip6tables-save; iptables-legacy-save || true")
    return re.sub(r"(?m)^#.*|\[\d+:\d+\]", "", listed)


def comments(gateway: Gateway) -> list[str]:
    return sorted(re.findall(r'"smegmesh ([^"]*)"', gateway.sh("nft list ruleset")))


@pytest.mark.slow_variations
@pytest.mark.parametrize("firewall", OPEN.values(), ids=OPEN)
def test_a_firewall_that_needs_no_opening_is_left_alone(gateway: Gateway, firewall: str) -> None:
    gateway.sh(firewall)
    wanted = opening(6, between_members=True, beyond=True)
    assert gateway.ensure(wanted, manage=False) == gateway.ensure(wanted) == {}
    assert comments(gateway) == []


@pytest.mark.slow
@pytest.mark.parametrize("firewall", CLOSED)
def test_each_opening_lets_its_packets_pass_and_no_others(gateway: Gateway, firewall: str) -> None:
    set_up(gateway, firewall)
    before = rules(gateway)
    share, relay = opening(4, beyond=True), opening(6, between_members=True)
    assert gateway.ensure(share, relay) == {}
    assert gateway.passes(HOME, OFFICE, 4)
    assert gateway.passes(WORK, HOME, 6)
    assert gateway.blocks(HOME, OFFICE, 6)
    assert gateway.blocks(WORK, HOME, 4)
    assert gateway.blocks(OFFICE, HOME, 4)

    both_ways = replace(share, behind=(network(OFFICE, 4),))
    assert gateway.ensure(both_ways) == {}
    assert gateway.passes(OFFICE, HOME, 4)
    assert gateway.blocks(WORK, HOME, 6)

    opened = rules(gateway)
    assert gateway.ensure(both_ways, restarted=True) == {}
    assert rules(gateway) == opened
    assert gateway.ensure(restarted=True) == {}
    assert rules(gateway) == before


@pytest.mark.parametrize("firewall", CLOSED)
def test_the_owner_who_keeps_the_firewall_gets_commands_that_open_it(gateway: Gateway, firewall: str) -> None:
    set_up(gateway, firewall)
    before, wanted = rules(gateway), opening(4, beyond=True)
    problem = gateway.ensure(wanted, manage=False)[wanted]
    assert problem.code == "packet-filter"
    assert rules(gateway) == before
    gateway.sh(problem.hint.split("`")[1])
    assert gateway.ensure(wanted, manage=False) == {}
    assert gateway.passes(HOME, OFFICE, 4)


@pytest.mark.slow
@pytest.mark.parametrize("firewall", CLOSED_INPUT)
def test_only_redirected_queries_of_members_are_let_in(unused_gateway: Gateway, firewall: str) -> None:
    gateway = unused_gateway
    gateway.serve_dns()
    gateway.sh(firewall)
    wanted = [opening(family, dns_port=DNS_PORT) for family in (4, 6)]
    assert gateway.ensure(*wanted) == {}
    assert gateway.answers(HOME, 4, 53, 30) == gateway.answers(HOME, 6, 53, 30) == ["udp", "tcp"]
    assert gateway.answers(HOME, 4, DNS_PORT, 0.1) == gateway.answers(OFFICE, 4, 53, 0.1) == []

    problem = gateway.ensure(wanted[0], manage=False)[wanted[0]]
    assert "DNS queries" in problem.message
    assert gateway.answers(HOME, 4, 53, 0.1) == []
    gateway.sh(problem.hint.split("`")[1])
    assert gateway.ensure(wanted[0], manage=False) == {}
    assert gateway.answers(HOME, 4, 53, 30) == ["udp", "tcp"]


@pytest.mark.slow
@pytest.mark.parametrize("firewall", CLOSED_INPUT)
def test_the_printed_command_lets_the_queries_of_containers_in(unused_gateway: Gateway, firewall: str) -> None:
    gateway, wanted = unused_gateway, FOR_CONTAINERS
    gateway.serve_dns()
    gateway.sh(firewall)
    problem = gateway.ensure(wanted, manage=False)[wanted]
    assert problem.message.endswith("DNS queries of containers")
    assert gateway.answers(OFFICE, 4, 53, 0.1) == []
    gateway.sh(problem.hint.split("`")[1])
    assert gateway.ensure(wanted, manage=False) == {}
    assert gateway.answers(OFFICE, 4, 53, 30) == ["udp", "tcp"]
    assert gateway.answers(OFFICE, 4, DNS_PORT, 0.1) == []


def test_rules_of_an_earlier_daemon_go_after_the_new_ones_have_come(gateway: Gateway) -> None:
    gateway.sh(INET)
    for name in (HOME, WORK, "smeg-gone"):
        gateway.sh(nft(f'add rule inet f c iifname "{name}" accept comment "smegmesh {name} out"'))
    assert gateway.ensure(opening(4, beyond=True), interfaces=[HOME]) == {}
    assert comments(gateway) == [f"{HOME} IPv4 answers", f"{HOME} IPv4 out", f"{WORK} out"]
    changes = [command[1].split()[0] for command in gateway.started if " rule " in command[1]]
    assert changes == ["insert", "insert", "delete", "delete"]


@pytest.mark.slow
def test_no_program_is_started_while_nothing_changes_or_nothing_is_needed(unused_gateway: Gateway) -> None:
    gateway = unused_gateway
    gateway.sh(INET)
    gateway.ensure(opening(4, beyond=True))
    gateway.ensure(opening(4, beyond=True))
    assert gateway.started == []
    gateway.ensure()
    gateway.sh("nft add table ip another")
    gateway.ensure()
    assert gateway.started == []


@pytest.mark.long
def test_a_firewall_that_is_reloaded_at_any_moment_is_opened_again_and_keeps_its_rules(gateway: Gateway) -> None:
    old = f'iifname "{HOME}" accept comment "smegmesh {HOME} out"'
    for moment in range(1, 100):
        gateway.sh(
            nft("flush ruleset", f"table inet f {{ chain c {{ {FORWARD} drop; tcp dport 22 accept; {old}; }}; }}")
        )
        reloaded = f"table inet f {{ chain c {{ {FORWARD} drop; tcp dport 22 accept; }}; }}"
        problems, was_reloaded = call_on(gateway.host, open_during_a_reload, HOME, reloaded, moment)
        assert problems == []
        assert comments(gateway) == [f"{HOME} IPv6 from members", f"{HOME} IPv6 to members"]
        assert "tcp dport 22 accept" in rules(gateway)
        if not was_reloaded:
            break


@pytest.mark.slow
def test_tables_with_flags_are_read_and_a_refused_rule_is_reported(gateway: Gateway) -> None:
    """nft 1.0.6 prints broken JSON for a table with flags. Only its owner can change a table with `flags owner`."""
    with gateway.host.converse(["nft", "-i"]) as owner:
        assert owner.stdin is not None
        owner.stdin.write(b"add table inet smeg-exit.held { flags owner; }\nadd table inet held { flags owner; }\n")
        owner.stdin.write(f"add chain inet held c {{ {FORWARD} drop; }}\n".encode())
        owner.stdin.flush()
        wait_for("the tables are there", lambda: "policy drop" in rules(gateway), 5)
        gateway.sh(INET)
        wanted = opening(4, beyond=True)
        problem = gateway.ensure(wanted)[wanted]
        assert "Operation not permitted" in problem.message
        assert "inet held c" in problem.hint
        assert comments(gateway) == [f"{HOME} IPv4 answers", f"{HOME} IPv4 out"]
        assert len(gateway.failures) == 1
        owner.communicate()
    wait_for("the opening is complete", lambda: gateway.ensure(wanted) == {}, 5)
    assert gateway.failures == []


def open_without_iptables(gateway: Gateway, *untracked: str) -> list[str]:
    """Returns the hints of the problems."""
    hide = 'mount --bind /dev/null $(realpath $(which iptables-save)); exec "$@"'
    wrapper = ["unshare", "--mount", "sh", "-ec", hide, "sh"]
    return call_on(gateway.host, hints_after_opening, HOME, untracked, wrapper=wrapper, env=SYSTEM)


@pytest.mark.slow
def test_without_the_program_iptables_a_share_gets_rules_that_iptables_can_read(gateway: Gateway) -> None:
    set_up(gateway, iptables(DOCKER))
    assert open_without_iptables(gateway, "192.168.7.0/24") == []
    assert f"-A FORWARD -s 192.168.7.0/24 -o {HOME}" in gateway.sh("iptables-save")


@pytest.mark.slow
def test_without_the_program_iptables_an_exit_changes_nothing_and_the_printed_commands_work(gateway: Gateway) -> None:
    set_up(gateway, iptables(DOCKER))
    before = rules(gateway)
    (hint,) = open_without_iptables(gateway)
    assert rules(gateway) == before
    gateway.sh(hint.split("`")[1])
    assert f"-A FORWARD -i {HOME} -j ACCEPT" in rules(gateway)
    assert open_without_iptables(gateway) == []


def nft_rule(field: str, right: str, operator: str = "==") -> str:
    left = '{"payload":{"protocol":"udp","field":"' + field + '"}}'
    return '[{"match":{"op":"' + operator + '","left":' + left + ',"right":' + right + '}},{"accept":null}]'


def verdict_map(entries: str) -> str:
    return '[{"vmap":{"key":{"payload":{"protocol":"udp","field":"dport"}},"data":{"set":[' + entries + "]}}}]"


@pytest.mark.parametrize(
    ("rule", "is_accepted"),
    [
        ("-A INPUT -p udp -m udp --dport 51820 -j ACCEPT", True),
        ("-A INPUT -p udp -m udp --dport 51800:51899 -j ACCEPT", True),
        ("-A INPUT -p udp -m multiport --dports 53,51800:51899 -j ACCEPT", True),
        ("-A INPUT -p udp -m multiport --dports 53,60000 -j ACCEPT", False),
        ("-A INPUT -p udp -m udp --sport 51820 -j ACCEPT", False),
        ("-A INPUT -p udp -m udp ! --dport 51820 -j ACCEPT", False),
        ("-A INPUT -p udp -m udp --dport 51820 -j DROP", False),
        ("-A INPUT -p tcp -m tcp --dport 51820 -j ACCEPT", False),
        (nft_rule("dport", "51820"), True),
        (nft_rule("dport", '{"range":[51800,51899]}'), True),
        (nft_rule("dport", '{"set":[{"range":[1,9]},{"range":[51800,51899]}]}'), True),
        (nft_rule("dport", '{"set":[53,60000]}'), False),
        (nft_rule("dport", "51820", "!="), False),
        (nft_rule("sport", "51820"), False),
        (verdict_map('[53,{"drop":null}],[51820,{"accept":null}]'), True),
        (verdict_map('[53,{"accept":null}],[51820,{"drop":null}]'), False),
        (verdict_map('[53,{"accept":null}],[{"range":[51800,51899]},{"drop":null}]'), False),
    ],
)
def test_a_rule_opens_only_its_destination_ports(rule: str, is_accepted: bool) -> None:
    assert FilterChain("", "", "input", "drop", (), (rule,)).accepts("udp", 51820) == is_accepted


def nft_interface_rule(operator: str) -> str:
    match = '{"op":"' + operator + '","left":{"meta":{"key":"iifname"}},"right":"' + HOME + '"}'
    return '[{"match":' + match + '},{"accept":null}]'


@pytest.mark.parametrize(
    ("rule", "for_containers", "is_needed"),
    [
        (nft_interface_rule("=="), False, False),
        (nft_interface_rule("!="), False, True),
        (nft_rule("dport", str(DNS_PORT)), True, False),
        (nft_rule("dport", str(DNS_PORT), "!="), True, True),
        (f"-A INPUT -i {HOME} -j ACCEPT", False, False),
        (f"-A INPUT ! -i {HOME} -j ACCEPT", False, True),
        (f"-A INPUT -i {HOME} -p udp -m udp ! --dport {DNS_PORT} -j ACCEPT", False, True),
    ],
)
def test_a_negated_match_does_not_accept_dns_queries(rule: str, for_containers: bool, is_needed: bool) -> None:
    chain = FilterChain("nft", "inet f c", "input", "drop", (), (rule,))
    wanted = FOR_CONTAINERS if for_containers else opening(4, dns_port=DNS_PORT)
    redirected = [each.redirected_to for each in needed_rules(chain, wanted)]
    assert (("udp", DNS_PORT) in redirected) == is_needed


@pytest.mark.parametrize(("port", "needed"), [(FOR_CONTAINERS.dns_port, ["tcp"]), (22, ["udp", "tcp"])])
def test_a_number_elsewhere_in_a_rule_is_not_its_port(port: int, needed: list[str]) -> None:
    match = '{"match":{"op":"==","left":{"payload":{"protocol":"udp","field":"%s"}},"right":%d}}'
    rule = f'[{match % ("dport", port)},{match % ("sport", FOR_CONTAINERS.dns_port)},{{"accept":null}}]'
    chain = FilterChain("nft", "inet f c", "input", "drop", (), (rule,))
    rules = needed_rules(chain, FOR_CONTAINERS)
    assert [each.redirected_to for each in rules] == [(protocol, FOR_CONTAINERS.dns_port) for protocol in needed]
