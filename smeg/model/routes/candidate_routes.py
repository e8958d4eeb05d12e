"""Defines a candidate route, which the routing table chooses from, and `routes` and `why` report on."""

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.model.routes.advertised_routes import AdvertisedRoute


class CandidateRoute(Struct, frozen=True):
    """An advertised route that this node can use for some parts of a prefix, and the mesh in which it begins."""

    mesh: str
    route: AdvertisedRoute
    mask: int
    reports_fault: bool = False
    """Whether the next hop reports a fault of this prefix."""
    is_held_back: bool = False
    """Whether the next hop has only just come back after an outage."""

    @property
    def is_last_resort(self) -> bool:
        return self.reports_fault or self.is_held_back

    @property
    def via(self) -> NodeKey:
        return self.route.hops[-1].node

    @property
    def is_originator(self) -> bool:
        """Whether the next hop originates the prefix, as a subnet router or an exit node does."""
        return not self.route.hops[-1].mesh

    @property
    def leads_into_mesh(self) -> bool:
        return bool(self.route.hops[0].mesh)
