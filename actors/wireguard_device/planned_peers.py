"""Updates the desired state of an interface incrementally: only the members that a change affects are recomputed.

The result is always equal to that of `desired_state.py`. *Neighbours* are the members with a tunnel. A change affects

- the members whose records, liveness, endpoints, routes or path states (`View` describes these) have changed;
- the members that have agreed with this node to use one of these as their relay;
- on a peer: the clients whose relay or standby relay is one of these. A peer that joins or returns may also displace
  this node as a client's standby relay, or become the relay of a client whose record lists no live one.

The cache is rebuilt for all members if this node itself changes, or if a client's own relays do. No cache is kept
(`_plan_without_cache`) while relays without `NET_RAW` decrypt packets, or two members claim one key or address.
A *peer* is a member with that role. WireGuard's entries are `wg_peers`.
"""

from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Collection, Mapping
from collections.abc import Set as AbstractSet
from ipaddress import IPv6Network

from smeg.documents.addresses import host_prefix
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.tracked_map import TrackedMap, changed_keys
from smeg.model.tunnels.interface import InterfaceState, WgPeer
from smeg.paths.desired_state import ChooseEndpoints, desired_state, member_peers, routes_of, with_other_peers
from smeg.paths.hops import Hops
from smeg.paths.recursive_routes import sorted_ipv6_ints
from smeg.paths.view import View

_ANY_PEER = None  # As a dependency: a change of any peer may affect the client.


class PlannedPeers:
    """Caches the WireGuard peers and next hops of the last plan, so that the next plan computes only what differs."""

    def __init__(self) -> None:
        self._clear()

    def _clear(self) -> None:
        self._view: View | None = None
        """The view of the last plan. None if the next plan cannot build on it."""
        self._neighbours: dict[NodeKey, Member] = {}
        self._next_hops: dict[NodeKey, NodeKey] = {}
        self._relayed: TrackedMap[NodeKey, NodeKey] = TrackedMap()
        self._wg_peers: TrackedMap[bytes, WgPeer] = TrackedMap()
        self._routed_prefixes: Mapping[NodeKey, list[IPv6Network]] = {}
        self._underlay_addresses: list[int] = []
        """The `sorted_ipv6_ints` of the endpoints that the neighbours publish."""
        self._dependencies = _Dependencies()
        self.hops = Hops(frozenset(), {})
        """How the members are reached. It changes with the next `update`."""
        self.relayed_keys: set[bytes] = set()
        """The WireGuard keys of the members that are reached through a relay."""

    def update(self, view: View, moved: AbstractSet[NodeKey], choose: ChooseEndpoints) -> InterfaceState | None:
        """Compute the `desired_state`. `moved`: the members for which `choose` may give a new endpoint."""
        if view.own not in view.members:
            self._view = None
            return None
        if view.members.has_key_collisions or view.paths.needs_full_plan:
            return self._plan_without_cache(view, choose)

        affected = self._affected(view, moved)
        if affected is None:
            self._clear()
            affected = set(view.members)
        if view.members.decrypting_relays and any(map(view.paths.relays.relays_decrypt, affected)):
            return self._plan_without_cache(view, choose)

        self._view = view
        old_wireguard_keys = self._update_hops(view, affected)
        tables, routed_prefixes = routes_of(view, self.hops, self._neighbours, self._underlay_addresses)
        affected |= changed_keys(self._routed_prefixes, routed_prefixes)
        self._routed_prefixes = routed_prefixes

        neighbours = [self._neighbours[key] for key in sorted(affected) if key in self._neighbours]
        addresses = {each.key: [host_prefix(each.address)] for each in neighbours if each.key in self._next_hops}
        wg_peers = member_peers(view, self.hops, neighbours, (addresses, routed_prefixes), choose)
        deletions = dict.fromkeys(old_wireguard_keys, None)
        self._wg_peers = self._wg_peers.change({**deletions, **wg_peers})
        return with_other_peers(view, self.hops, self._wg_peers, tables)

    def _plan_without_cache(self, view: View, choose: ChooseEndpoints) -> InterfaceState | None:
        self._clear()
        self.hops = view.hops
        self.relayed_keys = {view.members[key].certified.wireguard for key in view.hops.relayed}
        return desired_state(view, choose)

    def _affected(self, view: View, moved: AbstractSet[NodeKey]) -> set[NodeKey] | None:
        """The members that have to be planned again. None for all."""
        last = self._view
        if last is None or last.keepalive != view.keepalive or last.paths.own_relays != view.paths.own_relays:
            return None

        changed = view.members.changed_since(last.members).union(
            moved,
            last.pruned ^ view.pruned,
            last.down ^ view.down,  # Members whose host is up without its daemon.
            last.silent_peers ^ view.silent_peers,  # Peers whose direct tunnel does not answer.
            changed_keys(last.agreed_hops, view.agreed_hops),  # Next hops that both ends have negotiated.
            changed_keys(last.direct_candidates, view.direct_candidates),  # Endpoints for hole punching.
            changed_keys(last.by_tcp, view.by_tcp),
            changed_keys(last.roamed_relays, view.roamed_relays),  # Relays that WireGuard found at a new endpoint.
        )
        changed.update([key for key, hop in view.agreed_hops.items() if hop in changed])

        peers = [key for key in changed if view.members.is_peer(key) or last.members.is_peer(key)]
        own_relays = view.paths.own_relays
        has_own_relay_changed = own_relays is not None and own_relays.relay in changed
        if view.own in changed or has_own_relay_changed:
            return None
        if any(key in view.members.decrypting_relays and view.members.is_peer(key) for key in peers):
            # Any client may use this peer as its relay, and then its packets are decrypted.
            return None

        # Any changed peer may displace this node as a standby relay, so this node's own clients are affected, too.
        clients = self._dependencies.clients_of([*peers, view.own, _ANY_PEER] if peers else ())
        return changed | clients | changed_keys(last.ipv4_addresses, view.ipv4_addresses)

    def _update_hops(self, view: View, affected: Collection[NodeKey]) -> list[bytes]:
        """Compute the paths to these members again. Returns the WireGuard keys that they had as neighbours."""
        hops = view.paths.hops_to(affected)
        gone = [self._remove_neighbour(key) for key in affected if key in self._neighbours]
        for key in hops.neighbours - {view.own}:
            self._add_neighbour(view.members[key], key in hops.relayed)
        for key in affected:
            self._next_hops.pop(key, None)
            self._dependencies.replace(key, _deciding_peers(view, key, has_next_hop=key in hops.to))
        self._next_hops.update(hops.to)
        self._relayed = self._relayed.change({key: hops.relayed.get(key) for key in affected})
        self.hops = Hops(self._neighbours.keys(), to=self._next_hops, relayed=self._relayed)
        return gone

    def _add_neighbour(self, member: Member, is_relayed: bool) -> None:
        self._neighbours[member.key] = member
        if is_relayed:
            self.relayed_keys.add(member.certified.wireguard)
        for number in sorted_ipv6_ints(member.record.wireguard):
            insort(self._underlay_addresses, number)

    def _remove_neighbour(self, key: NodeKey) -> bytes:
        """Returns its WireGuard key."""
        member = self._neighbours.pop(key)
        self.relayed_keys.discard(member.certified.wireguard)
        for number in sorted_ipv6_ints(member.record.wireguard):
            del self._underlay_addresses[bisect_left(self._underlay_addresses, number)]
        return member.certified.wireguard


