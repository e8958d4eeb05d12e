"""Finds the IPv4 destinations at members of release 1.2, which do not know the addresses of devices (such as phones).

A device's peer masquerades its packets to these destinations. An update looks only at the members that have changed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Network

from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.gossip_versions import Since
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.membership.members import Members
from smeg.model.tracked_map import changed_keys
from smeg.prefixes import Network, without_holes


class LegacyDestinations:
    """Keeps `networks` up to date: the addresses and shared subnets of the members that run release 1.2."""

    def __init__(self) -> None:
        self._members = Members()
        self._addresses: Mapping[NodeKey, IPv6Network] = {}
        self._legacy: dict[NodeKey, IPv6Network] = {}
        """The IPv4 address of each member of release 1.2 that has one."""
        self._routes: Sequence[Route] = ()
        self.networks: tuple[IPv4Network, ...] = ()

    def update(self, members: Members, addresses: Mapping[NodeKey, IPv6Network], routes: Sequence[Route]) -> bool:
        """`addresses` are those of the members, and `routes` lead to shared subnets, both as IPv4-mapped IPv6 prefixes.
        Returns whether `networks` has changed."""
        changed = members.changed_since(self._members) | changed_keys(self._addresses, addresses)
        is_stale = routes != self._routes
        self._members = members
        self._addresses = addresses
        self._routes = routes
        for key in changed:
            if self._update_member(key):
                is_stale = True
        if not is_stale:
            return False

        destinations = [unmapped(address) for address in self._legacy.values()]
        destinations += self._legacy_subnets()
        before = self.networks
        self.networks = tuple(sorted(each for each in destinations if isinstance(each, IPv4Network)))
        return before != self.networks

    def _update_member(self, key: NodeKey) -> bool:
        """Returns whether its entry in `_legacy` has changed. Devices have IPv4 since protocol `DEVICE_NUMBERS`."""
        before = self._legacy.pop(key, None)
        member = self._members.get(key)
        is_legacy = member is not None and member.record.protocol < Since.DEVICE_NUMBERS
        if is_legacy and key in self._addresses:
            self._legacy[key] = self._addresses[key]
        return before != self._legacy.get(key)

    def _legacy_subnets(self) -> Iterator[Network]:
        """The subnets of the legacy members, without the more specific ones that newer members share."""
        newer = [route.prefix for route in self._routes if route.via not in self._legacy]
        legacy = [route.prefix for route in self._routes if route.via in self._legacy]
        for network in legacy:
            holes = (unmapped(each) for each in newer if each.subnet_of(network))
            yield from without_holes(unmapped(network), holes)
