"""Chooses the peers with which this node, as a client, keeps tunnels: its relay first, then its other next hops. They
are published in the field `via` of its record. Consistent hash rings (`rings`) give its order of preference,
unless a peer is much nearer (`smeg/paths/nearest_relay.py`).

Each client picks its own bridge or exit node, and needs a direct tunnel to it. The relay might pick another one, and
the replies would then take a different route. A client also leaves a live relay whose tunnel does not answer. If it
sends nothing itself, it learns that from the other members (`smeg/paths/agreements/silent_members.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_VIA_PEERS
from smeg.local.record import OwnRecordWriter
from smeg.model.membership.members import Members
from smeg.model.timeouts import relay_move_delay
from smeg.paths.nearest_relay import nearest_relay
from smeg.paths.relays import Relays, direct_peers
from smeg.schedule import Schedule

RETURN_AFTER = 60.0
"""Seconds for which a better peer has to be alive before a client leaves a relay that works."""
RELAY_TIMEOUT = 5.0
"""Seconds that a relay has to answer before another is tried."""
MAX_TRIED = 8
SEARCH_PAUSE = 600.0
"""Seconds between two searches for a relay that answers."""
FAILED_RELAY_PAUSE = 3600.0
"""Seconds in which nearness does not lead back to a live relay that has failed. Without a tunnel, nothing tests it."""
_Keys = frozenset[NodeKey]


class OwnRelay:
    """Feeds other actors' messages to `RelayChoice.update`, and writes its choice into the record of the node `own`."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._members = Members()
        self._pruned: _Keys = frozenset()
        self._down: _Keys = frozenset()
        self._silent: _Keys = frozenset()
        self._unfit: _Keys = frozenset()
        self._lag = 0.0
        self._rtts: Mapping[NodeKey, float] = {}
        self._next_hops: _Keys | None = None
        """The next hops of this node's routes. None until the routes are known."""
        self._direct_peers: _Keys | None = None
        """The peers with a negotiated direct path. None until the tunnels of the previous daemon are known."""
        self._choice: RelayChoice | None = None

    def update(self, message: Message) -> None:
        match message:
            case m.MembersChanged():
                self._members = message.members
            case m.LivenessChanged():
                self._pruned = message.pruned
                self._down = message.down | message.timed_out_peers
            case m.RoutesChanged():
                self._next_hops = frozenset(route.via for route in (*message.routes, *message.own_routes))
            case m.PathsChanged():
                self._direct_peers = direct_peers(message.hops, self._members)
                self._unfit = message.unusable_relays
            case m.TunnelsPolled():
                self._silent = frozenset(message.silent)
            case m.PeerLagChanged():
                self._lag = message.seconds
            case m.PeersMeasured():
                self._rtts = message.rtts

    def update_record(self, writer: OwnRecordWriter, schedule: Schedule) -> None:
        if writer.role is not Role.CLIENT:
            self._choice = None
            return
        published = writer.wanted.via
        if self._choice is None:
            self._choice = RelayChoice(self._own, next(iter(published), None))
        self._choice.update(
            self._members, self._pruned, schedule, self._down, self._silent, self._unfit, self._lag, self._rtts
        )
        writer.set_via(self._choice.via(self._wanted_direct_peers(published)))

    def _wanted_direct_peers(self, published: tuple[NodeKey, ...]) -> list[NodeKey]:
        direct = set(self._next_hops or ())
        if Relays(self._members, self._pruned).decrypted_members():
            # A relay that decrypts packets and routes them on uses direct paths too, so all members must know them.
            direct.update(self._direct_peers or ())
        is_starting = self._next_hops is None or self._direct_peers is None
        if is_starting:
            direct.update(published[1:])  # Keep the peers that follow the relay.
        return [key for key in direct if self._members.is_peer(key)]


