"""The members to which this node sends heartbeats, state updates and answers to epochs.

All of them follow from the rings and from the members that are offline. `update` works them out again when either
has changed.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.liveness.isolation import Isolation
from smeg.liveness.member_states import MemberStates
from smeg.liveness.probes import FEW_WATCHED, Probes
from smeg.liveness.watched_member import PRIMARY_OBSERVERS
from smeg.liveness.work_budget import Cost, WorkBudget
from smeg.model.members import Members
from smeg.model.rings import NOBODY

CORRECT_EVERY = 1.0
"""Seconds between two replies to a member whose messages show that it is out of date."""
FEW_WHILE_OVERLOADED = 10
"""An overloaded peer with more clients than this counts as crowded."""
CLIENT_CONTACTS = 4
"""A client whose own peers are silent sends heartbeats to this many of its contacts."""


class Recipients:
    def __init__(
        self, mesh: str, own: NodeKey, states: MemberStates, isolation: Isolation, probes: Probes, budget: WorkBudget
    ) -> None:
        self._budget = budget
        self.mesh = mesh
        self._own = own
        self._states = states
        self._isolation = isolation
        self._probes = probes
        self.members = Members()
        self.is_peer = False
        self.is_metered = False
        self.observers: tuple[NodeKey, ...] = ()
        """The members that watch this node. A peer's own clients are among them."""
        self._primary_observers: tuple[NodeKey, ...] = ()
        self.staggered_observers: tuple[NodeKey, ...] = ()
        """Every second observer. These get each heartbeat a little later than the others."""
        self.neighbours: list[NodeKey] = []
        """The members to which this node floods news."""
        self.own_clients: tuple[NodeKey, ...] = ()
        """The clients that are connected to this peer."""
        self.crowd: frozenset[NodeKey] = NOBODY
        """The same clients if they are so many that this peer is *crowded*. Otherwise empty."""
        self._metered_clients: frozenset[NodeKey] = NOBODY
        self._connected_peers: list[NodeKey] = []
        self._corrected_at: dict[NodeKey, float] = {}

    def set_members(self, members: Members) -> None:
        self.members = members
        self.is_peer = members.rings.is_peer(self._own)
        self.is_metered = self._own in members.metered

    def forget(self, key: NodeKey) -> None:
        self._corrected_at.pop(key, None)

    def update(self, is_overloaded: bool) -> None:
        rings, offline, own = self.members.rings, self._states.offline, self._own
        self.own_clients = tuple(rings.clients_of(own, offline)) if self.is_peer else ()
        few = FEW_WHILE_OVERLOADED if is_overloaded else FEW_WATCHED
        self.crowd = frozenset(self.own_clients) if len(self.own_clients) > few else NOBODY
        self._metered_clients = self.members.metered.intersection(self.own_clients)
        observers = rings.observers(own, offline)
        clients = self.without_metered(self.own_clients)
        self.observers = _distinct(observers, clients)
        self._primary_observers = (*observers[:PRIMARY_OBSERVERS], *clients)
        is_staggered = self.is_peer and len(observers) > PRIMARY_OBSERVERS
        self.staggered_observers = tuple(observers[1::2]) if is_staggered else ()
        self.neighbours = rings.neighbours(own, offline)
        connected = _distinct(self.neighbours, self.observers, self._probes.watched)
        self._connected_peers = [key for key in connected if rings.is_peer(key)]

    def for_news(self) -> tuple[NodeKey, ...]:
        return _distinct(self.neighbours, self._isolation.contacts)

    def for_heartbeats(self) -> tuple[NodeKey, ...]:
        """This node's observers. An isolated client adds some contacts, which reply: see `is_lost_client`."""
        is_isolated_client = self._isolation.is_active and not self.is_peer
        contacts = self._isolation.contacts[:CLIENT_CONTACTS] if is_isolated_client else ()
        return _distinct(self.observers, contacts)

    def for_quiet_heartbeats(self) -> tuple[NodeKey, ...]:
        """In a quiet mesh a peer leaves out the observers that are not primary."""
        return self._primary_observers if self.is_peer else self.for_heartbeats()

    def is_own_client(self, key: NodeKey) -> bool:
        return key in self._probes.watched and not self.members.rings.is_peer(key)

    def is_lost_client(self, sender: NodeKey) -> bool:
        """Whether the sender of a heartbeat is a client that this node does not watch. Its own peers are dead, behind a
        partition, or ignore it because its certificate has expired by their clocks."""
        return sender in self.members and not self.members.rings.is_peer(sender) and sender not in self._probes.watched

    def for_answers(self) -> list[NodeKey]:
        """The members with which this node exchanges the answers to epochs."""
        return list(_distinct(self._connected_peers, self._isolation.contacts))

    def clients(self) -> list[NodeKey]:
        """The clients that get the answers to epochs from this peer: its own, and those among its contacts."""
        is_peer = self.members.rings.is_peer
        contacts = [key for key in self._isolation.contacts if not is_peer(key)] if self.is_peer else ()
        return self.without_metered(_distinct(self.own_clients, contacts))

    def without_metered(self, keys: Iterable[NodeKey]) -> list[NodeKey]:
        """Leave out the own clients on metered links. They get only state updates, and replies to their heartbeats."""
        return [key for key in keys if key not in self._metered_clients]

    def is_metered_client(self, key: NodeKey) -> bool:
        return key in self._metered_clients

    def without_crowd(self, keys: Iterable[NodeKey]) -> list[NodeKey]:
        crowd = self.crowd
        return [key for key in keys if key not in crowd]

    def live_metered_clients(self) -> frozenset[NodeKey]:
        """This peer answers epochs on their behalf."""
        return self._metered_clients - self._probes.timed_out if self._metered_clients else NOBODY

    def may_work_for(self, key: NodeKey, units: float, now: float) -> bool:
        """Whether the budget allows this work for a member. Peers come first, because many clients depend on them."""
        return self._budget.allows(units, now, is_needed=self.members.rings.is_peer(key))

    def may_correct(self, key: NodeKey, now: float) -> bool:
        """The rate limit for replies to a member that is out of date. If this returns True, the reply is counted."""
        if key not in self.members or now < self._corrected_at.get(key, -CORRECT_EVERY) + CORRECT_EVERY:
            return False
        if not self.may_work_for(key, Cost.HISTORY, now):
            return False
        self._corrected_at[key] = now
        return True

    def send(self, to: NodeKey, payload: bytes) -> m.SendMember:
        return m.SendMember(self.mesh, m.Channel.HEARTBEAT, to, payload)

    def send_all(self, to: Iterable[NodeKey], payload: bytes, *, is_replaceable: bool = False) -> list[Message]:
        receivers = tuple(to)
        return [m.Spread(self.mesh, m.Channel.HEARTBEAT, receivers, payload, is_replaceable)] if receivers else []


def _distinct(*groups: Iterable[NodeKey]) -> tuple[NodeKey, ...]:
    return tuple(dict.fromkeys(key for group in groups for key in group))
