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
    first_sites: Mapping[IPv4Network, str]
    """The site to which the real addresses of each shared subnet lead."""

    def mapped_address(self, host: SubnetHost) -> IPv4Address | None:
        """The address of a host in the range of its site. None if its subnet has no range."""
        for (site, network), mapped_subnet in self.ranges.items():
            if site == host.site and host.address in network:
                return mapped_subnet[int(host.address) - int(network.network_address)]
        return None

    def address_of(self, host: SubnetHost) -> IPv4Address | None:
        """The address at which members reach a host: the mapped one, or else the real one if that leads to its site."""
        if (mapped := self.mapped_address(host)) is not None:
            return mapped
        containing = [network for network in self.first_sites if host.address in network]
        narrowest = max(containing, key=lambda network: network.prefixlen, default=None)
        return host.address if narrowest is not None and self.first_sites[narrowest] == host.site else None

    @property
    def names(self) -> list[str]:
        return sorted({*(site for site, _ in self.ranges), *self.first_sites.values()})

    def hosts_at(self, address: IPv4Address) -> list[SubnetHost]:
        """The reachable hosts that have this real address or, if there are none, this mapped address."""
        candidates = (SubnetHost(site, address) for site in self.names)
        return [each for each in candidates if self.address_of(each) is not None] or [
            SubnetHost(site, network[int(address) - int(mapped_subnet.network_address)])
            for (site, network), mapped_subnet in self.ranges.items()
            if address in mapped_subnet
        ]
