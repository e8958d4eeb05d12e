"""The addresses that a host publishes in addition to its `publicEndpoint`."""

import pytest

from smeg.model.membership.record_settings import lan_addresses

LAN = "192.168.1.10"


@pytest.mark.parametrize("public", ["203.0.113.7", "home.example.org"])
@pytest.mark.parametrize("listens_at", ["*", "0.0.0.0", "::", LAN])
def test_a_host_behind_a_nat_adds_its_private_ipv4_address(public, listens_at):
    assert lan_addresses([public], [LAN, "fd00::10", "2001:db8::10"], listens_at) == [LAN]


@pytest.mark.parametrize(
    ("public", "own", "listens_at"),
    [
        pytest.param([], [LAN], "*", id="it publishes its own addresses anyway"),
        pytest.param(["server.example.org"], ["203.0.113.7"], "*", id="its own address is public"),
        pytest.param(["2001:db8::10"], [LAN, "2001:db8::10"], "*", id="one of its own addresses is chosen"),
        pytest.param(["10.0.0.7"], [LAN], "*", id="a private address is chosen"),
        pytest.param(["203.0.113.7"], [LAN], "127.0.0.1", id="it does not listen there"),
    ],
)
def test_other_hosts_add_nothing(public, own, listens_at):
    assert lan_addresses(public, own, listens_at) == []
