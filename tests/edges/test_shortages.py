"""A shortage of descriptors is not taken for something that this host lacks, because nothing would ask again."""

import errno
import sys
from functools import partial

import pytest

from smeg.edges.netlink.host_watch import AddressWatch, HostWatch, Ipv4RouteWatch, NftablesWatch, RouteWatch
from smeg.edges.system.sysctls import read_kernel_file
from smeg.edges.wireguard.port import WireGuardPort
from smeg.edges.wireguard.programs import read_version
from tests.edges.crowded import without_descriptors
from tests.edges.transports import in_namespace
from tests.helpers.child_calls import call_in_child

READS = {
    "addresses": AddressWatch,
    "host": HostWatch,
    "nftables": NftablesWatch,
    "IPv4 routes": Ipv4RouteWatch,
    "routes": RouteWatch,
    "raw sockets": partial(WireGuardPort, 51820),
    "sysctl": partial(read_kernel_file, "/proc/sys/net/ipv4/ip_forward"),
    "version": partial(read_version, sys.executable),
}


def errors_during_a_shortage() -> dict[str, int | None]:
    errors = dict.fromkeys(READS)
    with without_descriptors():
        for name, read in READS.items():
            try:
                read()
            except OSError as error:
                errors[name] = error.errno
    return errors


@pytest.mark.slow
def test_a_shortage_is_an_error() -> None:
    """Without a namespace, an ordinary user is refused a raw socket before the kernel looks for a descriptor."""
    errors = call_in_child(errors_during_a_shortage, wrapper=in_namespace("true"))
    assert errors == dict.fromkeys(READS, errno.EMFILE)


def test_a_file_that_this_kernel_lacks_is_empty() -> None:
    assert read_kernel_file("/proc/sys/net/ipv4/missing") == ""
