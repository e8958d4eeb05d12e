"""The IP addresses of this host with their interfaces, and which interfaces do not lead to other hosts.

All of it comes from /proc, /sys and ioctls, whose cost does not depend on the number of routes.
"""

from __future__ import annotations

import fcntl
import socket
import struct
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Generic, TypeVar

MESH_PREFIX = "smeg-"
"""The prefix of the names of all mesh interfaces."""

_SIOCGIFADDR, _SIOCGIFNETMASK = 0x8915, 0x891B
_IFA_F_TEMPORARY, _IFA_F_TENTATIVE = 0x01, 0x40
_NET = Path("/sys/class/net")
_TUNNELS = {"65534", "768", "769", "776", "778", "823"}
"""ARPHRD_* of linux/if_arp.h: no header (WireGuard, tun), IPv4 or IPv6 in IP, and GRE."""

Address = TypeVar("Address", IPv4Address, IPv6Address)


@dataclass(frozen=True, slots=True)
class HostAddress(Generic[Address]):
    interface: str
    address: Address
    temporary: bool = False
    """Whether it is a temporary address for privacy, which expires after about a day."""
    length: int = 0
    """The prefix length on its link; 0 if it is unknown."""
    tentative: bool = False
    """Whether the kernel still checks that no other host has this address. Until then programs cannot bind it."""

    @property
    def in_mesh(self) -> bool:
        return self.interface.startswith(MESH_PREFIX)

    @property
    def is_routable(self) -> bool:
        """Whether the address is valid beyond this host and its links."""
        address = self.address
        return not (address.is_loopback or address.is_link_local or address.is_unspecified or address.is_multicast)


def ipv4_addresses() -> list[HostAddress[IPv4Address]]:
    """The first IPv4 address of each interface: SIOCGIFADDR of netdevice(7)."""
    found = []
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        for _, name in socket.if_nameindex():
            with suppress(OSError):
                address, mask = (
                    fcntl.ioctl(probe, code, struct.pack("256s", name.encode()))[20:24]
                    for code in (_SIOCGIFADDR, _SIOCGIFNETMASK)
                )
                found.append(HostAddress(name, IPv4Address(address), length=int.from_bytes(mask, "big").bit_count()))
    return found


def ipv6_addresses() -> list[HostAddress[IPv6Address]]:
    """All IPv6 addresses. A line of `/proc/net/if_inet6` has address, index, prefix length, scope, flags and name."""
    try:
        lines = Path("/proc/net/if_inet6").read_text().splitlines()
    except OSError:
        return []
    return [_ipv6_address(line.split()) for line in lines]


def _ipv6_address(row: list[str]) -> HostAddress[IPv6Address]:
    flags = int(row[4], 16)
    return HostAddress(
        row[5],
        IPv6Address(bytes.fromhex(row[0])),
        temporary=bool(flags & _IFA_F_TEMPORARY),
        length=int(row[2], 16),
        tentative=bool(flags & _IFA_F_TENTATIVE),
    )


def leads_to_nobody(interface: str) -> bool:
    """Whether an interface is a tunnel, or a bridge that only connects containers or virtual machines. Other hosts
    cannot connect to its addresses. False if /sys has no information."""
    folder = _NET / interface
    if (folder / "bridge").is_dir():
        return not any(_is_hardware(port.name) for port in _entries(folder / "brif"))
    return (folder / "tun_flags").exists() or (_read(folder / "type") in _TUNNELS and not (folder / "device").exists())


def _is_hardware(port: str) -> bool:
    """Whether a port of a bridge leads out of this host: a network card, or a bond or VLAN on one."""
    folder = _NET / port
    below = [entry.name.removeprefix("lower_") for entry in _entries(folder) if entry.name.startswith("lower_")]
    return (folder / "device").exists() or any((_NET / name / "device").exists() for name in below)


def _entries(folder: Path) -> list[Path]:
    with suppress(OSError):
        return list(folder.iterdir())
    return []


def _read(path: Path) -> str:
    with suppress(OSError):
        return path.read_text().strip()
    return ""
