"""Chooses the peers with which this node, as a client, keeps tunnels: its relay first, then its other next hops. They
are published in the field `via` of its record.

Each client picks its own bridge or exit node, and needs a direct tunnel to it. The relay might pick another one, and
the replies would then take a different route.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.local.record import OwnRecordWriter
from smeg.model.membership.members import Members
from smeg.paths.relays import RelayChoice, Relays, direct_peers
from smeg.schedule import Schedule


class OwnRelay:
    """Gathers the inputs of `RelayChoice` from state updates. `own` is the key of this node."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._members = Members()
        self._pruned: frozenset[NodeKey] = frozenset()
        self._down: frozenset[NodeKey] = frozenset()
        """Members whose daemon is down, or from which this client gets no heartbeats."""
        self._silent: frozenset[NodeKey] = frozenset()
        """Members whose direct tunnel does not respond."""
        self._unfit: frozenset[NodeKey] = frozenset()
        """Peers that do not work as a relay between this node and some member."""
        self._lag = 0.0
        """The seconds by which overloaded peers are behind with their work."""
        self._next_hops: frozenset[NodeKey] | None = None
        """The next hops of this node's routes. None until the routes are known."""
        self._direct_peers: frozenset[NodeKey] | None = None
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

    def update_record(self, writer: OwnRecordWriter, schedule: Schedule) -> None:
        if writer.role is not Role.CLIENT:
            self._choice = None
            return
        published = writer.wanted.via
        if self._choice is None:
            self._choice = RelayChoice(self._own, next(iter(published), None))
        self._choice.update(
            self._members, self._pruned, schedule, self._down, silent=self._silent, unfit=self._unfit, lag=self._lag
        )
        writer.set_via(self._choice.via(self._wanted_direct_peers(published)))

    def _wanted_direct_peers(self, published: tuple[NodeKey, ...]) -> list[NodeKey]:
        direct = set(self._next_hops or ())
        has_decrypting_relays = bool(Relays(self._members, self._pruned).decrypted_members())
        if has_decrypting_relays:
            # A relay that decrypts packets and routes them on uses direct paths too, so all members must know them.
            direct.update(self._direct_peers or ())
        is_starting = self._next_hops is None or self._direct_peers is None
        if is_starting:
            direct.update(published[1:])  # Keep the peers that follow the relay.
        return [key for key in direct if self._members.rings.is_peer(key)]
