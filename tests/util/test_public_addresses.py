"""`is_public` gives the same answers with every version of Python."""

import pytest

from smeg.util.public_addresses import is_public


@pytest.mark.parametrize("address", [
    "8.8.8.8", "100.63.255.255", "172.32.0.1", "2000::1", "2002:808:808::1", "2a00:1450::1", "64:ff9b::808:808",
    "::ffff:8.8.8.8",
])  # fmt: skip
def test_hosts_anywhere_may_reach_it(address: str) -> None:
    assert is_public(address)


@pytest.mark.parametrize("address", [
    "10.0.0.1", "100.64.0.1", "169.254.1.1", "172.31.0.1", "192.168.1.1", "203.0.113.1", "224.0.0.1",
    "255.255.255.255", "::1", "::ffff:10.0.0.1", "64:ff9b:1::1", "2001::1", "2001:db8::1", "3fff::1", "4000::1",
    "fd00::1", "fe80::1", "fe80::1%eth0", "ff0e::1",
])  # fmt: skip
def test_only_hosts_nearby_may_reach_it(address: str) -> None:
    assert not is_public(address)


def test_a_name_is_no_address() -> None:
    with pytest.raises(ValueError, match="example"):
        is_public("example.org")
