"""Chooses the *reflectors*: members that mirror this daemon's challenges to any other daemon with the same keys
(`duplicate_identity.py`).

They are taken from the members that this node's failure detector monitors. A duplicate monitors the same members, so
they are connected to both daemons. There may be no such member, as for the only peer of a mesh. So the duplicate is
also dialled directly, at the endpoints in a *foreign* record: a record of this node that this daemon did not write.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.documents.tokens import Contact
from smeg.gossip_versions import Since
from smeg.local.context import Behaviour, MeshContext
from smeg.schedule import Schedule

MAX_REFLECTORS = 3
DIAL_DIRECTLY_FOR = 60.0
"""Seconds for which the endpoints of a foreign record are tried. They may just be this machine's former address."""


class ReflectorChoice(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._monitored: tuple[NodeKey, ...] = ()
        self._reflectors: list[Contact] | None = None
        """Cached, because a peer may monitor thousands of members. None after a change."""
        self._foreign_hash = b""
        self._foreign_endpoints: tuple[Endpoint, ...] = ()
        self._foreign_until: float | None = None

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.MonitoredMembers | m.MembersChanged):
            self._reflectors = None
        match message:
            case m.MonitoredMembers():
                self._monitored = message.members
            case m.MembersChanged() if (own := message.members.get(self._context.directory.own)) is not None:
                if own.record.hash != self._foreign_hash and self._is_foreign(own):
                    self._foreign_hash = own.record.hash
                    self._foreign_endpoints = own.record.gossip if own.role is Role.PEER else ()
                    self._foreign_until = now + DIAL_DIRECTLY_FOR if self._foreign_endpoints else None

    def _is_foreign(self, own: Member) -> bool:
        """Whether another daemon may have signed this record. The first one counts, because the disk may be a copy."""
        if not self._context.lifecycle.is_member:
            return not self._foreign_hash
        written = self._context.publisher.record
        return own.record.counter >= written.counter and own.record.hash != written.hash

    def act(self, schedule: Schedule) -> list[Message]:
        stored = self._context.committer.stored
        if schedule.is_due(self._foreign_until):
            self._foreign_endpoints, self._foreign_until = (), None
        if stored.stale:
            return []
        if self._reflectors is None:
            self._reflectors = self._choose()
        contacts = (*self._reflectors, *self._direct_contact())
        return [m.DuplicateCheckContacts(stored.id, contacts, stored.restored, self._context.publisher.record.counter)]

    def _choose(self) -> list[Contact]:
        """Pick the reflectors. Peers come first, because a paused daemon can still dial them."""
        members = self._context.directory.members
        monitored = (members[key] for key in self._monitored if key in members)
        eligible = [member for member in monitored if member.record.protocol >= Since.DUPLICATE_CHECK]
        eligible.sort(key=lambda member: (member.role is not Role.PEER, member.key))
        return [
            Contact(member.certified.curve, member.record.gossip if member.role is Role.PEER else ())
            for member in eligible[:MAX_REFLECTORS]
        ]

    def _direct_contact(self) -> list[Contact]:
        publisher = self._context.publisher
        endpoints = tuple(each for each in self._foreign_endpoints if each not in publisher.writer.wanted.gossip)
        return [Contact(publisher.certified.curve, endpoints)] if endpoints else []
