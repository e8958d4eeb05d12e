"""The peers that this node's record names if it is a client: its relay, and the peers through which its routes lead.

A route through a peer other than the relay needs a tunnel of its own. If there are several bridges or exits, each
client chooses one. The relay might choose another, from which the answers would not come.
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
    """Chooses these peers for the node `own` in one mesh."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._members = Members()
        self._pruned: frozenset[NodeKey] = frozenset()
        self._down_or_timed_out: frozenset[NodeKey] = frozenset()
        """Members whose daemon is down, or from which this client gets no heartbeats."""
        self._silent: frozenset[NodeKey] = frozenset()
        self._unfit: frozenset[NodeKey] = frozenset()
        self._stall_of_peers = 0.0
        self._next_hops: frozenset[NodeKey] | None = None
        """The peers through which this node's routes lead. None until the routes are known."""
        self._agreed: frozenset[NodeKey] | None = None
        """The peers to which this node has a direct path. None until the tunnels of an earlier daemon are known."""
        self._choice: RelayChoice | None = None

    def update(self, message: Message) -> None:
        match message:
            case m.MembersChanged():
                self._members = message.members
            case m.LivenessChanged():
                self._pruned = message.pruned
                self._down_or_timed_out = message.down | message.timed_out_peers
            case m.RoutesChanged():
                self._next_hops = frozenset(route.via for route in (*message.routes, *message.own_routes))
            case m.PathsChanged():
                self._agreed = direct_peers(message.hops, self._members)
                self._unfit = message.unfit
            case m.TunnelsPolled():
                self._silent = frozenset(message.silent)
            case m.PeerLagChanged():
                self._stall_of_peers = message.seconds

    def update_record(self, own: OwnRecordWriter, schedule: Schedule) -> None:
        """Put the peers that are chosen now into the record."""
        if own.role is not Role.CLIENT:
            self._choice = None
            return
        named = own.wanted.via
        if self._choice is None:
            self._choice = RelayChoice(self._own, next(iter(named), None))
        down, stall = self._down_or_timed_out, self._stall_of_peers
        self._choice.update(self._members, self._pruned, schedule, down, self._silent, self._unfit, stall)
        direct = set(self._next_hops or ())
        if Relays(self._members, self._pruned).decrypted_members():
            # Packets that a peer decrypts and relays to this node take the direct path, too. So all members need it.
            direct.update(self._agreed or ())
        if self._next_hops is None or self._agreed is None:
            # Shortly after a restart, the peers in the earlier record stay.
            direct.update(named[1:])
        own.set_via(self._choice.via(key for key in direct if self._members.rings.is_peer(key)))
