"""The path vector: chooses this node's path to each prefix from the advertisements of bridges, and makes its own.

A bridge advertises into each mesh the prefixes of its other meshes, each with the meshes that the path crosses. A path
that crosses one of this node's own meshes is a loop, and is ignored. The shortest path is used. Between equally short
ones, `smeg.model.load_sharing` chooses for each part of the prefix. But if several members have the prefix behind them,
and no other node depends on the choice, all of these paths are returned.

Packets never go in a circle, not even while news is on its way, as long as the news takes less than `HOLD`. Each node
has a *distance* to a prefix: the number of meshes that its path crosses. A node that sends to another node is always
further away than that one. These rules keep this true:

1. A node may change at once to a path that is not longer than its distance.
2. If only longer paths are left, it first advertises that it has none, and uses none for `HOLD`. By then all nodes
   know. Then it may use a longer path.
3. What it advertised before a restart counts as its distance, too.

Signatures, and the permissions in certificates, are checked before an advertisement gets here.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from ipaddress import IPv6Network
from itertools import pairwise
from math import inf

from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.model.load_sharing import OVERLAY_BITS, PARTS, WHOLE, heft, links, tie
from smeg.model.paths import MAX_HOPS, Advertisement, Advertisements, Hop, MeshPath
from smeg.schedule import Schedule

HOLD = 1.0
"""seconds without a path before a longer one is used. This is four times as long as news takes to reach a mesh of
thousands."""
NO_LINKS = (0,) * PARTS


@dataclass(frozen=True, slots=True)
class Taken:
    """The path that this node uses for some parts of a prefix, and the mesh in which it begins."""

    mesh: str
    path: MeshPath
    mask: int

    @property
    def via(self) -> NodeKey:
        return self.path.hops[-1].node

    @property
    def is_exit(self) -> bool:
        """Whether the next hop has the prefix behind itself."""
        return not self.path.hops[-1].mesh


@dataclass(slots=True)
class Side:
    """One of this node's own meshes."""

    position: int
    """This node's place in the mesh."""
    bridged: bool
    """Whether this node advertises the mesh to its other bridged meshes, and those to the mesh."""
    advertisements: dict[NodeKey, Advertisements] = field(default_factory=dict)
    """The advertisements of live members, by member."""


@dataclass(slots=True)
class _State:
    distance: int | None = None
    """None while there is no path."""
    taken: tuple[Taken, ...] = ()
    held_until: float | None = None
    old_until: float = 0.0
    """Until when an advertisement from before the start of this node may still be in use."""


