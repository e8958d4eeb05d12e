"""Contacts are the addresses of a few peers. A node that knows no other member finds the mesh through them: after it
has joined, or when its database is lost.

`StoredContacts` keeps them on disk. For members that were found by a short code, they include the endpoint that
answered. `Introduction` asks them for all documents of the mesh (`smeg.membership.introductions` answers).
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg import messages as m
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Record
from smeg.documents.tokens import MAX_CONTACTS, Contact
from smeg.local.changes import Change
from smeg.local.context import Behaviour, MeshContext
from smeg.membership.introductions import introduction_payload
from smeg.membership.range_digest import EMPTY
from smeg.model.membership.members import Members
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.replacing import replace
from smeg.schedule import Schedule

REFRESH_DELAY = 5.0
"""Seconds between a change of the members and the refresh of the contacts, because more changes may follow."""
MIN_REFRESH_INTERVAL = 60.0
"""The shortest time between two refreshes, in seconds."""
INTRODUCTION_INTERVAL = 2.0
LONGEST_INTRODUCTION_INTERVAL = 8.0
"""Seconds between two rounds of introductions. A busy contact answers each of them with all documents."""


class StoredContacts(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._directory = context.directory
        self._committer = context.committer
        self._refresh_at: float | None = None
        self._refreshed_at = -MIN_REFRESH_INTERVAL

    def report_code_endpoints(self) -> list[Message]:
        """Report the endpoints at which the short codes of members were answered."""
        return [m.MembersFoundAt(self._committer.stored.id, self._code_endpoints())]

    def add(self, contact: Contact) -> list[Message]:
        """Save a contact at the top of the list."""
        others = (each for each in self._committer.stored.contacts if each.curve != contact.curve)
        return self._save((contact, *others)[:MAX_CONTACTS])

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.MembersChanged) and self._refresh_at is None:
            self._refresh_at = max(now + REFRESH_DELAY, self._refreshed_at + MIN_REFRESH_INTERVAL)

    def act(self, schedule: Schedule) -> list[Message]:
        """Save the current contacts if they have changed."""
        if self._committer.is_writing_files or not schedule.is_due(self._refresh_at):
            return []
        self._refresh_at = None
        self._refreshed_at = schedule.now
        contacts = self._directory.contacts(MAX_CONTACTS, self._code_endpoints())
        return self._save(contacts) if contacts and contacts != self._committer.stored.contacts else []

    def _code_endpoints(self) -> dict[bytes, Endpoint]:
        return {
            contact.curve: contact.found for contact in self._committer.stored.contacts if contact.found is not None
        }

    def _save(self, contacts: tuple[Contact, ...]) -> list[Message]:
        self._committer.commit(Change(files=replace(self._committer.stored, contacts=contacts)))
        return self.report_code_endpoints()


def introduce(stored: StoredMesh, own: Record, contacts: Iterable[Contact]) -> list[Message]:
    """Introduce this node to these contacts, and ask them for all documents."""
    payload = introduction_payload(EMPTY, list(stored.admission), own)
    out: list[Message] = []
    for contact in contacts:
        out.append(m.Dial(stored.id, contact.curve, contact.dial_endpoints))
        out.append(m.SendNonMember(stored.id, m.Channel.JOIN, contact.curve, payload))
    return out


class Introduction:
    """Asks one contact, after two seconds two others, then four, and so on around the list.

    One live contact is usually enough. But if many nodes lost their disks at once, the first to answer may know no more
    than this node. So it goes on until it knows at least half of its contacts, or has asked all of them. It
    begins again if the documents stop coming before their end.

    `own` is this node's key. It decides which contact is asked first, so that not all nodes begin with the same one.
    """

    def __init__(self, own: NodeKey) -> None:
        self._first_contact = int.from_bytes(own[:4], "big")
        self._rounds = 0
        self._interval = INTRODUCTION_INTERVAL
        self._just_joined = False
        self._next_round_at: float | None = None
        self._more_contacts: tuple[Contact, ...] = ()
        """Peers that an interrupted transfer has made known."""

    def begin(self, now: float, just_joined: bool, join_seconds: float = 0.0) -> None:
        """Start asking. A contact that has just admitted this node may need as long again to answer."""
        self._interval = min(max(INTRODUCTION_INTERVAL, 2 * join_seconds), LONGEST_INTRODUCTION_INTERVAL)
        self._next_round_at = now
        self._just_joined = just_joined
        if just_joined:
            self._first_contact = 0

    def members_changed(self, members: Members, contacts: tuple[Contact, ...]) -> None:
        """Other members are known now. Stop asking if that is enough: for a node that has just joined, it always is."""
        among_members = [contact for contact in contacts if members.holder(contact.curve) is not None]
        has_asked_all = 2**self._rounds > len(contacts)
        if self._just_joined or 2 * len(among_members) >= len(contacts) or has_asked_all:
            self._next_round_at = None

    def interrupted(self, peers: tuple[Contact, ...], now: float) -> None:
        """The documents have stopped coming. Ask the next contacts, and these peers."""
        self._more_contacts = peers
        if self._next_round_at is None:
            self._next_round_at = now

    def poll(self, stored: StoredMesh, own: Record, schedule: Schedule) -> list[Message]:
        """Introduce this node to the next contacts, if it is time."""
        if not schedule.is_due(self._next_round_at):
            return []
        self._next_round_at = schedule.now + self._interval
        stored_curves = {contact.curve for contact in stored.contacts}
        more = (contact for contact in self._more_contacts if contact.curve not in stored_curves)
        return introduce(stored, own, self._next_contacts((*stored.contacts, *more)))

    def _next_contacts(self, contacts: tuple[Contact, ...]) -> list[Contact]:
        count = min(2**self._rounds, len(contacts))
        first = self._first_contact + 2**self._rounds - 1
        self._rounds = min(self._rounds + 1, len(contacts).bit_length())
        return [contacts[(first + step) % len(contacts)] for step in range(count)]
