"""Translates between the real address of a host in a shared subnet and the address at which members reach it.

A *site* names where a subnet is. A `Location` is a (site, subnet) pair, and may have a mapped subnet (1:1 NAT).
"""

from collections.abc import Mapping
from ipaddress import IPv4Address, IPv4Network

from msgspec import Struct

from smeg.model.routes.shares import Location
from smeg.model.settings.dns_records import SubnetHost


class Sites(Struct, frozen=True):
    mapped_subnets: Mapping[Location, IPv4Network]
    first_sites: Mapping[IPv4Network, str]
    """For each subnet, the site to which its real addresses lead (`site_order.py`)."""

    def mapped_address(self, host: SubnetHost) -> IPv4Address | None:
        """The address of a host in the mapped subnet of its site. None if there is no such subnet."""
        for (site, network), mapped_subnet in self.mapped_subnets.items():
            if site == host.site and host.address in network:
                return mapped_subnet[int(host.address) - int(network.network_address)]
        return None

    def address_of(self, host: SubnetHost) -> IPv4Address | None:
        """The address at which members reach a host: the mapped one, or else the real one if that leads to its site."""
        if (mapped := self.mapped_address(host)) is not None:
            return mapped
        containing = [network for network in self.first_sites if host.address in network]
        narrowest = max(containing, key=lambda network: network.prefixlen, default=None)
        leads_to_its_site = narrowest is not None and self.first_sites[narrowest] == host.site
        return host.address if leads_to_its_site else None

    @property
    def names(self) -> list[str]:
        return sorted({*(site for site, _ in self.mapped_subnets), *self.first_sites.values()})

    def hosts_at(self, address: IPv4Address) -> list[SubnetHost]:
        """The reachable hosts that have this real address or, if there are none, this mapped address."""
        candidates = (SubnetHost(site, address) for site in self.names)
        with_real_address = [each for each in candidates if self.address_of(each) is not None]
        if with_real_address:
            return with_real_address

        with_mapped_address = []
        for (site, network), mapped_subnet in self.mapped_subnets.items():
            if address in mapped_subnet:
                offset = int(address) - int(mapped_subnet.network_address)
                with_mapped_address.append(SubnetHost(site, network[offset]))
        return with_mapped_address
