"""The addresses of this host, and the networks on its links, which it reaches without a router.

Private ranges are used everywhere: a container bridge on this host may have the same address as one on another host. So
an endpoint with an address of this host never leads to another host.
"""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from smeg.edges.system.interfaces import HostAddress, ipv4_addresses, ipv6_addresses


@dataclass(frozen=True, slots=True)
class LocalNetworks:
    own: frozenset[str]
    """Addresses of this host outside its meshes, in canonical form."""
    networks: tuple[IPv4Network | IPv6Network, ...]

    def are_here(self, host: str) -> bool:
        """Whether this is an address of this host."""
        return host in self.own

    def lead_to(self, host: str) -> bool:
        """Whether an address is in a network on one of this host's links."""
        try:
            address = ip_address(host)
        except ValueError:
            return False
        return any(address in network for network in self.networks if network.version == address.version)


def read_links() -> LocalNetworks:
    every: list[HostAddress[IPv4Address] | HostAddress[IPv6Address]] = [*ipv4_addresses(), *ipv6_addresses()]
    found = [each for each in every if each.is_routable and not each.in_mesh]
    networks = (ip_network(f"{each.address}/{each.length}", strict=False) for each in found if each.length)
    return LocalNetworks(frozenset(str(each.address) for each in found), tuple(dict.fromkeys(networks)))
