"""Translates between the real address of a host in a shared subnet and the address at which members reach it.

A *site* is the named location of a subnet. A *range* is a mapped subnet (1:1 NAT), which tells overlapping sites apart.
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Address, IPv4Network

from msgspec import Struct

from smeg.model.routes.shares import Location
from smeg.model.settings.dns_records import SubnetHost


class Sites(Struct, frozen=True):
    ranges: Mapping[Location, IPv4Network]
    """The range of each shared subnet that has one."""
    first_sites: Mapping[IPv4Network, str]
    """The site to which the real addresses of each shared subnet lead."""

    def in_range(self, machine: SubnetHost) -> IPv4Address | None:
        """The address of a machine in the range of its site. None if its network has no range."""
        for (site, network), mesh_range in self.ranges.items():
            if site == machine.site and machine.address in network:
                return mesh_range[int(machine.address) - int(network.network_address)]
        return None

    def address_of(self, machine: SubnetHost) -> IPv4Address | None:
        """The address in the range, or else the real address. None if neither leads to the machine's site."""
        if (mapped := self.in_range(machine)) is not None:
            return mapped
        containing = [network for network in self.first_sites if machine.address in network]
        narrowest = max(containing, key=lambda network: network.prefixlen, default=None)
        return machine.address if narrowest is not None and self.first_sites[narrowest] == machine.site else None

    @property
    def names(self) -> list[str]:
        return sorted({*(site for site, _ in self.ranges), *self.first_sites.values()})

    def hosts_at(self, address: IPv4Address) -> list[SubnetHost]:
        """The machines that members can reach and that have this address, either at their site or in its range."""
        candidates = (SubnetHost(site, address) for site in self.names)
        return [each for each in candidates if self.address_of(each) is not None] or [
            SubnetHost(site, network[int(address) - int(mesh_range.network_address)])
            for (site, network), mesh_range in self.ranges.items()
            if address in mesh_range
        ]
