"""Lists this host's IP addresses, and recognizes mesh interfaces, tunnels and container bridges.

All of it comes from /proc, /sys and ioctls, whose cost does not depend on the number of routes.
"""

import fcntl
import os
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Interface, IPv6Network, ip_address, ip_network
from pathlib import Path

from msgspec import Struct

from smeg.edges.system.sysctls import read_kernel_file

MESH_PREFIX = "smeg-"
"""The prefix of the names of all mesh interfaces."""

_SIOCGIFFLAGS = 0x8913
_SIOCGIFADDR = 0x8915
_SIOCGIFNETMASK = 0x891B
_IFF_RUNNING = 0x40
_IFF_TAP = 0x2
_IFF_VNET_HDR = 0x4000
_IFREQ_FLAGS_OFFSET = 16
_IFREQ_ADDRESS = slice(20, 24)
"""Where `struct ifreq` has its `sin_addr`."""
_IFA_F_TEMPORARY = 0x01
_IFA_F_DEPRECATED = 0x20
_IFA_F_TENTATIVE = 0x40
_SYS_CLASS_NET = Path("/sys/class/net")
_TUNNEL_LINK_TYPES = {"65534", "768", "769", "776", "778", "823"}
"""ARPHRD_* of linux/if_arp.h: no header (WireGuard, tun), IPv4 or IPv6 in IP, and GRE."""


class HostAddress[Address: (IPv4Address, IPv6Address)](Struct, frozen=True):
    interface: str
    address: Address
    temporary: bool = False
    """Whether it is a temporary privacy address (RFC 8981), which expires after about a day."""
    length: int = 0
    """The prefix length on its link; 0 if it is unknown."""
    tentative: bool = False
    """Whether duplicate address detection is still running. Until it ends, the address cannot be bound."""
    deprecated: bool = False
    """Whether its preferred lifetime is over (RFC 4862), as after the router has announced a new prefix."""

    @property
    def in_mesh(self) -> bool:
        return self.interface.startswith(MESH_PREFIX)

    @property
    def is_routable(self) -> bool:
        """Whether the address is valid beyond this host and its links."""
        address = self.address
        return not (address.is_loopback or address.is_link_local or address.is_unspecified or address.is_multicast)


def mesh_interfaces() -> set[str]:
    return {name for _, name in socket.if_nameindex() if name.startswith(MESH_PREFIX)}


def has_carrier(interface: str) -> bool:
    """Also True if the interface's flags cannot be read."""
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        response = _query_interface(sock, _SIOCGIFFLAGS, interface)
        (flags,) = struct.unpack_from("=H", response, _IFREQ_FLAGS_OFFSET)
        return bool(flags & _IFF_RUNNING)
    return True


def _query_interface(sock: socket.socket, request: int, interface: str) -> bytes:
    """Run an ioctl of netdevice(7), and return the `struct ifreq` that it has filled in. Raises `OSError`."""
    return fcntl.ioctl(sock, request, struct.pack("256s", os.fsencode(interface)))


def ipv4_addresses() -> list[HostAddress[IPv4Address]]:
    """The first IPv4 address of each interface: SIOCGIFADDR of netdevice(7)."""
    found = []
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        for _, name in socket.if_nameindex():
            with suppress(OSError):  # The interface has no IPv4 address, or is gone.
                address = _query_interface(probe, _SIOCGIFADDR, name)[_IFREQ_ADDRESS]
                mask = _query_interface(probe, _SIOCGIFNETMASK, name)[_IFREQ_ADDRESS]
                prefix_length = int.from_bytes(mask, "big").bit_count()
                found.append(HostAddress(name, IPv4Address(address), length=prefix_length))
    return found


def ipv6_addresses() -> list[HostAddress[IPv6Address]]:
    return [_ipv6_address(line.split()) for line in read_kernel_file("/proc/net/if_inet6").splitlines()]


def all_addresses() -> list[HostAddress[IPv4Address] | HostAddress[IPv6Address]]:
    return [*ipv4_addresses(), *ipv6_addresses()]


def outside_ipv6() -> tuple[IPv6Interface, ...]:
    """The routable IPv6 addresses that this host has outside the meshes."""
    found = (each for each in ipv6_addresses() if each.is_routable and not each.in_mesh)
    return tuple(sorted(IPv6Interface((each.address, each.length)) for each in found))


