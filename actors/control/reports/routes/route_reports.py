"""Lists the advertised routes for `smeg-cli routes`: which are in use, and why those were chosen.

The routing table has reported both the candidates (`RoutesDecided`) and the routes in use (`RoutesChanged`). In a row,
`path` lists the meshes that a route crosses, `parts` the prefixes that are installed for it, and `rule` the reason in
words. `offers` are this node's own advertisements.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network

from msgspec import Struct, field

from actors.control.reports.shared.mesh_view import MeshView
from smeg import messages as m
from smeg.commands.routes import OfferRow, RouteList, RouteRow
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import node_id, overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.routes.advertised_routes import AdvertisedRoute, Hop
from smeg.model.routes.candidate_routes import CandidateRoute
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.routes.load_balancing import is_part_of_default
from smeg.model.routes.problems import GUESTS_DO_NOT_BRIDGE
from smeg.model.routes.route_policy import RoutePolicy

Views = Mapping[str, MeshView]


class RouteReports(Struct, frozen=True):
    own: NodeKey
    views: Views
    """By mesh id."""
    decided: m.RoutesDecided
    policy: RoutePolicy
    wall: int
    """Unix time."""
    _routes_by_prefix: dict[str, dict[IPv6Network, list[Route]]] = field(default_factory=dict)
    """A cache for `_installed_routes`, by mesh id and advertised prefix."""

    def routes(self, only: MeshView | None) -> RouteList:
        """A row for each route that members advertise, and for each prefix that this node advertises itself."""
        views = [only] if only is not None else list(self.views.values())
        rows = [self._own_mesh_row(view) for view in views]
        for prefix in sorted(self.decided.candidates):
            candidates = self.ranked(prefix)
            listed = (each for each in candidates if only is None or each.mesh == only.id)
            rows += [self._candidate_row(prefix, each, candidates) for each in listed]
        for view in views:
            rows += self._ignored_rows(view)
        return {"routes": rows, "offers": [row for view in views for row in self._advertisement_rows(view)]}

    def _own_mesh_row(self, view: MeshView) -> RouteRow:
        rule = "this node is in the mesh"
        if self.unused_in(view).is_barred_from_bridging:
            rule += f" as a guest, and {GUESTS_DO_NOT_BRIDGE}"
        return {
            "mesh": view.name,
            "prefix": str(overlay_prefix(view.id)),
            "via": None,
            "node": None,
            "path": [view.name],
            "bridges": [],
            "state": "chosen",
            "parts": [str(overlay_prefix(view.id))],
            "rule": rule,
        }

    def _candidate_row(
        self, prefix: IPv6Network, candidate: CandidateRoute, candidates: list[CandidateRoute]
    ) -> RouteRow:
        view = self.views[candidate.mesh]
        installed = [route.prefix for route in self._installed_routes(view, prefix) if route.via == candidate.via]
        state, rule = self.state_and_rule(prefix, candidate, candidates, is_used=bool(installed))
        return {**self._row(view, prefix, candidate.route, state, rule), "parts": [str(each) for each in installed]}

    def _ignored_rows(self, view: MeshView) -> Iterable[RouteRow]:
        for advertisement, reason in self.unused_in(view).ignored:
            yield self._row(view, advertisement.prefix, advertisement.routes[0], "ignored", reason)

    def _row(self, view: MeshView, prefix: IPv6Network, route: AdvertisedRoute, state: str, rule: str) -> RouteRow:
        via = route.hops[-1].node
        return {
            "mesh": view.name,
            "prefix": str(prefix),
            "via": view.display_name(via),
            "node": node_id(via),
            "path": [view.name, *(self.mesh_name(hop) for hop in reversed(route.hops) if hop.mesh)],
            "bridges": [self.bridge_name(view, hop) for hop in reversed(route.hops)],
            "state": state,
            "parts": [],
            "rule": rule,
        }

    def state_and_rule(
        self, prefix: IPv6Network, candidate: CandidateRoute, candidates: list[CandidateRoute], *, is_used: bool
    ) -> tuple[str, str]:
        """The state of one of the routes to a prefix, and the reason in words. An installed route is `chosen`. Any
        other is `longer` than the shortest, `standby` if as short as another, or else `waiting` to be installed."""
        state_if_unused, reason = _unused_state_and_reason(candidate, candidates)
        state = "chosen" if is_used else state_if_unused
        view = self.views[candidate.mesh]
        if is_part_of_default(prefix) and self.policy.of(view.id, view.name).exit:
            return state, "this node is set to use only this exit node"
        return state, reason

    def _advertisement_rows(self, view: MeshView) -> Iterable[OfferRow]:
        advertised = view.advertisements.advertisements if view.advertisements is not None else {}
        for prefix, advertisement in sorted(advertised.items()):
            hops = advertisement.routes[0].hops
            meshes = [self.mesh_name(hop) for hop in reversed(hops) if hop.mesh]
            # A route begins either in a mesh, or at the subnet router or exit node that originates it.
            behind = "" if hops[0].mesh else f"behind {hops[0].name}"
            yield {"mesh": view.name, "prefix": str(prefix), "path": meshes, "behind": behind}

    def unused_in(self, view: MeshView) -> m.UnusedOffers:
        return self.decided.unused.get(view.id, m.UnusedOffers())

    def ranked(self, prefix: IPv6Network) -> list[CandidateRoute]:
        """All routes to a prefix, the shorter ones first, then by mesh and member."""
        # The routing table may not know yet that a mesh has stopped.
        found = (each for each in self.decided.candidates.get(prefix, ()) if each.mesh in self.views)
        return sorted(found, key=lambda candidate: (len(candidate.route.hops), candidate.mesh, candidate.via))

    def _installed_routes(self, view: MeshView, prefix: IPv6Network) -> list[Route]:
        """The installed routes of a mesh for a prefix. Load balancing splits a prefix into more specific routes."""
        if view.id not in self._routes_by_prefix:
            self._routes_by_prefix[view.id] = self._by_prefix(filter(_carries_traffic, view.chosen_routes))
        return self._routes_by_prefix[view.id].get(prefix, [])

    def _by_prefix(self, routes: Iterable[Route]) -> dict[IPv6Network, list[Route]]:
        """Group the routes by the longest advertised prefix that contains them."""
        advertised = self.decided.candidates.keys()
        lengths = sorted({prefix.prefixlen for prefix in advertised}, reverse=True)
        found: dict[IPv6Network, list[Route]] = {}
        for route in routes:
            wider = (route.prefix.supernet(new_prefix=length) for length in lengths if length <= route.prefix.prefixlen)
            longest = next((prefix for prefix in wider if prefix in advertised), route.prefix)
            found.setdefault(longest, []).append(route)
        return found

    def mesh_name(self, hop: Hop) -> str:
        view = self.views.get(hop.mesh)
        if view is not None:
            return view.name
        return hop.mesh_name or hop.mesh[:SHORT_ID_LENGTH]

    def bridge_name(self, view: MeshView, hop: Hop) -> str:
        if hop.name and hop.node not in view.table:
            return hop.name
        return view.display_name(hop.node)


def _carries_traffic(route: Route) -> bool:
    """False for the route that takes only DNS queries to a second exit node, while the daemon of the first is down."""
    return route.prefix.network_address not in EXIT_DNS_IPS


def _unused_state_and_reason(candidate: CandidateRoute, candidates: list[CandidateRoute]) -> tuple[str, str]:
    """The state that a route has while it is not installed, and how it compares with the other routes."""
    if candidate.reports_fault:
        return "standby", "a last resort, because its next hop reports a fault"
    if candidate.is_held_back:
        return "standby", "a last resort, because its next hop has only just come back"
    healthy = [other for other in candidates if not other.is_last_resort]
    if len(healthy) == 1 and len(candidates) > 1:
        return "waiting", "the only route that is no last resort"

    lengths = [len(other.route.hops) for other in healthy]
    shortest = min(lengths)
    length = len(candidate.route.hops)
    if length > shortest:
        return "longer", f"crosses {_count_meshes(length)}; the shortest route crosses {_count_meshes(shortest)}"
    if len(healthy) == 1:
        return "waiting", "the only route"

    ties = lengths.count(shortest)
    if ties == 1:
        return "waiting", f"the shortest of {len(healthy)} routes, across {_count_meshes(shortest)}"
    method = "rendezvous hashing spreads the nodes" if candidate.is_originator else "hashing spreads the addresses"
    return "standby", f"one of {ties} equally short routes; {method} over them"


def _count_meshes(hops: int) -> str:
    return "one mesh" if hops == 1 else f"{hops} meshes"
