"""The commands of the README, and the first rules, on machines that have only the package."""

import pytest

from scenarios.real.sysctls import add_namespace
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.router import INTERNET, INTERNET_NAME
from tests.machines.user import ping, wait_until_all_reach_each_other

PRINTER = f"""
{add_namespace("printer")}
ip link add office up type veth peer name eth0 netns printer
ip address add 192.168.1.1/24 dev office
nsenter --net=/run/netns/printer sh -ec 'ip link set eth0 up; ip address add 192.168.1.20/24 dev eth0'
"""


@pytest.mark.smoke
def test_two_machines_reach_each_other_by_name_also_after_a_reboot(pair: list[Machine]) -> None:
    one, two = pair
    assert one.address not in two.run(ping("one"))
    two.reboot()
    assert one.address not in two.eventually(ping("one"))
    wait_until_all_reach_each_other(one, two)


@pytest.mark.smoke
def test_rules_are_enforced_also_after_a_reboot(pair: list[Machine]) -> None:
    one, two = pair
    one.write("/root/rules.yaml", "allow: [{from: one}]\n")
    one.run("smeg-cli rules apply /root/rules.yaml")
    try:
        two.eventually(f"! {ping(one)}")
        one.eventually(ping(two))
        one.reboot()
        one.eventually(ping(two))
        assert not two.succeeds(ping(one))
    finally:
        one.run("smeg-cli rules remove")
    two.eventually(ping(one))


def test_the_internet_is_reached_through_an_exit_also_after_a_reboot(shared_bed: Bed, pair: list[Machine]) -> None:
    one, two = pair
    router = shared_bed.router
    router.run(
        "nft 'add table ip seen; add set ip seen sources { type ipv4_addr; flags dynamic; }; "
        "add chain ip seen input { type filter hook input priority 0; }; "
        f"add rule ip seen input ip daddr {INTERNET} add @sources {{ ip saddr }}'"
    )
    one.run("smeg-cli exit offer")
    two.eventually("smeg-cli exit use")
    try:
        two.eventually(ping(INTERNET))
        two.reboot()
        two.eventually(ping(INTERNET))
        sources = router.run("nft list set ip seen sources")
        assert one.address in sources
        assert two.address not in sources
    finally:
        two.run("smeg-cli exit off")
    two.eventually(ping(INTERNET_NAME))
    assert two.address in router.run("nft list set ip seen sources")


def test_a_shared_network_is_reached(pair: list[Machine]) -> None:
    one, two = pair
    one.run(PRINTER)
    assert not two.succeeds(ping("192.168.1.20"))
    one.run("smeg-cli share 192.168.1.0/24")
    two.eventually(ping("192.168.1.20"))
