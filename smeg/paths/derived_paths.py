"""Computes the next hop to each member: the default path, unless the two ends have agreed on another one.

Each pair of members has an end-to-end WireGuard tunnel. Where there is no direct path, a relay forwards its encrypted
packets. All nodes derive the same relay and standby relay for a client from the members and their liveness
(`relays.py`). A *detour* is an agreed path between two peers through a third one. Relays without `NET_RAW` have to
decrypt (`decrypting/`).

The resulting `Hops` has this node's WireGuard peers (`neighbours`), the far end of the tunnel that encrypts the packets
to each member (`to`), and the relay of each tunnel that needs one (`relayed`).
"""

from collections.abc import Collection, Iterable, Mapping
from collections.abc import Set as AbstractSet

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.membership.members import Members
from smeg.paths.decrypting.hops import with_decrypted_clients
from smeg.paths.hops import Hops
from smeg.paths.relays import Relays


class DerivedPaths:
    """The paths of the node `own`. `agreed`: member → the agreed next hop. `hole_punched`: members with which a direct
    path is being probed or used. `silent`: on a client, the peers whose direct tunnels do not answer. `down`: members
    whose daemon is down while their host is up."""

    def __init__(
        self,
        own: Member,
        members: Members,
        pruned: AbstractSet[NodeKey],
        agreed: Mapping[NodeKey, NodeKey],
        hole_punched: Iterable[NodeKey],
        silent: AbstractSet[NodeKey] = frozenset(),
        down: AbstractSet[NodeKey] = frozenset(),
    ) -> None:
        self._own = own
        self._members = members
        self._pruned = pruned
        self._agreed = agreed
        self._silent = silent
        self._hole_punched = {key for key in hole_punched if key in members}
        self._direct = {key for key, hop in agreed.items() if key == hop and key in members}
        self._still_probing = self._hole_punched - self._direct
        self.relays = Relays(members, pruned, down)
        self.own_relays = self.relays.of(own) if own.role is Role.CLIENT else None
        """None on a peer, and while no peer is alive."""

        detours = self._usable_detours()
        self._decrypting_detours = {key: hop for key, hop in detours.items() if hop in members.decrypting_relays}
        self._encrypted_detours = {key: hop for key, hop in detours.items() if hop not in members.decrypting_relays}
        """On a peer: member → the peer that forwards its encrypted packets by agreement."""

    @property
    def needs_full_plan(self) -> bool:
        """Whether the caller has to recompute all `hops`, because the incremental `hops_to` may be wrong."""
        return bool(self._decrypting_detours) or self.relays.lacks_usable_peer

    def _usable_detours(self) -> dict[NodeKey, NodeKey]:
        """Member → the third peer through which it is reached by agreement. Only peers have detours."""
        if self._own.role is Role.CLIENT:
            return {}
        detours: dict[NodeKey, NodeKey] = {}
        for key, hop in self._agreed.items():
            is_detour = key != hop
            if is_detour and self._is_reachable(key) and self._is_reachable(hop):
                detours[key] = hop
        return detours

    def _is_reachable(self, key: NodeKey) -> bool:
        if key == self._own.key or key not in self._members.table:
            return False
        return key not in self._pruned or key in self._direct

    def hops(self) -> Hops:
        hops = self.hops_to(self._members)
        decrypted = self.relays.decrypted_members()
        if not decrypted:
            return hops
        direct_clients, _ = self._paths_to_clients(self._members.clients)
        kept_open = self._hole_punched | direct_clients
        return with_decrypted_clients(hops, decrypted, self._own, self._members, self._pruned, self._agreed, kept_open)

    def hops_to(self, keys: Collection[NodeKey]) -> Hops:
        """The paths to these nodes, ignoring that some relays decrypt. `hops` corrects that: see `needs_full_plan`."""
        return self._hops_from_client(keys) if self._own.role is Role.CLIENT else self._hops_from_peer(keys)

    def _hops_from_client(self, keys: Collection[NodeKey]) -> Hops:
        own_relays = self.own_relays
        if own_relays is not None:
            next_hops = {key: key for key in keys if self._is_reachable(key)}
            without_relay = self._direct | (own_relays.all() - self._silent) | {own_relays.relay}
            relayed = {key: own_relays.relay for key in next_hops if key not in without_relay}
        else:
            # No peer is alive, so this client has only its direct paths.
            next_hops = {key: key for key in keys if key in self._direct}
            relayed = {}
        neighbours = frozenset({*next_hops, *self._hole_punched.intersection(keys)})
        return Hops(neighbours, to=next_hops, relayed=relayed)

    def _hops_from_peer(self, keys: Collection[NodeKey]) -> Hops:
        next_hops = {key: self._decrypting_detours.get(key, key) for key in keys if self._is_reachable(key)}
        direct_clients, relayed_clients = self._paths_to_clients(keys)
        detours = {key: hop for key, hop in self._encrypted_detours.items() if key in next_hops}
        relayed = detours | relayed_clients
        neighbours = frozenset({*next_hops, *direct_clients, *self._hole_punched.intersection(keys)})
        return Hops(neighbours, to=next_hops, relayed=relayed)

    def _paths_to_clients(self, keys: Iterable[NodeKey]) -> tuple[set[NodeKey], dict[NodeKey, NodeKey]]:
        """On a peer: the clients among these nodes that it reaches directly, and the relay to each other client."""
        if self._own.role is Role.CLIENT:
            return set(), {}
        own = self._own.key
        direct_clients = set()
        relayed = {}
        for client in map(self._members.table.get, keys):
            if client is None or client.role is not Role.CLIENT:
                continue
            relays = self.relays.of(client)
            if relays is None:
                continue

            # If this standby relay needs a detour to the client's relay, it has lost UDP, and needs one to the client,
            # too. The client does not notice that, because it sends nothing to its standby relay.
            has_lost_udp = relays.standby == own and relays.relay in self._encrypted_detours
            # The client cannot dial this node, and uses its relay until the two have found a direct path.
            is_probing = self._own.is_undiallable_peer and own != relays.relay and client.key in self._still_probing
            if own in relays.all() and not has_lost_udp and not is_probing:
                # Even if the client is thought dead, because WireGuard learns its new address only from its packets.
                direct_clients.add(client.key)
            elif self._is_reachable(client.key) and client.key not in self._direct:
                relayed[client.key] = self._encrypted_detours.get(relays.relay, relays.relay)
        return direct_clients, relayed
