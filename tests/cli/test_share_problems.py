"""`share` reports only the problems of the subnet that it shares."""

import pytest

from smeg.client.sharing import mentions_subnet


@pytest.mark.parametrize(
    ("subnet", "other"), [("10.0.0.0/24", "110.0.0.0/24"), ("db8::/32", "2001:db8::/32"), ("fd00::/12", "fd00::/120")]
)
def test_a_subnet_is_not_mistaken_for_one_that_contains_its_text(subnet: str, other: str) -> None:
    assert mentions_subnet(f"this host has no route to {subnet}, so it is not offered", subnet)
    assert not mentions_subnet(f"this host has no route to {other}, so it is not offered", subnet)
