"""Derives the relay and the standby relay of each client, and chooses the relay that a client publishes in its record.

Every node derives the same relays from the members and their liveness. The first peer in a client's record (`via`) is
its relay for as long as that peer is alive. Otherwise consistent hashing picks the relay (`Rings.preferred_peers`).

So failover needs no negotiation. When a relay is pruned, `relays_of` returns the former standby on every node, and the
client already has an open tunnel with it. `smeg/interface/handshakes.py` restarts the relayed tunnels, because the new
relay does not know their sessions. `RelayChoice` then publishes the new relay, so the client does not flap back.

A client also leaves a live relay whose tunnel does not answer. If it sends nothing itself, it learns that from the
other members (`smeg/paths/agreements/silent_members.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet

from msgspec import Struct

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_VIA_PEERS, Member
from smeg.gossip_versions import Since
from smeg.model.membership.members import Members
from smeg.model.timeouts import relay_move_delay
from smeg.replacing import replace
from smeg.schedule import Schedule

RETURN_AFTER = 60.0
"""Seconds for which a better peer has to be alive before a client leaves a relay that works."""
RELAY_TIMEOUT = 5.0
"""Seconds that a relay has to answer before another is tried."""
MAX_TRIED = 8
SEARCH_PAUSE = 600.0
"""Seconds between two searches for a relay that answers."""
_Keys = AbstractSet[NodeKey]


class ClientRelays(Struct, frozen=True):
    """The live peers with which a client has WireGuard tunnels."""

    relay: NodeKey
    standby: NodeKey | None
    """Its tunnel carries nothing until the relay fails."""
    direct: frozenset[NodeKey]
    """The peers that the client's record lists in addition to its relay."""
    restarting: frozenset[NodeKey] = frozenset()
    """The peers that would be among these if their daemons were not down. Their tunnels still carry their own packets,
    which a change of path would lose."""

    def all(self) -> frozenset[NodeKey]:
        return self.direct | self.restarting | {key for key in (self.relay, self.standby) if key is not None}

    def carries_packets_of(self, peer: NodeKey) -> bool:
        """Whether packets between this peer and the client take the tunnel between the two."""
        return peer == self.relay or peer in self.direct


def relays_of(
    client: Member, members: Members, pruned: _Keys, not_relaying: _Keys | None = None, avoided: _Keys | None = None
) -> ClientRelays | None:
    """The relays of a client. None while no peer is alive.

    `not_relaying` relay for nobody. By default these are the `pruned` members, as older versions assume.
    `avoided` relay at most for the clients whose records list them. By default these are the `not_relaying` ones.
    """
    not_relaying = pruned if not_relaying is None else not_relaying
    avoided = not_relaying if avoided is None else avoided
    preferred_peers = members.rings.preferred_peers(client.key, avoided)
    if not preferred_peers:
        return None
    listed = [key for key in client.record.via if key not in pruned and members.rings.is_peer(key)]
    published = client.record.via[0] if client.record.via else None
    relay = published if published in listed and published not in not_relaying else preferred_peers[0]
    standby = next((key for key in preferred_peers if key != relay), None)
    return ClientRelays(relay, standby, frozenset(listed) - {relay})


class Relays:
    """Applies `relays_of`, with two kinds of peers as a last resort: those that are `down` (the host is up without its
    daemon), which forward no handshakes, and older ones, which can relay only by decrypting."""

    def __init__(self, members: Members, pruned: _Keys, down: _Keys = frozenset()) -> None:
        self._members = members
        self._pruned = pruned
        self._down = down
        self._if_none_down = Relays(members, pruned) if down else None
        decrypting = members.decrypting_relays
        self._not_relaying = self._exclude_unless_no_peer_remains(pruned, down)
        self.avoided = self._exclude_unless_no_peer_remains(self._not_relaying, decrypting)
        """The members that relay for nobody, or only for clients whose records list them."""
        self.lacks_usable_peer = all(key in pruned or key in down or key in decrypting for key in members.rings.peers)

    def _exclude_unless_no_peer_remains(self, excluded: _Keys, more: _Keys) -> _Keys:
        peer_remains = more and any(key not in excluded and key not in more for key in self._members.rings.peers)
        return excluded | more if peer_remains else excluded

    def of(self, client: Member) -> ClientRelays | None:
        """The relays of a client. A second derivation, as if no peer were down, finds the `restarting` ones."""
        found = relays_of(client, self._members, self._pruned, self._not_relaying, self.avoided)
        if found is None or self._if_none_down is None or (usual := self._if_none_down.of(client)) is None:
            return found
        return replace(found, restarting=(usual.all() - found.all()) & self._down)

    def relays_decrypt(self, key: NodeKey) -> bool:
        """Whether relays decrypt the packets of this member: it runs an older version, or is a client whose relay
        cannot forward encrypted packets."""
        decrypting, member = self._members.decrypting_relays, self._members.get(key)
        if not decrypting or member is None:
            return False
        if member.record.protocol < Since.END_TO_END:
            return True
        its_relays = self.of(member) if member.role is Role.CLIENT else None
        return its_relays is not None and its_relays.relay in decrypting

    def decrypted_members(self) -> frozenset[NodeKey]:
        return frozenset(filter(self.relays_decrypt, self._members)) if self._members.decrypting_relays else frozenset()


