"""The reason for a silent LAN is a wire format, which a router also reads from the annex of an earlier release."""

from ipaddress import ip_address

import pytest

from smeg.model.routes.withheld_offers import read_silent_neighbours, silence_text


@pytest.mark.parametrize(
    ("addresses", "released"),
    [
        (["fd00::1"], "no answer to neighbour discovery on eth0 from fd00::1"),
        ([f"10.0.0.{n}" for n in "9152"], "no answer to ARP on eth0 from 10.0.0.9, 10.0.0.1, 10.0.0.5 and 1 more"),
    ],
)
def test_silent_neighbours_are_written_and_read_as_in_1_9(addresses, released):
    neighbours = [ip_address(each) for each in addresses]
    assert silence_text(["eth0"] * len(neighbours), neighbours) == released
    assert read_silent_neighbours(f"it has got {released}") == neighbours[:3]


def test_another_reason_names_no_neighbours():
    assert read_silent_neighbours("its LAN does not answer") == []
