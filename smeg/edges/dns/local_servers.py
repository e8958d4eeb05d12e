"""Finds other DNS servers that run on this host, by looking for UDP sockets on port 53 in /proc/net."""

import os
import struct
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from smeg.edges.dns.nameservers import PORT
from smeg.edges.system.interfaces import all_addresses, is_container_bridge
from smeg.edges.system.sysctls import read_kernel_file

_LOCAL_ADDRESS_COLUMN = 1
_INODE_COLUMN = 9


class DnsSocket(Struct, frozen=True):
    address: IPv4Address | IPv6Address
    inode: int
    """Changes when the server restarts."""


def dns_sockets() -> list[DnsSocket]:
    """The sockets of all processes, including this one."""
    port_suffix = f":{PORT:04X}"
    sockets: list[DnsSocket] = []
    for table in ("udp", "udp6"):
        lines = read_kernel_file(f"/proc/net/{table}").splitlines()
        rows = [line.split() for line in lines if f"{port_suffix} " in line]
        for row in rows:
            local_address = row[_LOCAL_ADDRESS_COLUMN]
            if local_address.endswith(port_suffix):  # In the other rows, it is the remote port.
                sockets.append(DnsSocket(_address(local_address), inode=int(row[_INODE_COLUMN])))
    return sockets


def serves_dns_to_network() -> bool:
    """Whether another process serves DNS to other machines. A server that listens only on loopback, in a mesh, or on a
    container or VM bridge does not count."""
    sockets = [each for each in dns_sockets() if not each.address.is_loopback]
    if not sockets:
        return False
    internal = {each.address for each in all_addresses() if each.in_mesh or is_container_bridge(each.interface)}
    own_targets = _own_descriptor_targets()
    of_other_processes = (each for each in sockets if f"socket:[{each.inode}]" not in own_targets)
    return any(each.address not in internal for each in of_other_processes)


def _address(column: str) -> IPv4Address | IPv6Address:
    """Parse an address from /proc/net, which prints 32-bit words in host byte order."""
    packed = bytes.fromhex(column.partition(":")[0])
    words = [struct.pack("=I", word) for (word,) in struct.iter_unpack(">I", packed)]
    address = ip_address(b"".join(words))
    if isinstance(address, IPv6Address):
        return address.ipv4_mapped or address
    return address


def _own_descriptor_targets() -> set[str]:
    """What this process's file descriptors link to in /proc, such as `socket:[INODE]`."""
    found = set()
    with suppress(OSError):
        for number in os.listdir("/proc/self/fd"):
            with suppress(OSError):
                found.add(os.readlink(f"/proc/self/fd/{number}"))
    return found