def _deciding_peers(view: View, key: NodeKey, has_next_hop: bool) -> tuple[NodeKey | None, ...]:
    """On a peer: the peers whose changes may give this client another path.

    If another peer is the standby relay, a joining peer may take that role from it. That needs no update: this node
    ranks behind that other peer, and so cannot become the standby relay while it lives."""
    client = view.members.table.get(key)
    if view.is_client or client is None or client.role is not Role.CLIENT:
        return ()
    relays = view.paths.relays.of(client)
    if relays is None:
        return (_ANY_PEER,)
    uses_first_choice = client.record.via[:1] == (relays.relay,)  # `via` begins with the client's published relay.
    if has_next_hop and not uses_first_choice:
        return (*relays.all(), _ANY_PEER)
    return tuple(relays.all())


class _Dependencies:
    """The peers on which the path to each client depends."""

    def __init__(self) -> None:
        self._peers: dict[NodeKey, tuple[NodeKey | None, ...]] = {}
        self._clients: defaultdict[NodeKey | None, set[NodeKey]] = defaultdict(set)

    def replace(self, client: NodeKey, peers: tuple[NodeKey | None, ...]) -> None:
        for peer in self._peers.pop(client, ()):
            self._clients[peer].discard(client)
            if not self._clients[peer]:
                del self._clients[peer]
        if peers:
            self._peers[client] = peers
        for peer in peers:
            self._clients[peer].add(client)

    def clients_of(self, peers: Collection[NodeKey | None]) -> frozenset[NodeKey]:
        return frozenset(client for peer in peers for client in self._clients.get(peer, ()))
