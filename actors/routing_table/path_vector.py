"""Implements a BGP-like path-vector protocol: selects the best route to each prefix, and builds own advertisements.

A bridge advertises into each mesh the prefixes of its other meshes, each with the list of meshes crossed, like an AS
path. A route that crosses one of this node's own meshes is a loop, and is ignored. The shortest route wins. Equally
short routes share the load (`smeg.model.routes.load_balancing`):

- A mesh's prefix has `PARTS` equal *parts*, and a `mask` has a bit for each. Every part gets one route. A node's
  *position* is the part with its address. A bridge has one in each mesh: `near` is that on the side of the prefix, and
  `far` that on the other side.
- A prefix that several members originate is split into subprefixes (*shards*), spread over them by rendezvous hashing.

Packets never loop as long as a change propagates within `HOLD_DOWN`. A node's *distance* to a prefix is the length of
its route, and is always greater than that of its next hop. A feasibility condition keeps this true:

1. A node may switch at once to a route that is not longer than its distance.
2. If only longer routes are left, it withdraws its route, and uses none for `HOLD_DOWN`. By then all nodes know.
3. What it advertised before a restart counts as its distance, too.

A route's hops begin at the prefix, so the last is the next hop. A bridge's hop names a mesh; an originator's does not.
Signatures, and the permissions in certificates, are checked before an advertisement gets here.
"""

from collections.abc import Collection, Iterable, Mapping
from ipaddress import IPv6Network
from itertools import pairwise
from math import inf

from msgspec import Struct, field

from actors.routing_table.probation import held_back
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.routes.advertised_routes import MAX_HOPS, AdvertisedRoute, Advertisement, Advertisements, Hop
from smeg.model.routes.candidate_routes import CandidateRoute
from smeg.model.routes.load_balancing import (
    ALL_PARTS,
    DEFAULT_ROUTE,
    GLOBAL_UNICAST,
    OVERLAY_BITS,
    PARTS,
    bridge_cost,
    choose_exit,
    link_costs,
    prefixes,
    shards,
    tie_breaker,
)
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

HOLD_DOWN = 1.0
"""Seconds without a route before a longer one is used: four times the propagation time in a mesh of thousands."""
_NO_COSTS = (0,) * PARTS


class _OwnMesh(Struct):
    position: int
    bridged: bool
    """Whether this node advertises the mesh to its other bridged meshes, and those to the mesh."""
    advertisements: dict[NodeKey, Advertisements] = field(default_factory=dict)
    """The advertisements of live members, by member."""
    impaired: dict[IPv6Network, frozenset[NodeKey]] = field(default_factory=dict)
    """By prefix, the exit nodes that report a broken uplink or DNS, and the subnet routers that report a silent LAN."""
    on_probation: frozenset[NodeKey] = frozenset()

    def reports_fault(self, node: NodeKey, prefix: IPv6Network) -> bool:
        return node in self.impaired.get(prefix, ())


class _PrefixState(Struct):
    distance: int | None = None
    """None while there is no route."""
    chosen: tuple[CandidateRoute, ...] = ()
    held_until: float | None = None
    """The end of the hold-down."""
    stale_until: float = 0.0
    """Until when an advertisement from before this node's restart may still be in use."""


