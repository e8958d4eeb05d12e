"""Messages about the prefixes that are reached through other members."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Interface, IPv4Network, IPv6Network

from msgspec import Struct, field

from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.routes.advertised_routes import Advertisement
from smeg.model.routes.exit_chains import ExitChain
from smeg.model.routes.shares import Share
from smeg.model.routes.withheld_offers import Withheld


class RoutesChanged(Struct, frozen=True):
    """The routes that were chosen for the interface of one mesh, in addition to the members' own addresses."""

    mesh: str
    routes: tuple[Route, ...]
    own_routes: tuple[Route, ...] = ()
    """The routes for packets from this node's own address in the mesh, if these take another route."""
    ipv4: tuple[Route, ...] = ()
    """The IPv4 networks that are reached through members, as mapped IPv6 prefixes."""
    address: IPv4Interface | None = None
    """This node's IPv4 address, and the IPv4 network of the mesh. None if this node has no IPv4 address there."""
    shares: tuple[Share, ...] = ()
    """The IPv4 networks that this node is to share, with their ranges. Those that are not set up yet are included."""
    beyond: tuple[IPv4Network, ...] = ()
    """The networks that are reached through other members, without their ranges."""
    forbidden: frozenset[IPv6Network] = frozenset()
    """The offers of this node that its certificate or `exportRoutes` do not allow here. IPv4 networks are mapped."""
    ipv4_addresses: Mapping[NodeKey, IPv6Network] = field(default_factory=dict)
    """The IPv4 address of each other member, as a mapped prefix. Empty if this node has none."""
    device_ipv4: Mapping[IPv6Network, IPv6Network] = field(default_factory=dict)
    """The IPv4 address of each device that has one of its own, as a mapped prefix, by the device's IPv6 address."""
    older_ipv4: tuple[IPv4Network, ...] = ()
    """The destinations that do not know these addresses. Empty if there are no such devices."""

    def all_ipv4(self) -> list[Route]:
        """The routes to IPv4 networks, and those to the addresses of members."""
        return [*self.ipv4, *(Route(prefix, member) for member, prefix in self.ipv4_addresses.items())]


class AdvertisementsChanged(Struct, frozen=True):
    """Everything that this node advertises into a mesh. The last hop of each route is this node's own, and not signed
    yet."""

    mesh: str
    advertisements: Mapping[IPv6Network, Advertisement]
    foreign_proofs: Mapping[tuple[str, NodeKey], tuple[bytes, ...]]
    """Certificates for the hops of these routes, by the mesh that the hop crosses and its bridge. They prove that the
    bridge is a member there."""
    number: int = 0
    """The number of this node's IPv4 address; 0 if it needs none."""
    shares: tuple[Share, ...] = ()
    """The IPv4 networks that it shares, with their ranges."""
    ipv4_for_all: bool = False
    """Whether it asks all members to have IPv4 addresses."""
    chain: ExitChain = field(default_factory=ExitChain)
    """The exits that it uses while it is one itself."""
    withheld: Withheld = field(default_factory=dict)
    """The offers that it does not advertise, because they do not work."""
    held_for: Mapping[str, int] = field(default_factory=dict)
    """For how many seconds it has had the number and the ranges that others have published, too."""


class OwnCertificates(Struct, frozen=True):
    """The certificates by which this node is a member of a mesh, issuers first. They prove it to nodes outside the
    mesh."""

    mesh: str
    certificates: tuple[bytes, ...]


class UplinkChanged(Struct, frozen=True):
    """Whether this node reaches the targets that its user has named as a test of its uplink."""

    reached: bool


class NetworksLost(Struct, frozen=True):
    """Networks that this node is to offer, but to which its host has no route. Those of IPv4 are mapped prefixes."""

    networks: frozenset[IPv6Network]


class ExitDegraded(Struct, frozen=True):
    """A sign that this node's exit does not serve its users, who then prefer other exits. `source` is the kind of actor
    that has seen the sign."""

    source: str
    reason: str
    """In words for the other members. Empty if there is no such sign."""
