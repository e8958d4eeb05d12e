"""The regular repairs: when this node compares its replica with another member, and with which one.

It is usually a neighbour on the rings, and now and then a peer that is thought dead. `repair` has the conversation.
"""

from __future__ import annotations

from random import Random

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.membership.clocks import time_payload
from smeg.membership.introductions import presentation
from smeg.membership.ledger import Ledger
from smeg.model.members import Members

PRUNED_SHARE = 0.25
"""The largest share of repairs that go to members that are thought dead. These repairs join the parts of a divided
mesh, and help members that have lost their databases."""
PRUNED_TRIED = 8
"""How many members try each dead one in an interval, at most, on average."""
METERED_FACTOR = 60
"""Clients that pay for each byte begin a repair so many times less often. Their heartbeats show whether anything
differs."""
IDLE_FACTOR = 6
"""After so many intervals without news, only one interval in as many brings a repair. Heartbeats show which members
hold something else."""


class RepairRounds:
    """`interval` is in seconds."""

    def __init__(self, own: NodeKey, ledger: Ledger, random: Random, interval: float) -> None:
        self._own = own
        self._ledger = ledger
        self._random = random
        self._interval = interval
        self.due_at: float | None = None
        self.changed_at = 0.0
        """When documents, or the states of members, last changed."""

    def start(self, now: float) -> None:
        self.due_at = now + self._random.uniform(0.05, 0.5) * min(1.0, self._interval)

    def begin_round(self, members: Members, offline: frozenset[NodeKey], wall: int, now: float) -> list[Message]:
        """The messages that open a repair. `offline` are the members that are thought dead, or whose daemons are
        down."""
        interval = self._interval * (METERED_FACTOR if self._own in members.metered else 1)
        self.due_at = now + interval * self._random.uniform(0.75, 1.25)
        partner = self._choose_partner(members, offline, now)
        if partner is None:
            return []
        ledger = self._ledger
        own, other = ledger.roster.get(self._own), ledger.roster.get(partner)
        payloads = [ledger.repair.opening()]
        if other is not None and other.record.protocol > 1:
            payloads.append(time_payload(wall))
        out: list[Message] = [m.SendMember(ledger.mesh, m.Channel.MEMBERSHIP, partner, each) for each in payloads]
        if own is not None and (self._random.random() < PRUNED_SHARE or partner in offline):
            # The partner may have lost its database, or may never have got this node's record. So this node introduces
            # itself. A member that is thought dead may have lost all others, and nobody else would contact it.
            certificates = ledger.chain.ancestry([own.record.credential])
            payload = presentation(ledger.replica.digest.of(), certificates, own.record)
            out.append(m.SendMember(ledger.mesh, m.Channel.JOIN, partner, payload))
        return out

    def _choose_partner(self, members: Members, offline: frozenset[NodeKey], now: float) -> NodeKey | None:
        """None if there is nobody, or if this round is skipped because the mesh is idle."""
        candidates = [key for key in members.rings.neighbours(self._own, offline) if key not in members.metered]
        offline_peers = [key for key in sorted(offline) if self._is_peer(key)]
        share = min(PRUNED_SHARE, PRUNED_TRIED * len(offline_peers) / max(1, len(members) - len(offline)))
        if offline_peers and (not candidates or self._random.random() < share):
            candidates = offline_peers
        is_idle = not offline and now > self.changed_at + IDLE_FACTOR * self._interval
        if not candidates or (is_idle and self._random.random() * IDLE_FACTOR >= 1):
            return None
        return self._random.choice(candidates)

    def _is_peer(self, key: NodeKey) -> bool:
        member = self._ledger.roster.get(key)
        return member is not None and member.role is Role.PEER