def _ipv6_address(row: list[str]) -> HostAddress[IPv6Address]:
    address, _index, length, _scope, flags, interface, *_ = row
    bits = int(flags, 16)
    return HostAddress(
        interface,
        IPv6Address(bytes.fromhex(address)),
        temporary=bool(bits & _IFA_F_TEMPORARY),
        length=int(length, 16),
        tentative=bool(bits & _IFA_F_TENTATIVE),
        deprecated=bool(bits & _IFA_F_DEPRECATED),
    )


class LocalNetworks(Struct, frozen=True):
    """The addresses of this host, and the networks that it reaches without a router."""

    own: frozenset[str]
    """Addresses of this host outside its meshes, in canonical form."""
    networks: tuple[IPv4Network | IPv6Network, ...]

    def is_own(self, host: str) -> bool:
        """Whether `host` is a local address. As an endpoint, it never reaches another host, even one that has the same
        address, for example on its Docker bridge."""
        return host in self.own

    def is_on_link(self, host: str) -> bool:
        try:
            address = ip_address(host)
        except ValueError:
            return False
        return any(address in network for network in self.networks if network.version == address.version)


def read_local_networks() -> LocalNetworks:
    found = [each for each in all_addresses() if each.is_routable and not each.in_mesh]
    networks = (ip_network(f"{each.address}/{each.length}", strict=False) for each in found if each.length)
    return LocalNetworks(frozenset(str(each.address) for each in found), tuple(dict.fromkeys(networks)))


def is_internal(interface: str) -> bool:
    """Whether an interface is a tunnel, or a bridge that only connects containers or virtual machines. Other hosts
    cannot connect to its addresses. False if /sys has no information."""
    return is_container_bridge(interface) or is_tunnel(interface)


def is_container_bridge(interface: str) -> bool:
    folder = _SYS_CLASS_NET / interface
    if not (folder / "bridge").is_dir():
        return False
    ports = _entries(folder / "brif")
    return not any(_may_lead_outside(port.name) for port in ports)


def filtered_bridges() -> list[str]:
    """The bridges, if the kernel has `br_netfilter`. Its sysctls are ignored, as they change without a notification."""
    if not Path("/proc/sys/net/bridge").exists():
        return []
    return [name for _, name in socket.if_nameindex() if (_SYS_CLASS_NET / name / "bridge").is_dir()]


def stacked_macs(interface: str) -> Iterator[str]:
    """The MAC addresses of the interfaces on top of this one, such as a macvlan on its VLAN interface."""
    for entry in _entries(_SYS_CLASS_NET / interface):
        if entry.name.startswith("upper_"):
            upper = entry.name.removeprefix("upper_")
            yield from filter(None, [read_kernel_file(_SYS_CLASS_NET / upper / "address")])
            yield from stacked_macs(upper)


def is_tun_or_tap(interface: str) -> bool:
    return (_SYS_CLASS_NET / interface / "tun_flags").exists()


def is_routed_tap(interface: str) -> bool:
    """Whether it is a tap device that is no port of a bridge."""
    is_port = (_SYS_CLASS_NET / interface / "master").exists()
    return bool(_tun_flags(interface) & _IFF_TAP) and not is_port


def has_virtio_headers(interface: str) -> bool:
    """Whether a tap device exchanges virtio-net headers, as those of hypervisors do, unlike those of VPNs."""
    return bool(_tun_flags(interface) & _IFF_VNET_HDR)


def _tun_flags(interface: str) -> int:
    return int(read_kernel_file(_SYS_CLASS_NET / interface / "tun_flags") or "0", 16)


def is_tunnel(interface: str) -> bool:
    """Whether it is a tun or tap device, or has a tunnel's link type and no hardware behind it."""
    if is_tun_or_tap(interface):
        return True
    folder = _SYS_CLASS_NET / interface
    has_tunnel_type = read_kernel_file(folder / "type") in _TUNNEL_LINK_TYPES
    return has_tunnel_type and not (folder / "device").exists()


def _may_lead_outside(port: str) -> bool:
    """Whether a port of a bridge is a wired or wireless NIC, or is built on other interfaces, like a bond or a VLAN."""
    folder = _SYS_CLASS_NET / port
    names = (entry.name for entry in _entries(folder))
    return any(name in ("device", "phy80211", "bonding") or name.startswith("lower_") for name in names)


def _entries(folder: Path) -> list[Path]:
    with suppress(OSError):
        return list(folder.iterdir())
    return []
