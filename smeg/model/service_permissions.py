"""Decides who may offer the address of a service: the providers in its signed entry, and nobody else.

A certificate neither gives nor withholds this permission. 1.9.0 copied it into the providers' certificates, as a /32
among the mesh's mapped subnets. Those copies stay in the signed documents, and mean nothing.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network, IPv6Network

from smeg.documents.certificates import Grant
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.addressing.ipv4 import mapped, unmapped
from smeg.model.routes.shares import FIRST_MAPPED_OCTET, LAST_MAPPED_OCTET, Share, may_share
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.util.replacing import replace


class ServicePermissions:
    """`network` is the mesh's IPv4 network."""

    def __init__(self, network: IPv4Network, services: Iterable[ServiceAddress]) -> None:
        self._network = network
        self.holders: dict[IPv4Network, ServiceAddress] = {}
        """The service that has each address. Concurrent admins can give two the same, and then the later has none."""
        for service in sorted(services, key=lambda each: (each.since, each.name)):
            self.holders.setdefault(service.network, service)

    def provided_by(self, node: NodeKey) -> list[ServiceAddress]:
        return [service for service in self.holders.values() if node in service.providers]

    def addresses(self) -> Mapping[NodeKey, set[IPv6Network]]:
        """The IPv4-mapped addresses that each provider may offer."""
        found: dict[NodeKey, set[IPv6Network]] = {}
        for network, service in self.holders.items():
            for node in service.providers:
                found.setdefault(node, set()).add(mapped(network))
        return found

    def may_share(self, member: Member, share: Share) -> bool:
        """For the address of a service, its entry decides. For any other subnet, the member's certificate does."""
        service = self.holders.get(share.network)
        if service is not None:
            return member.key in service.providers and share == share_of(service)
        if share.mapped_subnet in self.holders or self._is_for_services(share.network):
            return False
        return may_share(member.certified.grant, share)

    def without_copies(self, grant: Grant) -> Grant:
        """The permissions of a certificate as users see them."""
        prefixes = tuple(each for each in grant.prefixes if not self._is_for_services(unmapped(each)))
        return grant if prefixes == grant.prefixes else replace(grant, prefixes=prefixes)

    def _is_for_services(self, network: IPv4Network | IPv6Network) -> bool:
        """Whether this is an address that a service has, had or can get."""
        if not isinstance(network, IPv4Network) or network.prefixlen != network.max_prefixlen:
            return False
        address = network.network_address
        return address in self._network and FIRST_MAPPED_OCTET <= address.packed[2] <= LAST_MAPPED_OCTET


def share_of(service: ServiceAddress) -> Share:
    """A provider's offer. The address is its own mapped subnet, so it never moves and no import filter applies."""
    return Share(service.network, site=service.name, mapped_subnet=service.network)
