"""The core of the routing table: chooses the routes of all meshes, and what this node advertises in each.

`handle` stores the snapshots of each mesh in its `RoutedMesh`. Then `act` takes these steps:

1. `_receive` verifies the advertisements in the members' annexes, and passes the valid ones to the `PathVector`. The
   advertisements of a member that counts as dead are left out, so the death of a bridge is like a withdrawal.
2. The `PathVector` chooses the shortest routes. To prevent loops, it waits a second before it takes a longer one.
3. `RoutesChanged` gives the routes to the Device actor, which sets them in WireGuard and the kernel.
4. `AdvertisementsChanged` gives this node's own advertisements to `smeg.local`, which signs and publishes them.

A node in several meshes has an address in each. Packets from its address in a mesh have to take the route that an
ordinary member of that mesh with this address would take, because other nodes accept them only on that route. So there
is one table for forwarded packets, and another one for each address. The table for an address knows only that mesh, and
this node's own advertisements in it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Container, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv6Network

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_prefix
from smeg.documents.annexes import Annex
from smeg.documents.certificates import Grant
from smeg.documents.keys import NodeKey
from smeg.documents.verifier import Verifier
from smeg.errors import Problem, RemoteError
from smeg.model.advertised_routes import MAX_NAME, AdvertisedRoute, Advertisement, memberships
from smeg.model.ipv4 import network_of
from smeg.model.load_sharing import part_of
from smeg.model.route_policy import RoutePolicy
from smeg.model.shares import reached
from smeg.routing.advertisement_labels import advertised, read_advertisement
from smeg.routing.path_vector import PathVector
from smeg.routing.problems import advertise_refused, bridged_around, name_doubled
from smeg.routing.received_advertisements import AFTER_START
from smeg.routing.routed_mesh import RoutedMesh
from smeg.schedule import Schedule, Scheduled

GRACE = 3.0
"""seconds after the start of a mesh in which nothing is advertised there while other meshes are still starting.
Otherwise a restarted daemon would withdraw its advertisements and then make them again."""
WITHDRAWN_WITHIN = max(GRACE, AFTER_START) + 0.2
"""seconds after the start within which old advertisements are withdrawn."""
MOST_PROBLEMS = 8
"""problems of one mesh that are reported at a time."""
EXPIRY_EVERY = 60.0
"""seconds between two checks whether certificates of other meshes have expired, by the wall clock."""


class RoutingTable(Scheduled):
    """`wall` returns seconds since 1970."""

    def __init__(
        self, own: NodeKey, policy: RoutePolicy, wall: Callable[[], int], verifier: Verifier | None = None
    ) -> None:
        self._own = own
        self._policy = policy
        self._wall = wall
        self._verifier = verifier or Verifier()
        self._meshes: dict[str, RoutedMesh] = {}
        self._uplink_works = False
        self._behind = frozenset() if policy.probed else policy.behind
        """The prefixes behind this node that it can reach now."""
        self._lost: frozenset[IPv6Network] = frozenset()
        """Networks behind this node to which its host has no route."""
        self._table = PathVector(own, self._behind, policy.weight)
        self._changed_meshes: set[str] = set()
        """The meshes whose input has changed."""
        self._overlays: frozenset[IPv6Network] = frozenset()
        self._version = 0
        self._expiry_at: float | None = None
        self._bridged_by_others: frozenset[tuple[str, str]] = frozenset()

    # The interface of a core.

    def begin(self, now: float) -> list[Message]:
        return []

    def handle(self, message: Message, now: float) -> list[Message]:
        match message:
            case m.MembersChanged():
                self._mark_changed(message.mesh).received.members = message.members
            case m.LivenessChanged():
                routed = self._mark_changed(message.mesh)
                routed.received.set_pruned(message.pruned, now)
                routed.ipv4.set_down(message.down, now)
            case m.AnnexesChanged():
                routed = self._mark_changed(message.mesh)
                routed.received.annexes = message.annexes
                if not routed.has_restored_distances:
                    routed.has_restored_distances = True
                    self._restore_distances(message.annexes.get(self._own, {}), now)
            case m.AuthorityChanged(mesh):
                self._mark_changed(mesh).ipv4_network = network_of(mesh, message.admin_documents.values())
            case m.OwnCertificates():
                self._mark_changed(message.mesh).own_certificates = message.certificates
                for routed in self._meshes.values():
                    # The published advertisements may lack these certificates.
                    routed.must_publish = True
            case m.MeshStarted():
                routed = self._mark_changed(message.mesh)
                routed.name = message.name
                if routed.started_at is None:
                    routed.started_at = now
                return self._set_policies()
            case m.MeshStopped():
                self._meshes.pop(message.mesh, None)
                self._table.leave(message.mesh)
                for routed in self._meshes.values():
                    routed.withdraw_routes_through(message.mesh)
                return self._set_policies()
            case m.UplinkChanged():
                self._uplink_works = message.reached
                self._update_behind()
            case m.NetworksLost():
                self._lost = message.networks
                self._changed_meshes |= self._meshes.keys()
                self._update_behind()
            case m.Reconfigured():
                return self._reconfigure(message.routes)
        return []

    def act(self, schedule: Schedule) -> list[Message]:
        out = self._receive_all(schedule.now)
        self._changed_meshes = self._meshes_to_recheck(schedule)
        out += self._check_bridges()
        self._update_own_tables()
        self._update_routes(self._table.settle(schedule))
        for routed in self._meshes.values():
            routed.update_own_routes(schedule, self._policy.shard_bits)
        meshes = sorted(self._meshes)
        for mesh in meshes:
            out += self._send_routes(mesh, schedule)
        for mesh in meshes:
            out += self._send_advertisements(mesh, schedule)
            out += self._meshes[mesh].alarms()
            out += self._report_problems(mesh)
        return out

    def _reconfigure(self, policy: RoutePolicy) -> list[Message]:
        # If probing is only turned on now, the uplink counts as working until a probe fails.
        if not (self._policy.probed and policy.probed):
            self._uplink_works = True
        for routed in self._meshes.values():
            if policy.ipv4_for_all != self._policy.ipv4_for_all:
                routed.must_publish = True
            if routed.own_table is not None:
                routed.own_table.recompute_all()
        self._policy = policy
        self._changed_meshes |= self._meshes.keys()
        self._update_behind()
        self._table.set_weight(policy.weight)
        return self._set_policies()

    def _restore_distances(self, own: Mapping[str, Annex], now: float) -> None:
        """Take over the distances in this node's advertisements from before its start. Other nodes use them until they
        are withdrawn."""
        for prefix, annex in advertised(own).items():
            with suppress(RemoteError):
                self._table.restore_distance(
                    prefix, read_advertisement(prefix, annex).length - 1, now + WITHDRAWN_WITHIN
                )

    def _update_behind(self) -> None:
        reached = self._uplink_works or not self._policy.probed
        self._behind = self._policy.behind - self._lost if reached else frozenset()
        for table in self._tables():
            table.set_behind(self._behind)

    def _tables(self) -> list[PathVector]:
        return [self._table, *(routed.own_table for routed in self._meshes.values() if routed.own_table is not None)]

    @property
    def path_vector(self) -> PathVector:
        """The path vector for forwarded packets, for inspection."""
        return self._table

    def _mark_changed(self, mesh: str) -> RoutedMesh:
        """Mark a mesh as changed, and return it."""
        self._changed_meshes.add(mesh)
        if mesh not in self._meshes:
            self._meshes[mesh] = RoutedMesh(mesh, self._own, self._verifier)
        return self._meshes[mesh]

    def _set_policies(self) -> list[Message]:
        """Find the policy of each mesh."""
        ambiguous = _ambiguous_names(self._meshes.values(), self._policy.meshes)
        for mesh, routed in self._meshes.items():
            policy = self._policy.of(mesh, "" if mesh in ambiguous else routed.name)
            if policy != routed.policy:
                routed.policy = policy
                self._changed_meshes.add(mesh)
        return [
            m.Alarm(mesh, name_doubled(routed.name, mesh)) for mesh, routed in self._meshes.items() if mesh in ambiguous
        ]

    def _meshes_to_recheck(self, schedule: Schedule) -> set[str]:
        """The meshes whose advertisements have to be checked again now, although nothing has come from them."""
        if self._expiry_at is None and any(routed.may_expire for routed in self._meshes.values()):
            self._expiry_at = schedule.now + EXPIRY_EVERY
        if schedule.is_due(self._expiry_at):
            # Check all certificates even if none has expired, because the wall clock may have been set back.
            self._expiry_at = None
            return set(self._meshes)
        return {
            mesh for mesh, routed in self._meshes.items() if routed.is_member and schedule.is_due(routed.next_check())
        }

    # Received advertisements.

    def _receive_all(self, now: float) -> list[Message]:
        """Check the advertisements in the meshes that have changed."""
        overlays = frozenset(map(overlay_prefix, self._meshes))
        if overlays != self._overlays:
            # No route may cover an own mesh, so joining or leaving one affects all others.
            self._overlays = overlays
            self._changed_meshes |= self._meshes.keys()
        out: list[Message] = []
        for mesh in sorted(self._changed_meshes & self._meshes.keys()):
            out += self._receive(mesh, now)
        if any(routed.received.proofs_changed for routed in self._meshes.values()):
            for routed in self._meshes.values():
                routed.received.proofs_changed = False
                # Advertisements that are passed on may need the new certificates.
                routed.must_publish = True
        return out

    def _receive(self, mesh: str, now: float) -> list[Message]:
        routed = self._meshes[mesh]
        if not routed.is_member:
            return []
        routed.position = part_of(routed.received.members[self._own].address)
        self._table.join(mesh, routed.position, routed.policy.bridge)
        routed.update_static_clients(self._wall())
        routed.update_ipv4(reached(self._policy.shares, self._lost), self._policy.ipv4, now)
        changed = routed.received.update(routed.policy, self._overlays, self._grant, self._wall(), now)
        for node, advertisements in changed.items():
            self._table.receive(mesh, node, advertisements)
            if routed.own_table is not None:
                routed.own_table.receive(mesh, node, advertisements)
        problems, routed.received.problems = routed.received.problems, []
        return [m.Alarm(mesh, problem) for problem in problems]

    def _grant(self, mesh: str, node: NodeKey) -> Grant | None:
        """The permissions of a member of one of this node's own meshes."""
        routed = self._meshes.get(mesh)
        return routed.grant(node) if routed is not None else None

    def _check_bridges(self) -> list[Message]:
        """Raise an alarm when other nodes begin to bridge meshes that this node keeps apart."""
        before, self._bridged_by_others = self._bridged_by_others, _bridged_by_others(self._meshes.values())
        return [m.Alarm(pair[0], self._bridge_problem(*pair)) for pair in sorted(self._bridged_by_others - before)]

    def _bridge_problem(self, apart: str, bridged: str) -> Problem:
        return bridged_around(self._meshes[apart].name, self._meshes[bridged].name)

    def _update_own_tables(self) -> None:
        """If this node has several addresses, keep a table for each of them."""
        joined = [routed for routed in self._meshes.values() if routed.position is not None]
        for routed in joined:
            routed.update_own_table(self._behind, has_other_addresses=len(joined) > 1)

    # Routes and own advertisements.

    def _update_routes(self, changed: Iterable[IPv6Network]) -> None:
        """Update the routes to these prefixes, and the advertisements for them."""
        for prefix in sorted(changed):
            routes = self._table.next_hops(prefix, self._policy.shard_bits)
            for mesh, routed in self._meshes.items():
                if routed.position is None:
                    continue
                routed.set_routes(prefix, tuple(route for via, route in routes if via == mesh))
                self._update_advertisement(routed, prefix)

    def _update_advertisement(self, routed: RoutedMesh, prefix: IPv6Network) -> None:
        advertisement = self._table.advertisement(routed.id, prefix)
        if advertisement is None:
            routed.refused.discard(prefix)
        elif routed.may_advertise(advertisement):
            advertisement = self._with_names(advertisement, routed)
        else:
            advertisement = None
        routed.set_advertisement(prefix, advertisement)

    def _with_names(self, advertisement: Advertisement, routed: RoutedMesh) -> Advertisement:
        """Add the names of this node and of the mesh that the route crosses. People in other meshes cannot find them
        out."""
        own = routed.received.members[self._own].record.name
        routes = []
        for route in advertisement.routes:
            *before, last = route.hops
            crossed = self._meshes[last.mesh].name if last.mesh else ""
            routes.append(AdvertisedRoute((*before, replace(last, name=own[:MAX_NAME], mesh_name=crossed[:MAX_NAME]))))
        return Advertisement(advertisement.prefix, tuple(routes))

    # Messages.

    def _send_routes(self, mesh: str, schedule: Schedule) -> list[Message]:
        routed = self._meshes[mesh]
        if not schedule.is_due(routed.routes_due_at()):
            return []
        self._version += 1
        return [routed.routes_message(self._version, schedule.now)]

    def _unsent_routes(self) -> frozenset[IPv6Network]:
        """Prefixes whose new routes have not been sent to all interfaces yet."""
        return frozenset().union(*(routed.unsent_routes for routed in self._meshes.values()))

    def _send_advertisements(self, mesh: str, schedule: Schedule) -> list[Message]:
        """Publish new advertisements after the interfaces have got the routes, because other nodes use an advertised
        route at once. Withdrawals do not wait."""
        routed = self._meshes[mesh]
        if routed.position is None:
            return []
        unsent = self._unsent_routes() if routed.unpublished else frozenset()
        ready = [prefix for prefix in routed.unpublished if prefix not in unsent or prefix not in routed.advertisements]
        if not (ready or routed.must_publish) or not self._may_publish(routed, schedule):
            return []
        self._version += 1
        advertisements = routed.publish(ready)
        return [
            m.AdvertisementsChanged(
                mesh,
                self._version,
                advertisements,
                self._hop_proofs(mesh, advertisements.values()),
                routed.ipv4.number,
                routed.ipv4.shares,
                self._policy.ipv4_for_all,
            )
        ]

    def _hop_proofs(
        self, into: str, advertisements: Iterable[Advertisement]
    ) -> dict[tuple[str, NodeKey], tuple[bytes, ...]]:
        """The certificates that prove the hops of advertisements to the members of `into`, by mesh and bridge."""
        proofs: dict[tuple[str, NodeKey], tuple[bytes, ...]] = {}
        for route in (route for advertisement in advertisements for route in advertisement.routes):
            for mesh, node in memberships(route, into):
                if node == self._own:
                    proofs[mesh, node] = self._meshes[mesh].own_certificates
                elif (mesh, node) not in proofs:
                    *_, advertiser, own = route.hops
                    proofs[mesh, node] = self._meshes[own.mesh].received.certificates(advertiser.node, mesh, node)
        return proofs

    def _report_problems(self, mesh: str) -> list[Message]:
        """Report the present problems if they have changed, but no more than a person would read."""
        routed = self._meshes[mesh]
        found = [advertise_refused(prefix) for prefix in sorted(routed.refused)]
        found += [advertise_refused(network) for network in sorted(routed.ipv4.refused)]
        found += [
            self._bridge_problem(apart, other) for apart, other in sorted(self._bridged_by_others) if apart == mesh
        ]
        if mesh in _ambiguous_names(self._meshes.values(), self._policy.meshes):
            found.append(name_doubled(routed.name, mesh))
        problems = (*found, *routed.received.refused())[:MOST_PROBLEMS]
        if problems == routed.problems:
            return []
        routed.problems = problems
        self._version += 1
        return [m.RouteProblems(mesh, self._version, problems)]

    def _may_publish(self, routed: RoutedMesh, schedule: Schedule) -> bool:
        """Whether all meshes have started, or `GRACE` is over."""
        assert routed.started_at is not None
        starting = any(each.position is None for each in self._meshes.values())
        return not starting or schedule.is_due(routed.started_at + GRACE)


def _ambiguous_names(meshes: Collection[RoutedMesh], configured: Container[str]) -> frozenset[str]:
    """The ids of the meshes that share a name for which there are settings. These apply to neither mesh, because the
    founder of a mesh can choose any name."""
    names = Counter(mesh.name for mesh in meshes)
    return frozenset(mesh.id for mesh in meshes if mesh.name and names[mesh.name] > 1 and mesh.name in configured)


def _bridged_by_others(meshes: Collection[RoutedMesh]) -> frozenset[tuple[str, str]]:
    """The pairs of meshes that other nodes bridge, but this node does not: a mesh that it keeps apart, and one that it
    bridges. This node cannot tell their packets apart when both pass through it."""
    joined = [mesh for mesh in meshes if mesh.position is not None]
    apart = {mesh.id for mesh in joined if not mesh.policy.bridge}
    bridged = [mesh for mesh in joined if mesh.policy.bridge]
    if not apart or len(bridged) < 2:
        return frozenset()
    return frozenset(
        (hop.mesh, mesh.id)
        for mesh in bridged
        for advertisements in mesh.received.valid().values()
        for advertisement in advertisements.values()
        for route in advertisement.routes
        for hop in route.hops
        if hop.mesh in apart
    )
