"""Finds other DNS servers that run on this host, by looking for UDP sockets on port 53 in /proc/net."""

from __future__ import annotations

import os
import struct
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from smeg.edges.dns.nameservers import PORT
from smeg.edges.system.interfaces import all_addresses, is_container_bridge
from smeg.edges.system.sysctls import read_kernel_file


class DnsSocket(Struct, frozen=True):
    address: IPv4Address | IPv6Address
    inode: int
    """Changes when the server restarts."""


def dns_sockets() -> list[DnsSocket]:
    """The sockets of all processes, including this one."""
    tables = (read_kernel_file(f"/proc/net/{table}") for table in ("udp", "udp6"))
    rows = (line.split() for table in tables for line in table.splitlines() if f":{PORT:04X} " in line)
    return [DnsSocket(_address(row[1]), inode=int(row[9])) for row in rows if row[1].endswith(f":{PORT:04X}")]


def serves_dns_to_network() -> bool:
    """Whether another process serves DNS to other machines. A server that listens only on loopback, in a mesh, or on a
    container or VM bridge does not count."""
    sockets = [each for each in dns_sockets() if not each.address.is_loopback]
    if not sockets:
        return False
    internal = {each.address for each in all_addresses() if each.in_mesh or is_container_bridge(each.interface)}
    own_targets = _own_descriptor_targets()
    return any(each.address not in internal and f"socket:[{each.inode}]" not in own_targets for each in sockets)


def _address(column: str) -> IPv4Address | IPv6Address:
    """Parse an address from /proc/net, which prints 32-bit words in host byte order."""
    packed = bytes.fromhex(column.partition(":")[0])
    address = ip_address(b"".join(struct.pack("=I", word) for (word,) in struct.iter_unpack(">I", packed)))
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


def _own_descriptor_targets() -> set[str]:
    found = set()
    with suppress(OSError):
        for number in os.listdir("/proc/self/fd"):
            with suppress(OSError):
                found.add(os.readlink(f"/proc/self/fd/{number}"))
    return found
