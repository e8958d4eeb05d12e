"""The rules with which Docker 28 protects its containers are reported exactly when they stop a member's packets."""

import shlex
from collections.abc import Iterator
from contextlib import closing
from ipaddress import ip_network
from unittest.mock import Mock

import pytest

from smeg.edges.firewalls import direct_access
from smeg.errors import LocalError, Problem
from tests.edges.firewalls.on_host import direct_access_problems
from tests.edges.gateway import HOME, OFFICE, Gateway, address, network
from tests.helpers.child_calls import call_on
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world

DROP = f"-d CONTAINER ! -i {OFFICE} -j DROP"
IPTABLES = {
    "a container": [DROP],
    "a trusted interface": [f"-d CONTAINER -i {HOME} -j ACCEPT", DROP],
    "another trusted interface": ["-d CONTAINER -i eth7 -j ACCEPT", DROP],
    "an accept rule that comes too late": [DROP, f"-i {HOME} -j ACCEPT"],
    "the owner accepts all meshes": ["-i smeg+ -j ACCEPT", DROP],
    "an accept rule for DNS": ["-p udp --dport 53 -j ACCEPT", f"-m comment --comment 'a -b' {DROP}"],
    "the whole network": [f"-d NETWORK ! -i {OFFICE} -j DROP"],
    "another network": [f"-d OTHER ! -i {OFFICE} -j DROP"],
    "only from other senders": [f"-s OTHER {DROP}"],
}
NFTABLES = {
    "a container": f"iifname != {OFFICE}",
    "a trusted interface": f"iifname != {{ {OFFICE}, {HOME} }}",
    "another trusted interface": f"iifname != {{ {OFFICE}, eth7 }}",
}
TABLE = "table IP docker-bridges {{ chain raw-PREROUTING {{ type filter hook prerouting priority raw; {}; }}; }}"
FIREWALLS = {
    **{
        f"iptables{variant}, {name}": "; ".join(f"IPtables{variant} -t raw -A PREROUTING {rule}" for rule in rules)
        for variant in ("-nft", "-legacy")
        for name, rules in IPTABLES.items()
    },
    **{
        f"nftables, {name}": shlex.join(["nft", TABLE.format(f"IP daddr CONTAINER {condition} counter drop")])
        for name, condition in NFTABLES.items()
    },
}
QUICK = {("iptables-nft, a container", 4), ("iptables-nft, a trusted interface", 4)}


@pytest.fixture(scope="module")
def shared_gateway() -> Iterator[Gateway]:
    need("nft", "iptables-nft", "iptables-legacy")
    with make_world() as world, closing(Gateway(world)) as made:
        yield made


@pytest.fixture
def gateway(shared_gateway: Gateway) -> Gateway:
    shared_gateway.sh("nft flush ruleset")
    for program, tables in (("iptables", "ip_tables_names"), ("ip6tables", "ip6_tables_names")):
        shared_gateway.sh(f"! grep -qs raw /proc/net/{tables} || {program}-legacy -t raw -F")
    return shared_gateway


def reported(gateway: Gateway, firewall: str, family: int) -> list[Problem]:
    if "-legacy" in firewall and not gateway.sh("iptables-legacy -t raw -S || true"):
        pytest.skip("legacy iptables does not work here")
    shared = str(network(OFFICE, family))
    words = {"CONTAINER": address(OFFICE, family), "NETWORK": shared, "IP": "ip" if family == 4 else "ip6"}
    for word, value in {**words, "OTHER": "172.17.0.2" if family == 4 else "fd00:17::2"}.items():
        firewall = firewall.replace(word, value)
    gateway.sh(firewall)
    problems, unreadable = call_on(gateway.host, direct_access_problems, HOME, shared)
    assert unreadable == []
    return problems


@pytest.mark.parametrize(
    ("name", "family"),
    [
        pytest.param(name, family, marks=pytest.mark.slow if (name, family) in QUICK else pytest.mark.long)
        for name in FIREWALLS
        for family in (4, 6)
    ],
)
def test_a_problem_is_reported_if_and_only_if_the_packets_are_dropped(gateway: Gateway, name: str, family: int) -> None:
    assert gateway.passes(HOME, OFFICE, family)
    if problems := reported(gateway, FIREWALLS[name], family):
        (problem,) = map(str, problems)
        assert gateway.blocks(HOME, OFFICE, family)
        assert f"trusted_host_interfaces={HOME}`" in problem
        assert "drop" in gateway.sh(problem.split("`")[1]).lower()
    else:
        assert gateway.passes(HOME, OFFICE, family)


@pytest.mark.long
@pytest.mark.parametrize("variant", ["-nft", "-legacy"])
def test_the_rule_for_a_published_port_counts_unless_it_is_for_loopback(gateway: Gateway, variant: str) -> None:
    append = f"IPtables{variant} -t raw -A PREROUTING -p tcp --dport 80"
    assert reported(gateway, f"{append} -d 127.0.0.1 ! -i lo -j DROP", 4) == []
    (problem,) = reported(gateway, f"{append} {DROP}", 4)
    assert f"for {address(OFFICE, 4)} in {network(OFFICE, 4)}" in str(problem)


def test_a_transient_error_ends_although_the_firewall_is_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(direct_access, "fingerprint", Mock(side_effect=[(1,), LocalError("failed", "no helper"), (1,)]))
    monkeypatch.setattr(direct_access, "read_prerouting_chains", lambda: ([], []))
    check = direct_access.DirectAccessCheck()
    for expected in ([], ["no helper"], []):
        check.check({HOME: [ip_network("172.17.0.0/16")]})
        assert check.unreadable == expected
