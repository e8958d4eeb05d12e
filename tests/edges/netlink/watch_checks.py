"""The checks of `test_host_watch.py`. They change the network, so they run on a host of their own."""

import select
import subprocess
from functools import partial

from smeg.edges.firewalls.foreign_changes import ForeignChangeWatch, own_transaction
from smeg.edges.netlink.host_watch import AddressWatch, HostWatch, nftables_generation
from tests.helpers.nodes import wait_for


def check_host_watch() -> None:
    def run(command):
        return subprocess.run(["sh", "-ec", command], check=True, capture_output=True, text=True).stdout

    # The kernel gives the link an address of its own shortly after it is up. It adds the route after the report.
    wait_for("the link-local address", lambda: "fe80" in run("ip -6 route show table local dev eth0"), 2)
    watch = HostWatch()

    def is_reported(command):
        """The kernel may report an address a moment after `ip` has ended."""
        run(command)
        assert select.select(watch.descriptors, (), (), 10)[0], command
        assert watch.take_changed()

    def is_not_reported(command):
        run(command)
        assert not watch.take_changed(), command

    assert not watch.take_changed()
    is_reported("ip address add 2001:db8::1/64 dev eth0 nodad")
    for protocol, expect in (("bird", is_not_reported), ("83", is_reported)):
        is_not_reported(f"ip -6 route add 2001:db8:1::/64 dev eth0 proto {protocol}")
        expect(f"ip -6 route del 2001:db8:1::/64 dev eth0 proto {protocol}")
    is_reported("ip -6 rule add from 2001:db8::1 lookup 5 priority 5")
    is_reported("ip -6 rule del priority 5")
    run("ip link add br0 type bridge; ip link add port0 type veth")
    watch.take_changed()
    is_reported("ip link set port0 master br0")
    run("ip link add name cable0 type veth")
    watch.take_changed()
    is_reported("ip link set cable0 up")
    if subprocess.run(["nft", "list", "tables"]).returncode == 0:
        tables, before = ForeignChangeWatch(), nftables_generation()
        own_transaction(partial(run, "nft add table inet own"))
        assert nftables_generation() > before
        assert not tables.take_changed()
        run("nft add table inet f")
        own_transaction(partial(run, "nft delete table inet own"))
        assert tables.take_changed()
        assert not tables.take_changed()
        tables.close()
    watch.close()
    assert watch.descriptors == ()
    assert not watch.take_changed()


def check_address_watch() -> None:
    watch = AddressWatch()
    assert not watch.take_changed()
    subprocess.run(["ip", "route", "add", "198.51.100.0/24", "dev", "eth0"], check=True)
    assert not watch.take_changed()
    changes = ("address {} 192.0.2.7/32", "-4 route {} default metric 7", "-6 route {} default metric 7")
    for what in (change.format(verb) for change in changes for verb in ("add", "del")):
        subprocess.run(["ip", *what.split(), "dev", "eth0"], check=True)
        readable, _, _ = select.select(watch.descriptors, (), (), 10)
        assert readable, what
        assert watch.take_changed(), what
        assert not watch.take_changed()
    watch.close()
    assert watch.descriptors == ()
    assert not watch.take_changed()
