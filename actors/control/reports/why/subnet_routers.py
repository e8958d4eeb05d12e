"""Finds the subnet routers whose subnets contain an address, whether or not this node uses their routes."""

from collections.abc import Iterable, Iterator

from msgspec import Struct

from actors.control.reports.routes.shares import ipv6_shares
from actors.control.reports.routes.withheld_offers import last_resort_reasons
from actors.control.reports.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.host_setup.kernel_routing import Address, Network
from smeg.model.routes.route_policy import RoutePolicy
from smeg.util.prefixes import is_within


class SubnetRouter(Struct, frozen=True):
    view: MeshView
    node: NodeKey
    network: Network
    site: str = ""
    """The name that tells equal IPv4 subnets at different locations apart. The first in sort order gets the traffic."""
    mapped: Network | None = None
    """The alias of `network` under 1:1 NAT, if it has one."""

    @property
    def name(self) -> str:
        return self.view.display_name(self.node)

    @property
    def is_pruned(self) -> bool:
        return self.node in self.view.pruned

    @property
    def carries_mapped_subnet(self) -> bool:
        """Whether this node's route to `mapped` leads to this router, and not to another one of its site."""
        routes = self.view.routes.ipv4 if self.view.routes is not None else ()
        return any(route.via == self.node and unmapped(route.prefix) == self.mapped for route in routes)

    def is_declined(self, prefix: Network, policy: RoutePolicy) -> bool:
        """Whether `importRoutes` declines the real or the mapped subnet. It has no say inside the mesh's network."""
        is_in_mesh = is_within(prefix, [self.view.facts.network])
        return not is_in_mesh and not policy.of(self.view.id, self.view.name).imports.permits(prefix)

    def prefix_with(self, address: Address) -> Network:
        return self.mapped if self.mapped is not None and address in self.mapped else self.network

    def describe_share(self, address: Address) -> str:
        """A phrase such as "shares 192.168.1.0/24", which also explains the mapping if the address is a mapped one."""
        if self.prefix_with(address) == self.network:
            return f"shares {self.network}"
        real = _translate(address, self.network)
        return f"shares {self.network}, whose {real} is {address} in the mapped subnet {self.mapped}"


def subnet_routers_for(views: Iterable[MeshView], address: Address) -> list[SubnetRouter]:
    """The routers whose real or mapped subnet contains the address, sorted by longest prefix, site and liveness."""
    routers = (each for view in views for each in _subnet_routers(view, address.version))
    found = (each for each in routers if address in each.prefix_with(address))
    return sorted(found, key=lambda each: (-each.prefix_with(address).prefixlen, each.site, each.is_pruned))


def mapped_subnet_notes(routers: Iterable[SubnetRouter], address: Address, policy: RoutePolicy) -> list[str]:
    """For each site whose subnet contains the address, a note with the mapped address, if this host may use that."""
    notes: dict[Network, str] = {}
    for each in routers:
        if each.mapped is None or address in each.mapped:
            continue
        if each.view.ipv4_clash is None and not each.is_declined(each.mapped, policy):
            alias = _translate(address, each.mapped)
            note = f"{alias} in the mapped subnet {each.mapped} translates to {address} behind {each.name}"
            if each.is_pruned:
                note += f", but {each.name} does not answer"
            if each.mapped not in notes or each.carries_mapped_subnet:
                notes[each.mapped] = note
    return list(notes.values())


def last_resort_notes(routers: Iterable[SubnetRouter]) -> list[str]:
    """A note for each of these routers that reports a fault of its subnet."""
    notes = []
    for each in routers:
        if reason := last_resort_reasons(each.view).get((each.node, each.network)):
            notes.append(f"{each.name} is only a last resort for {each.network}: {reason}")
    return notes


def _subnet_routers(view: MeshView, family: int) -> Iterator[SubnetRouter]:
    if family == 6:
        for node in sorted(view.facts.annexes.keys() & view.table.keys()):
            for network in ipv6_shares(view, node):
                yield SubnetRouter(view, node, network)
        return

    for node in view.facts.shares:  # The IPv4 subnets.
        for share in view.subnets_of(node):
            yield SubnetRouter(view, node, share.network, site=share.site, mapped=view.facts.mapped_subnets.get(share))


def _translate(address: Address, network: Network) -> Address:
    """The address with the same host part in another network of the same size."""
    return network[int(address) % network.num_addresses]
