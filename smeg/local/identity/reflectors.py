"""Chooses the witnesses through which this daemon looks for a twin (`smeg/local/identity/duplicate_identity.py`).

Witnesses are members whose connections this node watches. A twin watches the same members, so they have a connection
with both daemons. There may be no such member, as for the only peer of a mesh. So the twin is also dialled directly,
at the endpoints in a record of this node that this daemon has not written.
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
"""Seconds for which the endpoints of such a record are tried. They may only be where this machine was before."""


class ReflectorChoice(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._watched: tuple[NodeKey, ...] = ()
        self._witnesses: list[Contact] | None = None
        """None if the watched members or their records have changed. A peer may watch thousands of members."""
        self._foreign_hash = b""
        """The hash of the latest record of this node that this daemon has not written."""
        self._elsewhere: tuple[Endpoint, ...] = ()
        """The endpoints in that record."""
        self._elsewhere_until: float | None = None

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.MonitoredMembers | m.MembersChanged):
            self._witnesses = None
        match message:
            case m.MonitoredMembers():
                self._watched = message.members
            case m.MembersChanged() if (own := message.members.get(self._context.directory.own)) is not None:
                if own.record.hash != self._foreign_hash and self._is_written_elsewhere(own):
                    self._foreign_hash = own.record.hash
                    self._elsewhere = own.record.gossip if own.role is Role.PEER else ()
                    self._elsewhere_until = now + DIAL_DIRECTLY_FOR if self._elsewhere else None

    def _is_written_elsewhere(self, own: Member) -> bool:
        """The first record comes from the disk, which may be a copy."""
        if not self._context.lifecycle.is_member:
            return not self._foreign_hash
        written = self._context.publisher.record
        return own.record.counter >= written.counter and own.record.hash != written.hash

    def act(self, schedule: Schedule) -> list[Message]:
        stored = self._context.committer.stored
        if schedule.is_due(self._elsewhere_until):
            self._elsewhere, self._elsewhere_until = (), None
        if stored.stale:
            return []
        if self._witnesses is None:
            self._witnesses = self._members()
        contacts = (*self._witnesses, *self._own_contact())
        return [m.DuplicateCheckContacts(stored.id, contacts, stored.restored, self._context.publisher.record.counter)]

    def _members(self) -> list[Contact]:
        """Peers come first, because a daemon that has given way can still dial them."""
        members = self._context.directory.members
        watched = (members[key] for key in self._watched if key in members)
        able = [member for member in watched if member.record.protocol >= Since.TWINS]
        able.sort(key=lambda member: (member.role is not Role.PEER, member.key))
        return [
            Contact(member.certified.curve, member.record.gossip if member.role is Role.PEER else ())
            for member in able[:MAX_REFLECTORS]
        ]

    def _own_contact(self) -> list[Contact]:
        publisher = self._context.publisher
        endpoints = tuple(each for each in self._elsewhere if each not in publisher.writer.wanted.gossip)
        return [Contact(publisher.certified.curve, endpoints)] if endpoints else []