class PathVector:
    """One routing table of the node `own`. `originated` are its own prefixes, `weight` its share in load balancing."""

    def __init__(self, own: NodeKey, originated: Iterable[IPv6Network] = (), weight: int = 1) -> None:
        self._own = own
        self._weight = weight
        self._originated = frozenset(originated)
        self._is_chained_exit = False
        self._meshes: dict[str, _OwnMesh] = {}
        self._mesh_prefixes: dict[IPv6Network, str] = {}
        self._states: dict[IPv6Network, _PrefixState] = {}
        self.considered: dict[IPv6Network, tuple[CandidateRoute, ...]] = {}
        """For each advertised prefix, the candidates of its last selection."""
        self._dirty: set[IPv6Network] = set()
        """The prefixes whose inputs have changed since the last `recompute`."""
        self._is_all_dirty = False
        self._formerly_own: set[IPv6Network] = set()
        """Prefixes that belonged to an own mesh or were originated here before."""

    def join(self, mesh: str, position: int, bridged: bool) -> None:
        is_new = mesh not in self._meshes
        own_mesh = self._meshes.setdefault(mesh, _OwnMesh(position, bridged))
        if is_new or (own_mesh.position, own_mesh.bridged) != (position, bridged):
            own_mesh.position = position
            own_mesh.bridged = bridged
            self._update_mesh_prefixes()

    def leave(self, mesh: str) -> None:
        own_mesh = self._meshes.pop(mesh, None)
        if own_mesh is None:
            return
        for advertisements in own_mesh.advertisements.values():
            self._dirty.update(advertisements)
        self._formerly_own.add(overlay_prefix(mesh))
        self._update_mesh_prefixes()

    def set_originated(self, originated: Iterable[IPv6Network]) -> None:
        before, self._originated = self._originated, frozenset(originated)
        if before != self._originated:
            self._formerly_own |= before
            self._is_all_dirty = True

    def set_chained_exit(self, is_chained: bool) -> None:
        """A *chained* exit node originates the default route, but also uses another exit node. The caller has to filter
        out the advertisements that would form a loop (`smeg.model.routes.exit_chains`)."""
        self._is_chained_exit = is_chained
        self.recompute_all()

    def set_weight(self, weight: int) -> None:
        self._weight = weight
        self.recompute_all()

    def recompute_all(self) -> None:
        """Make the next `recompute` return all prefixes."""
        self._is_all_dirty = True

    def _update_mesh_prefixes(self) -> None:
        self._mesh_prefixes = {overlay_prefix(mesh): mesh for mesh in self._meshes}
        self._is_all_dirty = True

    def receive(self, mesh: str, node: NodeKey, advertisements: Advertisements) -> None:
        """Set everything that a member advertises now. It is empty if the node is no longer a member, or not alive."""
        own_mesh = self._meshes[mesh]
        before = own_mesh.advertisements.get(node, {})
        if advertisements:
            own_mesh.advertisements[node] = advertisements
        else:
            own_mesh.advertisements.pop(node, None)

        # An unchanged advertisement stays the same object.
        listed = before.keys() | advertisements.keys()
        self._dirty |= {prefix for prefix in listed if before.get(prefix) is not advertisements.get(prefix)}

    def set_impaired_exits(self, mesh: str, exits: frozenset[NodeKey]) -> None:
        """These exit nodes are chosen only if there is no other."""
        self._set_impaired(mesh, DEFAULT_ROUTE, exits)

    def set_impaired_routers(self, mesh: str, by_router: Mapping[NodeKey, Collection[IPv6Network]]) -> None:
        """These subnet routers are chosen for these subnets only if there is no other."""
        impaired_before = self._meshes[mesh].impaired.keys() - {DEFAULT_ROUTE}
        for prefix in impaired_before.union(*by_router.values()):
            routers = frozenset(node for node, subnets in by_router.items() if prefix in subnets)
            self._set_impaired(mesh, prefix, routers)

    def set_on_probation(self, mesh: str, nodes: frozenset[NodeKey]) -> None:
        """These exit nodes and subnet routers get no new traffic while there is another."""
        own_mesh = self._meshes[mesh]
        for node in nodes ^ own_mesh.on_probation:
            self._dirty.update(own_mesh.advertisements.get(node, ()))
        own_mesh.on_probation = nodes

    def _set_impaired(self, mesh: str, prefix: IPv6Network, nodes: frozenset[NodeKey]) -> None:
        impaired = self._meshes[mesh].impaired
        before = impaired.pop(prefix, frozenset())
        if nodes != before:
            self._dirty.add(prefix)
        if nodes:
            impaired[prefix] = nodes

    def restore_distance(self, prefix: IPv6Network, distance: int, until: float) -> None:
        """Restore the distance advertised before this node's restart, which others may rely on until `until`."""
        state = self._states.setdefault(prefix, _PrefixState())
        state.distance = distance if state.distance is None else min(distance, state.distance)
        state.stale_until = until
        self._dirty.add(prefix)

    def recompute(self, schedule: Schedule) -> set[IPv6Network]:
        """Rerun route selection for changed inputs. Returns the prefixes whose route or advertisement may differ."""
        due = {prefix for prefix, state in self._states.items() if schedule.is_due(state.held_until)}
        if self._is_all_dirty:
            due |= self._advertised_prefixes() | self._states.keys() | self._formerly_own

        changed: set[IPv6Network] = set()
        for prefix in sorted(self._dirty | due | self._advertised_inside(self._dirty)):
            state = self._states.setdefault(prefix, _PrefixState())
            before = state.chosen
            self._select(prefix, state, schedule)
            if state.chosen != before:
                changed.add(prefix)
            if not state.chosen and state.held_until is None:
                del self._states[prefix]
        if self._is_all_dirty:
            changed |= due | self._mesh_prefixes.keys() | self._originated

        self._dirty.clear()
        self._formerly_own.clear()
        self._is_all_dirty = False
        return changed

    def _select(self, prefix: IPv6Network, state: _PrefixState, schedule: Schedule) -> None:
        """Choose the shortest routes to a prefix, under the feasibility condition at the top of this module."""
        candidates = self._mark_probation(self.candidates(prefix), state.chosen)
        if candidates or self._advertisements(prefix):
            self.considered[prefix] = tuple(candidates)
        else:
            self.considered.pop(prefix, None)

        routes = _without_last_resorts(candidates, state.chosen)
        shortest = min((len(candidate.route.hops) for candidate in routes), default=None)

        # Only a node that others route through, now or by an advertisement from before its restart, can be in a loop.
        needs_hold_down = self._is_transit() or schedule.now < state.stale_until
        has_worsened = state.distance is not None and (shortest is None or shortest > state.distance)
        if has_worsened and needs_hold_down:
            if state.held_until is None:
                state.held_until = max(schedule.now, state.stale_until) + HOLD_DOWN
            if not schedule.is_due(state.held_until):
                state.chosen = ()
                return

        state.distance = shortest
        state.held_until = None
        shortest_routes = [candidate for candidate in routes if len(candidate.route.hops) == shortest]
        state.chosen = self._split_load(shortest_routes)

    def _mark_probation(
        self, candidates: list[CandidateRoute], in_use: Iterable[CandidateRoute]
    ) -> list[CandidateRoute]:
        """A bridge has no probation, because the nodes at both ends have to choose it at the same time."""
        next_hops = {(each.mesh, each.via) for each in candidates}
        originators = {(each.mesh, each.via) for each in candidates if each.is_originator}
        on_probation = {(mesh, node) for mesh, node in originators if node in self._meshes[mesh].on_probation}
        waiting = held_back(next_hops, on_probation, {(each.mesh, each.via) for each in in_use})
        return [replace(each, is_held_back=True) if (each.mesh, each.via) in waiting else each for each in candidates]

    def candidates(self, prefix: IPv6Network) -> list[CandidateRoute]:
        """All advertised routes to a prefix that are not loops."""
        needs_upstream_exit = self._is_chained_exit and prefix == DEFAULT_ROUTE
        is_local = prefix in self._originated and not needs_upstream_exit
        if is_local or prefix in self._mesh_prefixes:
            return []

        found = []
        for mesh, advertisement in self._eligible_advertisements(prefix):
            for route in advertisement.routes:
                crosses_own_mesh = any(hop.mesh in self._meshes for hop in route.hops)
                if len(route.hops) > MAX_HOPS or crosses_own_mesh:
                    continue
                reports_fault = self._meshes[mesh].reports_fault(route.hops[-1].node, prefix)
                found.append(CandidateRoute(mesh, route, route.mask, reports_fault))
        return found

    def _eligible_advertisements(self, prefix: IPv6Network) -> list[tuple[str, Advertisement]]:
        """The advertisements for a prefix that take part in route selection, each with the mesh in which it came."""
        eligible = self._advertisements(prefix)

        if self._is_transit():
            # Packets that others send through this node may only pass between the meshes that it bridges.
            in_bridged = [(mesh, advertisement) for mesh, advertisement in eligible if self._meshes[mesh].bridged]
            if in_bridged:
                eligible = in_bridged

        # A bridge's route into a mesh beats any node's claim to originate addresses of that mesh.
        into_mesh = [(mesh, advertisement) for mesh, advertisement in eligible if advertisement.leads_to_mesh]
        has_originator = len(into_mesh) < len(eligible)
        if has_originator and self._is_within_a_mesh(prefix):
            return into_mesh
        return eligible

    def _is_within_a_mesh(self, prefix: IPv6Network) -> bool:
        """Whether a prefix lies inside a mesh into which some bridge advertises a route."""
        if prefix.prefixlen < OVERLAY_BITS:
            return False
        overlay = prefix.supernet(new_prefix=OVERLAY_BITS)
        return any(advertisement.leads_to_mesh for _, advertisement in self._advertisements(overlay))

    def _advertisements(self, prefix: IPv6Network) -> list[tuple[str, Advertisement]]:
        found = []
        for mesh, own_mesh in self._meshes.items():
            for by_prefix in own_mesh.advertisements.values():
                advertisement = by_prefix.get(prefix)
                if advertisement is not None:
                    found.append((mesh, advertisement))
        return found

    def _advertised_inside(self, overlays: Iterable[IPv6Network]) -> set[IPv6Network]:
        """The advertised prefixes that lie inside any mesh prefix among `overlays`."""
        mesh_prefixes = {prefix for prefix in overlays if prefix.prefixlen == OVERLAY_BITS}
        if not mesh_prefixes:
            return set()
        longer = (prefix for prefix in self._advertised_prefixes() if prefix.prefixlen > OVERLAY_BITS)
        return {prefix for prefix in longer if prefix.supernet(new_prefix=OVERLAY_BITS) in mesh_prefixes}

    def _advertised_prefixes(self) -> set[IPv6Network]:
        advertised: set[IPv6Network] = set()
        for own_mesh in self._meshes.values():
            for by_prefix in own_mesh.advertisements.values():
                advertised.update(by_prefix)
        return advertised

    def _is_transit(self) -> bool:
        """Whether other nodes may send packets to each other through this node."""
        return sum(own_mesh.bridged for own_mesh in self._meshes.values()) > 1

    def _split_load(self, candidates: list[CandidateRoute]) -> tuple[CandidateRoute, ...]:
        """For each part of a prefix, the cheapest of these equally long routes."""
        if len(candidates) <= 1:
            return tuple(candidates)
        if not self._is_transit() and all(candidate.is_originator for candidate in candidates):
            # All are kept, and `next_hops` spreads the shards over them.
            return tuple(sorted(candidates, key=lambda candidate: (candidate.mesh, candidate.via)))

        costs = [self._costs(candidate) for candidate in candidates]
        masks: dict[int, int] = {}  # By index in `candidates`: the parts for which that one is the cheapest.
        for part, costs_of_part in enumerate(zip(*costs, strict=True)):
            best = costs_of_part.index(min(costs_of_part))
            bit = 1 << part
            if candidates[best].route.mask & bit:
                masks[best] = masks.get(best, 0) | bit
        return tuple(replace(candidates[best], mask=mask) for best, mask in masks.items())

    def _costs(self, candidate: CandidateRoute) -> list[tuple[float, int]]:
        """The (cost, tie-breaker) of a route to each part of a prefix. The cost is infinite for the parts that the
        route does not reach. Both ends of a route compute the same cost.

        It is the sum of the links in each mesh that the route crosses, and of the bridges between them. Only the link
        in the destination's mesh differs from part to part. So of two bridges, each is the cheaper one for some parts.
        """
        hops = candidate.route.hops
        last_link_by_part = link_costs(hops[0].mesh, hops[0].near) if candidate.leads_into_mesh else _NO_COSTS
        transit_links = sum(link_costs(hop.mesh, before.far)[hop.near] for before, hop in pairwise(hops))
        own_link = link_costs(candidate.mesh, hops[-1].far)[self._meshes[candidate.mesh].position]
        # The weight of the originator does not count, because the other end does not know it.
        bridges = sum(bridge_cost(hop.weight) for hop in hops if hop.mesh)
        common = transit_links + own_link + bridges
        tie = sum(tie_breaker(hop.node) for hop in hops)

        costs: list[tuple[float, int]] = []
        for part, last_link in enumerate(last_link_by_part):
            reaches_part = candidate.route.mask & (1 << part)
            cost = last_link + common if reaches_part else inf
            costs.append((cost, tie))
        return costs

    def chosen(self, prefix: IPv6Network) -> tuple[CandidateRoute, ...]:
        """The routes to a prefix that are used; none if it cannot be reached. Each part of the prefix has only one
        route, unless several members originate it. Then `next_hops` chooses among them."""
        state = self._states.get(prefix)
        return state.chosen if state is not None else ()

    def next_hops(self, prefix: IPv6Network, shard_bits: int) -> list[tuple[str, Route]]:
        """The chosen routes as (mesh, next hop route). A prefix that several members originate is split into
        `2**shard_bits` shards, and rendezvous hashing assigns each to one of them."""
        chosen = self.chosen(prefix)
        if not chosen:
            return []

        routes: list[tuple[str, Route]] = []
        if chosen[0].leads_into_mesh:
            for candidate in chosen:
                for subnet in prefixes(prefix, candidate.mask):
                    routes.append((candidate.mesh, Route(subnet, candidate.via, overlay=True)))
            return routes

        if len(chosen) == 1:
            return [(chosen[0].mesh, Route(prefix, chosen[0].via))]

        meshes = {each.via: each.mesh for each in chosen}
        weights = {each.via: each.route.hops[0].weight for each in chosen}
        originators = {shard: choose_exit(self._own, shard, weights) for shard in _hashed_prefixes(prefix, shard_bits)}
        return [(meshes[via], Route(shard, via)) for shard, via in originators.items()]

    def advertisement(self, mesh: str, prefix: IPv6Network) -> Advertisement | None:
        """This node's own advertisement for a prefix in one of its meshes."""
        own_mesh = self._meshes[mesh]
        if prefix in self._originated:
            origin = Hop(mesh="", node=self._own, near=0, far=own_mesh.position, weight=self._weight)
            return Advertisement(prefix, (AdvertisedRoute((origin,)),))
        if not own_mesh.bridged:
            return None

        towards = self._mesh_prefixes.get(prefix)
        if towards is not None:  # The prefix is that of an own mesh, so this node is the first hop.
            if towards == mesh or not self._meshes[towards].bridged:
                return None
            first_hop = self._hop(towards, own_mesh, ALL_PARTS)
            return Advertisement(prefix, (AdvertisedRoute((first_hop,)),))

        routes = []
        for chosen in self.chosen(prefix):
            is_bridged_route = chosen.mesh != mesh and self._meshes[chosen.mesh].bridged
            has_room_for_hop = len(chosen.route.hops) < MAX_HOPS  # Other nodes would reject a route with more hops.
            if is_bridged_route and has_room_for_hop:
                own_hop = self._hop(chosen.mesh, own_mesh, chosen.mask)
                routes.append(AdvertisedRoute((*chosen.route.hops, own_hop)))
        return Advertisement(prefix, tuple(routes)) if routes else None

    def _hop(self, towards: str, into: _OwnMesh, mask: int) -> Hop:
        near = self._meshes[towards].position
        return Hop(mesh=towards, node=self._own, near=near, far=into.position, weight=self._weight, mask=mask)


def _without_last_resorts(routes: list[CandidateRoute], in_use: Iterable[CandidateRoute]) -> list[CandidateRoute]:
    """The routes without a fault. If all have one, those in use, because a switch would only end open connections."""
    healthy = [each for each in routes if not each.is_last_resort]
    if healthy:
        return healthy
    next_hops = {(each.mesh, each.via) for each in in_use}
    still_in_use = [each for each in routes if (each.mesh, each.via) in next_hops]
    return still_in_use or routes


def _hashed_prefixes(prefix: IPv6Network, bits: int) -> Iterable[IPv6Network]:
    """The prefixes that are each assigned to one originator. Of a default route, only global unicast is split."""
    if not bits:
        return [prefix]
    if prefix == DEFAULT_ROUTE:
        return [prefix, *shards(GLOBAL_UNICAST, bits)]
    return shards(prefix, bits)