class RelayChoice:
    """Chooses the relay that a client publishes: the current one while it is alive and its tunnel answers, unless a
    more preferred peer has been alive for `RETURN_AFTER`."""

    def __init__(self, own: NodeKey, relay: NodeKey | None = None) -> None:
        """`relay` is the one that the last record listed."""
        self._own = own
        self.relay = relay
        self._better_peer: NodeKey | None = None
        self._move_to_better_at = 0.0
        self._tried: _Keys = frozenset()
        """Relays whose tunnels did not answer during the present search."""
        self._next_try_at: float | None = None
        self._last_relay: NodeKey | None = None  # The relay in use since `_relay_since`.
        self._relay_since = 0.0
        self._failed_until: dict[NodeKey, float] = {}

    def update(
        self,
        members: Members,
        pruned: _Keys,
        schedule: Schedule,
        down: _Keys = frozenset(),
        silent: _Keys = frozenset(),
        unfit: _Keys = frozenset(),
        lag: float = 0.0,
        rtts: Mapping[NodeKey, float] | None = None,
    ) -> None:
        """Update `relay`. If no peer is alive, it stays the same.

        `down`: peers whose daemon is down or sends no heartbeats. They stay listed while the next best peer relays.
        `silent`: peers whose tunnels do not answer. `unfit`: peers that another member asked this client to avoid.
        `lag`: the seconds by which the client's overloaded peers are behind with their work.
        """
        self._failed_until = {
            key: until for key, until in self._failed_until.items() if key not in pruned and not schedule.is_due(until)
        }
        best = self._by_hash(members, Relays(members, pruned, down).avoided)
        if best is None:
            self._better_peer = None
            self._end_search()
            return
        if self.relay is None or self.relay in pruned or not members.is_peer(self.relay):
            self.relay = best
        if self._last_relay != self.relay:
            self._last_relay, self._relay_since = self.relay, schedule.now
        if self.relay in silent | unfit:
            self._better_peer = None
            if lag and not schedule.is_due(self._relay_since + relay_move_delay(lag)):
                return
            failed = self.relay
            self.relay = _replacement(failed, self._peers_with_tunnel(members, pruned), silent, unfit)
            if self.relay != failed:
                self._failed_until[failed] = schedule.now + FAILED_RELAY_PAUSE
        if self.relay in silent:  # No peer with an open tunnel could replace it.
            self._search(members, pruned | down, silent, schedule)
            return
        self._end_search()
        nearest = self._nearest(best, members, rtts, pruned | down | silent | unfit) if rtts else best
        if not lag or nearest == self.relay:  # A move adds to the load of lagging peers.
            best = nearest
        if best == self.relay or best in silent | unfit:
            self._better_peer = None
        else:
            self._return_to(best, schedule)

    def _by_hash(self, members: Members, avoided: AbstractSet[NodeKey]) -> NodeKey | None:
        """A peer behind NAT is a last resort, because a client needs gossip with its relay to negotiate paths."""
        preferred = members.rings.preferred_peers(self._own, avoided)
        if preferred and members[preferred[0]].is_undiallable_peer:
            behind_nat = (key for key in members.peers if members[key].is_undiallable_peer)
            skipped = {*avoided, *behind_nat, *self._failed_until}
            preferred = members.rings.preferred_peers(self._own, skipped) or preferred
        return next(iter(preferred), None)

    def _nearest(self, by_hash: NodeKey, members: Members, rtts: Mapping[NodeKey, float], unusable: _Keys) -> NodeKey:
        def may_win(peer: NodeKey) -> bool:
            if not members.is_peer(peer) or peer in unusable or peer in self._failed_until:
                return False
            is_trusted = not members[peer].is_temporary and peer not in members.decrypting_relays
            return is_trusted and not members[peer].is_undiallable_peer

        return nearest_relay(
            self._own, by_hash, {key: rtt for key, rtt in rtts.items() if key == by_hash or may_win(key)}
        )

    def _return_to(self, best: NodeKey, schedule: Schedule) -> None:
        if self._better_peer != best:
            self._better_peer, self._move_to_better_at = best, schedule.now + RETURN_AFTER
        if schedule.is_due(self._move_to_better_at):
            self.relay, self._better_peer = best, None

    def _peers_with_tunnel(self, members: Members, pruned: _Keys) -> _Keys:
        own = members.get(self._own)
        own_relays = Relays(members, pruned).of(own) if own is not None else None
        return own_relays.all() if own_relays is not None else frozenset()

    def _search(self, members: Members, offline: _Keys, silent: _Keys, schedule: Schedule) -> None:
        """No tunnel answers, including that with the relay: try some other peers, each for a while."""
        # Only a relay with a gossip connection can repair its tunnel, or carry it by TCP.
        gossiping = next(iter(members.rings.preferred_peers(self._own, offline)), self.relay)
        if self.relay in offline:
            self.relay = gossiping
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
            self.relay, self._tried = gossiping, frozenset()
            self._next_try_at = schedule.now + SEARCH_PAUSE

    def _end_search(self) -> None:
        self._tried = frozenset()
        self._next_try_at = None

    def via(self, route_hops: Iterable[NodeKey]) -> tuple[NodeKey, ...]:
        """The peers that the record should list: the relay, then the next hops of the routes in use."""
        if self.relay is None:
            return ()
        return (self.relay, *sorted({*route_hops} - {self.relay, self._own}))[:MAX_VIA_PEERS]


def _replacement(relay: NodeKey, peers: _Keys, silent: _Keys, unfit: _Keys) -> NodeKey:
    """The peer that replaces a silent or unfit relay, or else that relay. An unfit peer is better than a silent one."""
    answering = peers - silent
    fallback = min(answering, default=relay) if relay in silent else relay
    return min(answering - unfit, default=fallback)
