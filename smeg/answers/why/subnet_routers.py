"""Finds the members that share a network with a certain address, whether this node uses their offers or not."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec import Struct

from smeg.answers.routes.shares import ipv6_shares
from smeg.answers.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.model.host_setup.kernel_routing import Address, Network


class SubnetRouter(Struct, frozen=True):
    view: MeshView
    node: NodeKey
    network: Network
    site: str = ""
    range: Network | None = None

    @property
    def name(self) -> str:
        return self.view.display_name(self.node)

    @property
    def is_dead(self) -> bool:
        return self.node in self.view.pruned

    def prefix_with(self, address: Address) -> Network:
        """The range if the address is in it, and otherwise the network."""
        return self.range if self.range is not None and address in self.range else self.network

    def offer(self, address: Address) -> str:
        """The words that follow the member's name, about one address."""
        if self.prefix_with(address) == self.network:
            return f"shares {self.network}"
        return (
            f"shares {self.network}, whose {_moved(address, self.network)} is {address} in the mapped subnet "
            f"{self.range}"
        )


def subnet_routers_for(views: Iterable[MeshView], address: Address) -> list[SubnetRouter]:
    """The members with this address in a network or in its range, in the order in which their sites get its packets."""
    found = (each for view in views for each in _sharers(view, address.version) if address in each.prefix_with(address))
    return sorted(found, key=lambda each: (-each.prefix_with(address).prefixlen, each.site, each.is_dead))


def mapped_subnet_notes(sharers: Iterable[SubnetRouter], address: Address) -> list[str]:
    """For each site with this address, the address in its range."""
    notes: dict[Network, str] = {}
    for each in sharers:
        if each.range is not None and address not in each.range:
            note = (
                f"{_moved(address, each.range)} in the mapped subnet {each.range} translates to {address} behind "
                f"{each.name}"
            )
            notes.setdefault(each.range, f"{note}, but {each.name} does not answer" if each.is_dead else note)
    return list(notes.values())


def _sharers(view: MeshView, family: int) -> Iterator[SubnetRouter]:
    if family == 6:
        nodes = sorted(view.facts.annexes.keys() & view.table.keys())
        yield from (SubnetRouter(view, node, network) for node in nodes for network in ipv6_shares(view, node))
        return
    for node, shares in view.facts.shares.items():
        yield from (SubnetRouter(view, node, each.network, each.site, view.facts.ranges.get(each)) for each in shares)


def _moved(address: Address, network: Network) -> Address:
    """The address at the same place in another network of the same size."""
    return network[int(address) % network.num_addresses]