def direct_peers(agreed: Mapping[NodeKey, NodeKey], members: Members) -> frozenset[NodeKey]:
    """The peers that are their own next hop in `agreed`, which maps members to their negotiated next hops."""
    return frozenset(key for key, hop in agreed.items() if key == hop and members.rings.is_peer(key))


class RelayChoice:
    """Chooses the relay that a client publishes: the current one while it is alive and its tunnel answers, unless a
    more preferred peer has been alive for `RETURN_AFTER`."""

    def __init__(self, own: NodeKey, relay: NodeKey | None = None) -> None:
        """`relay` is the one that the last record listed."""
        self._own = own
        self.relay = relay
        self._better_peer: NodeKey | None = None
        self._move_to_better_at = 0.0
        self._tried: frozenset[NodeKey] = frozenset()
        """Relays whose tunnels did not answer during the present search."""
        self._next_try_at: float | None = None
        self._last_relay: NodeKey | None = None
        self._last_relay_since = 0.0

    def update(
        self,
        members: Members,
        pruned: frozenset[NodeKey],
        schedule: Schedule,
        down: frozenset[NodeKey] = frozenset(),
        silent: frozenset[NodeKey] = frozenset(),
        unfit: frozenset[NodeKey] = frozenset(),
        lag: float = 0.0,
    ) -> None:
        """Update `relay`. If no peer is alive, it stays the same.

        `down`: peers whose daemon is down while their host is up. Clients keep them listed, and use the standby relay.
        `silent`: peers whose tunnels do not answer. `unfit`: peers that another member asked this client to avoid.
        `lag`: the seconds by which the client's overloaded peers are behind with their work.
        """
        best = next(iter(members.rings.preferred_peers(self._own, Relays(members, pruned, down).avoided)), None)
        if best is None:
            self._better_peer = None
            self._end_search()
            return
        if self.relay is None or self.relay in pruned or not members.rings.is_peer(self.relay):
            self.relay = best
        if self._last_relay != self.relay:
            self._last_relay, self._last_relay_since = self.relay, schedule.now
        if self.relay in silent | unfit:
            self._better_peer = None
            if lag and not schedule.is_due(self._last_relay_since + relay_move_delay(lag)):
                return
            answering = self._peers_with_tunnel(members, pruned) - silent
            if answering - unfit:
                self.relay = min(answering - unfit)
            elif answering and self.relay in silent:
                # An unfit relay is still better than a silent one.
                self.relay = min(answering)
        if self.relay in silent:
            self._search(members, pruned | down, silent, schedule)
            return
        self._end_search()
        if best == self.relay or best in silent | unfit:
            self._better_peer = None
        else:
            self._return_to(best, schedule)

    def _return_to(self, best: NodeKey, schedule: Schedule) -> None:
        if self._better_peer != best:
            self._better_peer, self._move_to_better_at = best, schedule.now + RETURN_AFTER
        if schedule.is_due(self._move_to_better_at):
            self.relay, self._better_peer = best, None

    def _peers_with_tunnel(self, members: Members, pruned: frozenset[NodeKey]) -> frozenset[NodeKey]:
        own = members.get(self._own)
        own_relays = Relays(members, pruned).of(own) if own is not None else None
        return own_relays.all() if own_relays is not None else frozenset()

    def _search(
        self, members: Members, offline: frozenset[NodeKey], silent: frozenset[NodeKey], schedule: Schedule
    ) -> None:
        """No tunnel answers, including that with the relay: try some other peers, each for a while."""
        if self._next_try_at is None:
            self._next_try_at = schedule.now + RELAY_TIMEOUT
        if not schedule.is_due(self._next_try_at):
            return
        self._tried |= silent
        untried = members.rings.preferred_peers(self._own, offline | self._tried)
        if untried and len(self._tried) < MAX_TRIED:
            self.relay = untried[0]
            self._next_try_at = schedule.now + RELAY_TIMEOUT
        else:
            self._tried = frozenset()
            self._next_try_at = schedule.now + SEARCH_PAUSE

    def _end_search(self) -> None:
        self._tried = frozenset()
        self._next_try_at = None

    def via(self, route_hops: Iterable[NodeKey]) -> tuple[NodeKey, ...]:
        """The peers that the record should list: the relay, then the next hops of the routes in use."""
        if self.relay is None:
            return ()
        return (self.relay, *sorted({*route_hops} - {self.relay, self._own}))[:MAX_VIA_PEERS]
