"""The upstream servers of a name are those that systemd-resolved would choose."""

import pytest

from actors.dns.scopes import ROOT, Scope, scopes_for


def scope(name: str, *domains: str, is_default_route: bool = True) -> Scope:
    return Scope({(name, 53): None}, frozenset(domains), is_default_route)


ROUTER, VPN = scope("router", "lan"), scope("vpn", ROOT)
OFFICE = scope("office", "example.org", is_default_route=False)


@pytest.mark.parametrize(
    ("name", "scopes", "asked"),
    [
        ("www.example.org", [ROUTER, scope("global")], "router global"),
        ("www.example.org", [ROUTER, VPN], "vpn"),
        ("nas.lan", [ROUTER, VPN], "router"),
        ("www.example.org", [ROUTER, VPN, OFFICE], "office"),
        ("example.org", [VPN, OFFICE], "office"),
        ("www.example.org", [OFFICE, scope("wide", "org")], "office"),
        ("www.example.org", [OFFICE, scope("second", "example.org", ROOT)], "office second"),
        ("notexample.org", [ROUTER, OFFICE], "router"),
        ("www.example.com", [OFFICE], ""),
        ("www.example.org", [ROUTER, OFFICE.without([("office", 53)])], "router"),
    ],
)
def test_the_longest_domain_decides_and_otherwise_the_default_routes(name, scopes, asked):
    assert [host for each in scopes_for(name, scopes) for host, _ in each.servers] == asked.split()