class PathVector:
    """`behind` are the prefixes behind this node itself."""

    def __init__(self, own: NodeKey, behind: Iterable[IPv6Network] = (), weight: int = 1) -> None:
        self._own = own
        self._weight = weight
        self._behind = frozenset(behind)
        self._sides: dict[str, Side] = {}
        self._overlays: dict[IPv6Network, str] = {}
        """The prefixes of the own meshes."""
        self._states: dict[IPv6Network, _State] = {}
        self._dirty: set[IPv6Network] = set()
        self._topology_changed = False
        """Whether the own meshes, or the prefixes behind this node, have changed since the last `settle`."""
        self._lost: set[IPv6Network] = set()
        """Prefixes that belonged to an own mesh or were behind this node before."""

    # Input.

    def join(self, mesh: str, position: int, bridged: bool) -> None:
        """This node is a member of a mesh, and has this position in it."""
        side = self._sides.get(mesh)
        if side is None:
            self._sides[mesh] = Side(position, bridged)
        elif (side.position, side.bridged) != (position, bridged):
            side.position, side.bridged = position, bridged
        else:
            return
        self._update_overlays()

    def leave(self, mesh: str) -> None:
        side = self._sides.pop(mesh, None)
        if side is not None:
            self._dirty |= {prefix for advertisements in side.advertisements.values() for prefix in advertisements}
            self._lost.add(overlay_prefix(mesh))
            self._update_overlays()

    def set_behind(self, behind: Iterable[IPv6Network]) -> None:
        """Set the prefixes behind this node."""
        before, self._behind = self._behind, frozenset(behind)
        if before != self._behind:
            self._lost |= before
            self._topology_changed = True

    def set_weight(self, weight: int) -> None:
        """Set the weight of this node. All paths and advertisements are made again, even if the weight is the same."""
        self._weight = weight
        self._topology_changed = True

    def _update_overlays(self) -> None:
        self._overlays = {overlay_prefix(mesh): mesh for mesh in self._sides}
        self._topology_changed = True

    def receive(self, mesh: str, node: NodeKey, advertisements: Advertisements) -> None:
        """Set everything that a member advertises now. It is empty if the node is no longer a member, or not alive."""
        side = self._sides[mesh]
        before = side.advertisements.get(node, {})
        if advertisements:
            side.advertisements[node] = advertisements
        else:
            side.advertisements.pop(node, None)
        self._dirty |= {p for p in before.keys() | advertisements.keys() if before.get(p) is not advertisements.get(p)}

    def keep_distance(self, prefix: IPv6Network, distance: int, until: float) -> None:
        """An advertisement from before the start of this node is valid until then. Other nodes use it, so this node has
        to keep to its distance."""
        state = self._states.setdefault(prefix, _State())
        state.distance = distance if state.distance is None else min(distance, state.distance)
        state.old_until = until
        self._dirty.add(prefix)

    # Choosing paths.

    def settle(self, schedule: Schedule) -> set[IPv6Network]:
        """Choose again where something has changed. Returns the prefixes for which this node's path or its
        advertisements may have changed."""
        due = {prefix for prefix, state in self._states.items() if schedule.is_due(state.held_until)}
        if self._topology_changed:
            advertised = {
                prefix
                for side in self._sides.values()
                for advertisements in side.advertisements.values()
                for prefix in advertisements
            }
            due |= advertised | self._states.keys() | self._lost
        changed: set[IPv6Network] = set()
        for prefix in sorted(self._dirty | due | self._within(self._dirty)):
            state = self._states.setdefault(prefix, _State())
            before = state.taken
            self._choose(prefix, state, schedule)
            if state.taken != before:
                changed.add(prefix)
            if not state.taken and state.held_until is None:
                del self._states[prefix]
        if self._topology_changed:
            changed |= due | self._overlays.keys() | self._behind | self._lost
        self._dirty.clear()
        self._lost.clear()
        self._topology_changed = False
        return changed

    def _choose(self, prefix: IPv6Network, state: _State, schedule: Schedule) -> None:
        found = self.candidates(prefix)
        shortest = min((len(taken.path.hops) for taken in found), default=None)
        is_transit = self._is_transit() or schedule.now < state.old_until
        if state.distance is not None and is_transit and (shortest is None or shortest > state.distance):
            if state.held_until is None:
                state.held_until = max(schedule.now, state.old_until) + HOLD
            if not schedule.is_due(state.held_until):
                state.taken = ()
                return
        state.distance, state.held_until = shortest, None
        state.taken = self._share([taken for taken in found if len(taken.path.hops) == shortest])

    def candidates(self, prefix: IPv6Network) -> list[Taken]:
        """All advertised paths to a prefix that are not loops."""
        if prefix in self._behind or prefix in self._overlays:
            return []
        sides = self._sides
        advertisements = [
            (mesh, advertisement)
            for mesh, side in sides.items()
            for advertised in side.advertisements.values()
            if (advertisement := advertised.get(prefix)) is not None
        ]
        if self._is_transit() and any(sides[mesh].bridged for mesh, _ in advertisements):
            # Packets that others send through this node may only pass between the meshes that it bridges.
            advertisements = [(mesh, advertisement) for mesh, advertisement in advertisements if sides[mesh].bridged]
        if any(not advertisement.overlay for _, advertisement in advertisements) and self._is_within_a_mesh(prefix):
            advertisements = [(mesh, advertisement) for mesh, advertisement in advertisements if advertisement.overlay]
        return [
            Taken(mesh, path, path.mask)
            for mesh, advertisement in advertisements
            for path in advertisement.paths
            if len(path.hops) <= MAX_HOPS and not any(hop.mesh in sides for hop in path.hops)
        ]

    def _is_within_a_mesh(self, prefix: IPv6Network) -> bool:
        """Whether a prefix lies in that of a mesh to which there is a proven path. Then nobody can have it behind
        itself."""
        if prefix.prefixlen < OVERLAY_BITS:
            return False
        overlay = prefix.supernet(new_prefix=OVERLAY_BITS)
        advertised = (
            advertisements.get(overlay)
            for side in self._sides.values()
            for advertisements in side.advertisements.values()
        )
        return any(advertisement is not None and advertisement.overlay for advertisement in advertised)

    def _within(self, overlays: Iterable[IPv6Network]) -> set[IPv6Network]:
        """The advertised prefixes that lie inside these."""
        mesh_prefixes = {prefix for prefix in overlays if prefix.prefixlen == OVERLAY_BITS}
        if not mesh_prefixes:
            return set()
        advertised = (
            prefix
            for side in self._sides.values()
            for advertisements in side.advertisements.values()
            for prefix in advertisements
        )
        longer = (prefix for prefix in advertised if prefix.prefixlen > OVERLAY_BITS)
        return {prefix for prefix in longer if prefix.supernet(new_prefix=OVERLAY_BITS) in mesh_prefixes}

    def _is_transit(self) -> bool:
        """Whether other nodes may send packets to each other through this node."""
        return sum(side.bridged for side in self._sides.values()) > 1

    def _share(self, found: list[Taken]) -> tuple[Taken, ...]:
        """For each part of a prefix, the cheapest of these equally long paths."""
        if len(found) <= 1:
            return tuple(found)
        if not self._is_transit() and all(taken.is_exit for taken in found):
            return tuple(sorted(found, key=lambda taken: (taken.mesh, taken.via)))
        costs = [self._costs(taken) for taken in found]
        masks: dict[int, int] = {}
        for part, advertised in enumerate(zip(*costs, strict=True)):
            best = min(range(len(found)), key=advertised.__getitem__)
            if found[best].path.mask >> part & 1:
                masks[best] = masks.get(best, 0) | 1 << part
        taken = [replace(found[best], mask=mask) for best, mask in masks.items()]
        return tuple(sorted(taken, key=lambda one: one.mask & -one.mask))

    def _costs(self, taken: Taken) -> list[tuple[float, int]]:
        """The cost of a path from here to each part of a prefix, infinite for the parts that it does not reach. Both
        ends of a path compute the same cost."""
        path = taken.path
        first, ties = path.hops[0], sum(tie(hop.node) for hop in path.hops)
        ends = links(first.mesh, first.near) if first.mesh else NO_LINKS
        beyond = sum(links(hop.mesh, before.far)[hop.near] for before, hop in pairwise(path.hops))
        beyond += links(taken.mesh, path.hops[-1].far)[self._sides[taken.mesh].position]
        # The weight of a node with the prefix behind itself does not count, because the other end does not know it.
        beyond += sum(heft(hop.weight) for hop in path.hops if hop.mesh)
        return [(end + beyond if path.mask >> part & 1 else inf, ties) for part, end in enumerate(ends)]

    # Output.

    def prefixes(self) -> list[IPv6Network]:
        """All advertised prefixes, sorted."""
        advertised = (
            advertisements for side in self._sides.values() for advertisements in side.advertisements.values()
        )
        return sorted({prefix for advertisements in advertised for prefix in advertisements})

    def taken(self, prefix: IPv6Network) -> tuple[Taken, ...]:
        """The paths to a prefix that are used; none if it cannot be reached. Each part of the prefix has only one path,
        except if several exits lead to it. Then the caller chooses one of them."""
        state = self._states.get(prefix)
        return state.taken if state is not None else ()

    def advertisement(self, mesh: str, prefix: IPv6Network) -> Advertisement | None:
        """This node's own advertisement for a prefix in one of its meshes."""
        side = self._sides[mesh]
        if prefix in self._behind:
            return Advertisement(prefix, (MeshPath((Hop("", self._own, 0, side.position, self._weight),)),))
        if not side.bridged:
            return None
        towards = self._overlays.get(prefix)
        if towards is not None:
            beyond = towards != mesh and self._sides[towards].bridged
            return Advertisement(prefix, (MeshPath((self._hop(towards, side, WHOLE),)),)) if beyond else None
        known = (taken for taken in self.taken(prefix) if taken.mesh != mesh and self._sides[taken.mesh].bridged)
        # Other nodes would reject a path with more hops.
        onward = [taken for taken in known if len(taken.path.hops) < MAX_HOPS]
        paths = tuple(MeshPath((*taken.path.hops, self._hop(taken.mesh, side, taken.mask))) for taken in onward)
        return Advertisement(prefix, paths) if paths else None

    def _hop(self, towards: str, into: Side, mask: int) -> Hop:
        return Hop(towards, self._own, self._sides[towards].position, into.position, self._weight, mask)
