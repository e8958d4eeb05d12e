"""The syntax of `--reach`."""

import pytest

from smeg.acl.reach import read_reach
from smeg.errors import LocalError


@pytest.mark.parametrize(
    ("text", "destination", "ports"),
    [
        ("NAS", "nas", ()),
        ("db:22", "db", ("22",)),
        ("tag:ssh", "tag:ssh", ()),
        ("tag:web:80, 443", "tag:web", ("80", "443")),
        ("10.0.0.0/24:53/udp", "10.0.0.0/24", ("53/udp",)),
        ("10.0.0.5:22", "10.0.0.5/32", ("22",)),
        ("fd00::/64:22", "fd00::/64", ("22",)),
        ("[fd00::1]:22", "fd00::1/128", ("22",)),
    ],
)
def test_a_destination_may_contain_colons(text, destination, ports):
    assert read_reach(text) == (destination, ports)


@pytest.mark.parametrize("text", ["", "nas:", ":ssh", "nas:shh", "nas:22,", "nas:0", "a b", "nas}, {from: all"])
def test_a_mistyped_destination_is_refused(text):
    with pytest.raises(LocalError, match="cannot read"):
        read_reach(text)
