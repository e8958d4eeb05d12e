"""The members of a mesh, worked out from its documents. This file gives the verdict whether a node is a member, and if
not, why.

The answer depends only on the replica, the certificates and, for expiry, the wall clock. So nodes with equal replicas
agree. After a change only the nodes that it concerns are judged again, because a mesh has thousands of members and most
changes concern one. The maps are persistent, so a fork shares them until one side changes. `removals` finds the nodes
that an eviction takes with it, and `presence` decides which members stay although their certificates have ended.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum

from immutables import Map

from smeg.documents.addresses import overlay_address
from smeg.documents.certificates import AdminCertificate, InviteCertificate, NodeCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode, Member, Record
from smeg.documents.removes import Action, AdminDocument
from smeg.membership.admins import Admins
from smeg.membership.chain import Chain
from smeg.membership.key_claims import KeyClaims
from smeg.membership.presence import Presence
from smeg.membership.removals import Removals
from smeg.membership.replica import Replica
from smeg.model.members import Members


class Verdict(Enum):
    """The reason why a node is a member, or is not."""

    MEMBER = "member"
    UNKNOWN = "unknown"
    REMOVED = "removed"
    """It has left, or was evicted."""
    ORPHANED = "orphaned"
    """Its own admission, or that of a node on which it rests, is void. Either the peer that let the node in was
    evicted, or another node with the same invite was, or the admin was removed."""
    USURPING = "usurping"
    """Another node has proven that it holds the WireGuard or CURVE key that this one claims without proof."""
    QUARANTINED = "quarantined"
    """Its invite has more users than uses, and no admin has confirmed it."""
    EXPIRED = "expired"
    """Its certificate has ended, and no other member has seen it for a year."""


class Roster:
    def __init__(self, mesh: str, replica: Replica, chain: Chain) -> None:
        self._mesh = mesh
        self._replica = replica
        self._chain = chain
        self._admins = Admins(replica, chain)
        self.removals = Removals(replica, chain, self._admins)
        self._members = Members()
        self._changed: dict[NodeKey, Member | None] = {}
        """Changes that are not in `_members` yet. So many updates in a row make only one new table, for example when
        everything is new."""
        self._quarantined = Members()
        self._others: Map[NodeKey, CertifiedNode] = Map()
        """The nodes that are neither members nor in quarantine, as they were certified when they were judged."""
        self._ousted: Map[NodeKey, None] = Map()
        """Nodes that were evicted or orphaned. They do not count as users of their invites."""
        self._uses: Map[bytes, int] = Map()
        """By invite, the number of users that count."""
        self._overdrawn_before: frozenset[bytes] = frozenset()
        """The invites that were overdrawn when their users were last judged."""
        self._claims = KeyClaims()
        self._expired: frozenset[NodeKey] = frozenset()
        self._overdue: frozenset[NodeKey] = frozenset()
        """The members whose certificates have ended."""
        self._next_expiry: float = float("inf")
        self._presence = Presence(replica, chain, self._admins)
        self.version = 0
        """Grows with every change of `members`, `quarantined` or `expired`."""

    def fork(self, replica: Replica, chain: Chain) -> Roster:
        """Make a roster for forks of its replica and chain. It changes on its own."""
        made = Roster(self._mesh, replica, chain)
        made._members, made._quarantined = self.members, self._quarantined
        made._others, made._ousted, made._uses = self._others, self._ousted, self._uses
        made._overdrawn_before, made._claims = self._overdrawn_before, self._claims.fork()
        made.removals.copy_from(self.removals)
        made._expired, made._overdue, made._next_expiry = self._expired, self._overdue, self._next_expiry
        made._presence.copy_from(self._presence)
        made.version = self.version
        return made

    @property
    def members(self) -> Members:
        """All members, in the order of keys."""
        if self._changed:
            self._members = self._members.change(self._changed)
            self._changed = {}
        return self._members

    @property
    def quarantined(self) -> Members:
        """The nodes that would be members if their invites were not overdrawn, in the order of keys."""
        return self._quarantined

    @property
    def expired(self) -> frozenset[NodeKey]:
        """The nodes that would be members if their certificates had not ended. Equal replicas agree on these and the
        members together, whatever their clocks say."""
        return self._expired

    @property
    def next_expiry(self) -> float:
        """When the first certificate of a member expires, in seconds since 1970."""
        return self._next_expiry

    def get(self, node: NodeKey) -> Member | None:
        return self._changed[node] if node in self._changed else self._members.get(node)

    def admins(self) -> tuple[AdminCertificate, ...]:
        """All current admins. The one that has been an admin for longest comes first."""
        return self._admins.current()

    def is_by_admin(self, invite: InviteCertificate) -> bool:
        """Whether an invite counts: its admin was not removed, or the removal left the invite in force."""
        return self._admins.is_in_force(invite.issuer, invite.document.hash)

    def update(self, nodes: Iterable[NodeKey], wall: int) -> bool:
        """Judge these nodes, and all nodes that depend on them, again. Returns whether `version` grew. `wall` is in
        seconds since 1970."""
        touched = set(nodes)
        touched |= self.removals.update(touched)
        for node in list(touched):
            touched |= self._reindex(node)
        return self._judge(touched, wall)

    def expire(self, wall: int) -> bool:
        """Judge members whose certificates may have ended by now. If the clock was set back, also judge nodes whose
        certificates have not ended yet. Returns whether `version` grew."""
        valid_again = [node for node in self._expired if self._others[node].expires > wall]
        due: list[NodeKey] = []
        if wall >= self._next_expiry:
            members = self.members.values()
            due = [member.key for member in members if member.certified.expires <= wall]
            later = (member.certified.expires for member in members if member.certified.expires > wall)
            self._next_expiry = min(later, default=float("inf"))
        if (due or self._overdue or self._expired) and self._presence.refresh(self._ousted, wall, force=bool(due)):
            # Other members may have seen these nodes since.
            due += [*self._overdue, *self._expired]
        return self.update([*due, *valid_again], wall) if due or valid_again else False

    def proof_of_absence(self, node: NodeKey, wall: int) -> list[Record]:
        """The records of members that prove why a node has expired."""
        certified = self._certified(node)
        return [] if certified is None or node not in self._expired else self._presence.proof(certified, wall)

    def verdict(self, node: NodeKey, wall: int) -> Verdict:
        """Whether a node is a member and, if not, why."""
        certified = self._certified(node)
        if certified is None:
            return Verdict.UNKNOWN
        if self._replica.has_ended(certified):
            return Verdict.REMOVED
        if self.removals.is_orphaned(certified):
            return Verdict.ORPHANED
        if self._usurps(certified):
            return Verdict.USURPING
        if certified.invite is not None and self._overdrawn(certified.invite) and not self.removals.is_confirmed(node):
            return Verdict.QUARANTINED
        return Verdict.MEMBER if certified.expires > wall or self._presence.stays(certified, wall) else Verdict.EXPIRED

    def documents_against(self, node: NodeKey, curve: bytes) -> list[AdminDocument]:
        """The documents of admins because of which the node with this CURVE key is no member. Empty if it is a member,
        or has left."""
        certified = self._certified(node)
        if certified is None or certified.curve != curve or self.get(node) is not None:
            return []
        return self.removals.against(certified)

    def gone(self, before: Members, wall: int) -> tuple[tuple[NodeKey, str], ...]:
        """The nodes that were members before and are not now, each with the reason: the kind of remove, or the
        verdict."""
        if before.ranks is self.members.ranks or not before:
            return ()
        nodes = (before.ranks.keys[rank] for rank in self.members.ranks.since(before.ranks).gone)
        return tuple((node, self._why(node, wall)) for node in nodes)

    def _why(self, node: NodeKey, wall: int) -> str:
        verdict = self.verdict(node, wall)
        if verdict is not Verdict.REMOVED:
            return str(verdict.value)
        return Action.EVICT.value if self._replica.evictions(node) else Action.LEAVE.value

    def _reindex(self, node: NodeKey) -> set[NodeKey]:
        """Update the look-up tables for a node. Returns the other nodes that have to be judged again: those that share
        a key with it, and the users of an invite that is now overdrawn, or no longer."""
        before, after = self._last_certified(node), self._certified(node)
        if before is None and after is None:
            return set()
        affected = self._claims.move(node, before, after)
        old_invite = before.joined_with if before is not None and node not in self._ousted else None
        # A node that is out does not count as a user of its invite. So if a peer lets in made-up nodes, its eviction
        # undoes the harm.
        is_ousted = after is not None and (bool(self._replica.evictions(node)) or self.removals.is_orphaned(after))
        new_invite = None if is_ousted or after is None else after.joined_with
        if is_ousted != (node in self._ousted):
            self._ousted = self._ousted.set(node, None) if is_ousted else self._ousted.delete(node)
        if old_invite != new_invite:
            for invite, step in ((old_invite, -1), (new_invite, 1)):
                if invite is not None:
                    self._uses = self._uses.set(invite, self._uses.get(invite, 0) + step)
                    affected |= self._users_if_overdraft_changed(invite)
        return affected

    def _usurps(self, certified: CertifiedNode) -> bool:
        """Whether a node claims a key without proof, and another node has proven that it holds this key. Proofs are
        checked only if two nodes claim the same key."""
        rivals = self._claims.rivals(certified)
        if not rivals or self._proven(certified):
            return False
        others = (found for rival in rivals if (found := self._certified(rival)) is not None)
        return any(
            not self._replica.has_ended(rival) and not self.removals.is_orphaned(rival) and self._proven(rival)
            for rival in others
        )

    def _proven(self, certified: CertifiedNode) -> bool:
        certificate = self._chain.certificate(certified.certificate)
        return isinstance(certificate, NodeCertificate) and certificate.proven

    def _users_if_overdraft_changed(self, invite: bytes) -> set[NodeKey]:
        """All users of an invite if it has become overdrawn, or no longer is."""
        if self._overdrawn(invite) == (invite in self._overdrawn_before):
            return set()
        self._overdrawn_before ^= frozenset({invite})
        known = (*self.members.values(), *self._quarantined.values())
        everybody = (*(member.certified for member in known), *self._others.values())
        return {certified.node for certified in everybody if certified.invite == invite}

    def _last_certified(self, node: NodeKey) -> CertifiedNode | None:
        known = self.get(node) or self._quarantined.get(node)
        return self._others.get(node) if known is None else known.certified

    def _judge(self, nodes: Iterable[NodeKey], wall: int) -> bool:
        """Judge these nodes, and update the tables. Returns whether that changed anything."""
        members: dict[NodeKey, Member | None] = {}
        quarantined: dict[NodeKey, Member | None] = {}
        expiry_changed: set[NodeKey] = set()
        overdue: set[NodeKey] = set()
        nodes = set(nodes)
        for node in nodes:
            verdict = self.verdict(node, wall)
            was_member, was_quarantined = self.get(node), self._quarantined.get(node)
            known = was_member or was_quarantined
            member = self._member(node, known) if verdict is Verdict.MEMBER else None
            in_quarantine = self._member(node, known) if verdict is Verdict.QUARANTINED else None
            if member != was_member:
                members[node] = member
            if in_quarantine != was_quarantined:
                quarantined[node] = in_quarantine
            if (verdict is Verdict.EXPIRED) != (node in self._expired):
                expiry_changed.add(node)
            if member is not None and member.certified.expires <= wall:
                overdue.add(node)
            certified = self._certified(node) if member is None and in_quarantine is None else None
            if certified is not None:
                self._others = self._others.set(node, certified)
            elif node in self._others:
                self._others = self._others.delete(node)
        self._expired ^= frozenset(expiry_changed)
        if overdue or self._overdue:
            self._overdue = self._overdue - nodes | overdue
        self._changed.update(members)
        if quarantined:
            self._quarantined = self._quarantined.change(quarantined)
        changed = bool(members or quarantined or expiry_changed)
        self.version += changed
        return changed

    def _member(self, node: NodeKey, before: Member | None) -> Member:
        record = self._replica.records[node]
        if before is not None and before.record is record:
            return before
        certified = self._chain.certified(record.credential)
        assert certified is not None, "verdict looked it up"
        self._next_expiry = min(self._next_expiry, certified.expires)
        return Member(node, record, certified, overlay_address(self._mesh, certified.wireguard, record.collision))

    def _certified(self, node: NodeKey) -> CertifiedNode | None:
        record = self._replica.records.get(node)
        return None if record is None else self._chain.certified(record.credential)

    def _overdrawn(self, invite: bytes) -> bool:
        certificate = self._chain.issuer(invite)
        return isinstance(certificate, InviteCertificate) and self._uses.get(invite, 0) > certificate.uses
