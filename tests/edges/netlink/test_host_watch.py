"""The kernel reports at once that somebody has changed a setting of the host that meshes need, and reports nothing
else."""

from __future__ import annotations

import sys

from tests.helpers.left_out import need
from tests.helpers.nodes import make_world

WATCHING = '''
import select, subprocess, sys
from smeg.edges.netlink.host_watch import HostWatch, nftables_generation

def run(command):
    return subprocess.run(["sh", "-ec", command], check=True, capture_output=True, text=True).stdout

# The kernel gives the link an address of its own shortly after it is up.
while "fe80" not in run("ip -6 address show dev eth0 scope link"):
    select.select((), (), (), 0.05)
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
if subprocess.run(["nft", "list", "tables"]).returncode == 0:
    before = nftables_generation()
    is_reported("nft add table inet f")
    assert nftables_generation() > before
watch.close()
assert watch.descriptors == () and not watch.take_changed()
print("told")
'''


def test_changes_by_other_programs_are_reported() -> None:
    need("nft")
    with make_world() as world:
        assert world.host("a").run([sys.executable, "-c", WATCHING]).stdout == "told\n"


ADDRESSES = """
import select, subprocess
from smeg.edges.netlink.host_watch import AddressWatch

watch = AddressWatch()
assert not watch.take_changed()
for what in ("add", "del"):
    subprocess.run(["ip", "address", what, "192.0.2.7/32", "dev", "eth0"], check=True)
    readable, _, _ = select.select(watch.descriptors, (), (), 10)
    assert readable and watch.take_changed(), what
    assert not watch.take_changed()
watch.close()
assert watch.descriptors == () and not watch.take_changed()
print("told of both")
"""


def test_an_address_that_comes_and_one_that_goes_are_reported() -> None:
    with make_world() as world:
        assert world.host("a").run([sys.executable, "-c", ADDRESSES]).stdout == "told of both\n"
