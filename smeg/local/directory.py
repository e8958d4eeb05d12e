"""The directory of a mesh: its members, admins and invitations, and which members are up.

Everything comes from the latest `MembersChanged`, `AuthorityChanged` and `LivenessChanged`. This file only looks things
up. It does not decide who is a member, or alive.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from itertools import islice
from random import Random

from smeg import messages as m
from smeg.documents.certificates import AdminCertificate, InviteCertificate, Role
from smeg.documents.endpoints import Endpoint, is_private
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode, Member, Record
from smeg.documents.removes import Eviction
from smeg.documents.signed_settings import Setting, newest
from smeg.documents.tokens import Contact
from smeg.errors import LocalError
from smeg.local.authority import find_member
from smeg.membership.presence import is_time_limited
from smeg.model.gone import Gone
from smeg.model.members import Members


class MemberDirectory:
    """`own` is this node, which is among the members."""

    def __init__(self, own: NodeKey, mesh_name: str = "") -> None:
        self.own = own
        self.mesh_name = mesh_name
        self._gone = Gone()
        self._members = Members()
        self._silent: frozenset[NodeKey] = frozenset()
        self._dead: frozenset[NodeKey] = frozenset()
        self.quarantined: Mapping[NodeKey, Member] = {}
        self.issuers: Mapping[bytes, AdminCertificate | InviteCertificate] = {}
        """The certificates of admins and the invitations, by hash."""
        self.admins: tuple[AdminCertificate, ...] = ()
        self.evicts: Mapping[NodeKey, Eviction] = {}
        self._credentials: Mapping[bytes, CertifiedNode] = {}

    def update(self, message: m.MembersChanged | m.AuthorityChanged | m.LivenessChanged) -> None:
        match message:
            case m.MembersChanged():
                self._gone.see(self._members, message.gone)
                self._members, self.quarantined = message.members, message.quarantined
            case m.AuthorityChanged():
                self.issuers, self.admins, self.evicts = message.issuers, message.admins, message.evicts
                self._credentials = message.credentials
            case m.LivenessChanged():
                self._silent, self._dead = message.silent, message.pruned

    def settings(self) -> dict[str, Setting]:
        """The settings that admins have signed for the whole mesh."""
        return newest(self.evicts.values())

    def users_by_invite(self) -> dict[bytes, set[NodeKey]]:
        """For each invitation, all nodes that have ever joined with it, whether they are still in the mesh or not."""
        found: defaultdict[bytes, set[NodeKey]] = defaultdict(set)
        for certified in self._credentials.values():
            if certified.joined_with is not None:
                found[certified.joined_with].add(certified.node)
        return found

    def is_alone(self) -> bool:
        """Whether no other member is known."""
        return all(key == self.own for key in self._members)

    def is_any_other_up(self) -> bool:
        return any(key != self.own and self.is_up(key) for key in self._members)

    def contacts(self, limit: int, code_endpoints: Mapping[bytes, Endpoint] | None = None) -> tuple[Contact, ...]:
        """The contacts of the first peers, at most `limit`.

        `code_endpoints` has the endpoints at which short codes were answered, by the CURVE keys of the members that
        made the codes. These members come first. A private address that the member publishes anyway is not kept,
        because it may belong to another host tomorrow.
        """
        first = []
        for curve, endpoint in (code_endpoints or {}).items():
            holder = self._members.holder(curve)
            if holder is None:
                continue
            published = self._members[holder].record.gossip
            if not is_private(endpoint.host) or all(endpoint.host != each.host for each in published):
                first.append(Contact(curve, published, endpoint))
        known = {contact.curve for contact in first}
        # This is called after every change of a member. So of thousands only the first few are examined.
        peers = (
            Contact(member.certified.curve, member.record.gossip)
            for key, member in self._members.items()
            if key != self.own and member.role is Role.PEER and member.record.gossip
            if member.certified.curve not in known
        )
        return (*first, *islice(peers, limit - len(first)))

    def random_peers(self, limit: int, random: Random) -> tuple[NodeKey, ...]:
        """Random peers that are not thought dead, at most `limit`."""
        living = [key for key in self._members.rings.peers if key != self.own and key not in self._silent]
        return tuple(random.sample(living, min(limit, len(living))))

    def find_other(self, text: str) -> Member:
        """The node that a name or the beginning of an id means, in quarantine or not. Raises `LocalError`, also if it
        is this node."""
        target = self.find_any(text)
        if target.key == self.own:
            raise LocalError("evict-self", "this is the node itself", "use `smeg-cli leave-mesh`")
        return target

    def find_any(self, text: str) -> Member:
        """The node that a name or the beginning of an id means. This node is allowed, too. Raises `LocalError`."""
        try:
            return find_member(self.everybody(), text, self._dead)
        except LocalError as error:
            raise self._gone.explain(text, self.mesh_name) or error from None

    def members(self) -> Iterable[Member]:
        """All members, without the nodes in quarantine."""
        return self._members.values()

    def sorted_keys(self) -> tuple[NodeKey, ...]:
        return self._members.ranks.keys

    def record(self, node: NodeKey) -> Record:
        """The newest record of a member."""
        return self._members[node].record

    def outdated(self) -> list[str]:
        """The names of members that run releases 1 and 2, to which a membership ends with its certificate."""
        return [member.record.name for member in self._members.values() if not member.record.presence_report]

    def is_time_limited(self, certified: CertifiedNode) -> bool:
        """Whether a membership is meant to end with its certificate."""
        issuer = self.issuers.get(certified.admin)
        return is_time_limited(certified, issuer if isinstance(issuer, AdminCertificate) else None)

    def is_up(self, node: NodeKey) -> bool:
        """Whether the daemon of a member answers, as far as is known."""
        return node not in self._silent and node not in self._dead

    def is_dead(self, node: NodeKey) -> bool:
        return node in self._dead

    def everybody(self) -> dict[NodeKey, Member]:
        """All members, and the nodes in quarantine."""
        return {**self._members, **self.quarantined}
