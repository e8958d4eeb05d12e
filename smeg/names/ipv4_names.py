"""The IPv4 addresses of one mesh in DNS: those of members, and those of machines in shared networks.

`192-168-1-20.office` is the machine 192.168.1.20 at the site `office`. Its address is in the range of that site, so it
is also reached where 192.168.1.20 is something else.
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Address, IPv4Network

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.model.ipv4 import network_of
from smeg.model.members import Members
from smeg.model.shares import held_range, holders, member_addresses, shares

Machines = tuple[str, IPv4Network, IPv4Network]
"""A site, a network there, and its range in the mesh."""


class Ipv4Names:
    def __init__(self, mesh: str) -> None:
        self.mesh = network_of(mesh)
        """The IPv4 network of the mesh. Admins can choose another one."""
        self._addresses: Mapping[NodeKey, IPv4Address] = {}
        self._machines: frozenset[Machines] = frozenset()

    def update(self, members: Members, annexes: Mapping[NodeKey, Mapping[str, Annex]]) -> bool:
        """Set the members and their annexes. Returns whether anything has changed."""
        before = self._addresses, self._machines
        self._addresses, shared = member_addresses(self.mesh, members, annexes), shares(members, annexes)
        ranges = holders(shared)
        found = (share for each in shared.values() for share in each)
        self._machines = frozenset(
            (share.site, share.network, part)
            for share in found
            if (part := held_range(self.mesh.network, share, ranges))
        )
        return before != (self._addresses, self._machines)

    def of(self, member: NodeKey) -> tuple[IPv4Address, ...]:
        """The address of a member. Empty if it has none."""
        address = self._addresses.get(member)
        return (address,) if address is not None else ()

    def at_site(self, machine: str, site: str) -> tuple[IPv4Address, ...]:
        """The address of a machine such as `192-168-1-20`."""
        try:
            address = IPv4Address(machine.replace("-", "."))
        except ValueError:
            return ()
        for name, network, part in self._machines:
            if name == site and address in network:
                return (part[int(address) - int(network.network_address)],)
        return ()
