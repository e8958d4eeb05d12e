"""ARP and neighbour discovery on real links, with no more privileges than the service has."""

import os
from contextlib import closing
from ipaddress import ip_address

import pytest

from actors.host.edges.neighbour_probes import NeighbourProbes
from actors.host.lan_monitor import Neighbour
from smeg.edges.system.daemon_user import User, drop_privileges
from tests.daemons.lans import plug
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world, wait_for

pytestmark = pytest.mark.slow

PRINTER, UNUSED = ("192.168.7.20", "fd07::20"), ("192.168.7.99", "fd07::99")
IS_ROOT = os.geteuid() == 0
BEHIND_GATEWAY = ("192.168.8.1", "fd08::1")
ADDRESSES = "ip address add 192.168.7.1/24 dev {0}; ip address add fd07::1/64 dev {0} nodad"
BRIDGE = "ip address flush lan; ip link add br0 type bridge; ip link set lan master br0; ip link set br0 up"


@pytest.fixture
def router():
    with make_world() as world:
        router, printer = world.host("router"), world.host("printer")
        plug(world, router, "192.168.7.1/24")
        plug(world, printer, "192.168.7.20/24")
        router.run(["ip", "address", "add", "fd07::1/64", "dev", "lan", "nodad"])
        for address in ("fd07::20/64", "fe80::20/64"):
            printer.run(["ip", "address", "add", address, "dev", "lan", "nodad"])
        yield router


def answering(addresses, count, is_real_root):
    """Probe the next hops of these addresses until `count` have answered. Returns those, and the reported errors."""
    if is_real_root:  # Otherwise the hosts are in a user namespace, which has no second user.
        drop_privileges(User(65534, 65534))
    errors, answers = [], set()
    with closing(NeighbourProbes(errors.append)) as probes:
        assert probes.forwarded(4) == [], "there is no table"
        next_hops = [probes.next_hop(ip_address(each)) for each in addresses]

        def have_answered():
            for each in next_hops:
                probes.probe(each)
            answers.update(probes.take_answers())
            return len(answers) >= count

        wait_for("the answers", have_answered, 5)
    return answers, errors


def next_hops(addresses):
    return [NeighbourProbes(pytest.fail).next_hop(ip_address(each)) for each in addresses]


def neighbours(interface, addresses):
    return {Neighbour(interface, ip_address(each)) for each in addresses}


@pytest.mark.parametrize("interface", ["lan", "br0"])
def test_only_a_host_that_exists_answers(router, interface):
    if interface == "br0":
        router.run(["sh", "-ec", f"{BRIDGE}; {ADDRESSES.format(interface)}"])
    assert call_on(router, answering, (*UNUSED, *PRINTER), 2, IS_ROOT) == (neighbours(interface, PRINTER), [])


def test_the_gateway_answers_for_a_subnet_behind_it(router):
    router.run(
        ["sh", "-ec", "ip route add 192.168.8.0/24 via 192.168.7.20; ip route add fd08::/64 via fe80::20 dev lan"]
    )
    assert call_on(router, answering, BEHIND_GATEWAY, 2, IS_ROOT) == (neighbours("lan", (PRINTER[0], "fe80::20")), [])


def test_a_link_without_arp_and_the_own_addresses_have_no_neighbour(router):
    assert call_on(router, next_hops, ("192.168.7.1", "fd07::1")) == [None, None]
    router.run(["ip", "link", "set", "lan", "arp", "off"])
    assert call_on(router, next_hops, PRINTER) == [None, None]
