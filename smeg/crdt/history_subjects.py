"""Names the machine, device or invitation that each entry of the audit log is about, and its owner at that time."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from smeg.commands.admins import HistorySubject
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.history_entry import HistoryEntry, HistoryEvent
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import PREFIX_BYTES
from smeg.model.devices import device_list
from smeg.model.membership.annex_table import annexes_with_label
from smeg.model.settings.owners import NAMED, Owner, ordinary_tags, owner_of, unique_name
from smeg.problems.clock_check import utc_text

_ONE_COMMAND_SECONDS = 5
"""A command signs the tags and the expiry separately, in either order."""


class Subjects:
    """Indexes the device names and changes of ownership in an audit log, to describe each of its entries."""

    def __init__(self, store: DocumentStore, history: Sequence[HistoryEntry], names: Mapping[bytes, str]) -> None:
        """`history` has the oldest entry first. `names` are those of nodes and admins."""
        self._store = store
        self._names = names
        self._devices = {each.device: each.device_name for each in history if each.device_name}
        if any(each.device for each in history):
            # A name in the log takes precedence over the one that a peer publishes now.
            self._devices = _published_device_names(store) | self._devices

        self._owners: defaultdict[bytes, list[tuple[int, Owner | None]]] = defaultdict(list)
        """By device, node or invitation: the time of each change of its tags, and its owner from then on."""
        for each in history:
            if each.tags is not None:
                self._owners[each.device or each.about].append((each.at, owner_of(each.tags)))

        known = {owner for changes in self._owners.values() for _, owner in changes if owner}
        self._namesakes = Counter(owner.name for owner in known)

    def of(self, entry: HistoryEntry) -> HistorySubject:
        is_about_person = bool(entry.name) and not entry.device
        if is_about_person:
            return {"subject": entry.name, "owner": entry.name, "summary": self._summary(entry, entry.name)}
        owner = owner_of(entry.tags) if entry.tags is not None else self._owner_at(entry)
        title = self._title(owner)
        return {"subject": self._subject(entry, title), "owner": title, "summary": self._summary(entry, title)}

    def _title(self, owner: Owner | None) -> str:
        """An owner's name, in a unique form if she has a namesake."""
        if owner is None:
            return ""
        if self._namesakes[owner.name] == 1:
            return owner.name
        return unique_name(owner.id) if owner.id.startswith(NAMED) else f"{owner.name} {owner.id}"

    def _summary(self, entry: HistoryEntry, owner: str) -> str:
        if entry.tags is not None:
            tags = ", ".join(sorted(ordinary_tags(entry.tags)))
            tags_text = f"tags: {tags}" if tags else "no tags"
            return f"owner: {owner}, {tags_text}" if owner else tags_text
        if entry.what is HistoryEvent.ADMITTED:
            return self._invitation_of(NodeKey(entry.about))
        return entry.detail if entry.summary is None else entry.summary

    def _invitation_of(self, node: NodeKey) -> str:
        """The signer of an admission may be a peer, or the admin that has renewed the certificate since."""
        chain = self._store.chain
        certified = self._store.roster.certified(node)
        if certified is None or not certified.joined_with:
            return ""
        invitation = chain.invitation(certified.joined_with)
        if invitation is None:
            return ""
        admin = chain.issuer(invitation.issuer)
        if admin is None:
            return ""

        text = f"invited by {self._names[admin.key]}"
        if invitation.ends:
            text += f" until {utc_text(invitation.ends)}"
        return text

    def _subject(self, entry: HistoryEntry, owner: str) -> str:
        short_id = node_id(NodeKey(entry.about))[:SHORT_ID_LENGTH]
        is_about_invitation = not entry.device and len(entry.about) == PREFIX_BYTES
        if is_about_invitation:
            return f"invitation for {owner}" if owner else f"invitation {short_id}"

        if entry.device:
            name = self._devices.get(entry.device) or f"device {wireguard_text(entry.device)[:SHORT_ID_LENGTH]}"
        else:
            name = self._names.get(entry.about) or f"machine {short_id}"
        return f"{name} ({owner})" if owner else name

    def _owner_at(self, entry: HistoryEntry) -> Owner | None:
        """A member without tags of its own has those of its invitation."""
        changes = self._owners.get(entry.device or entry.about, ())
        earlier = [owner for at, owner in changes if at <= entry.at + _ONE_COMMAND_SECONDS]
        if earlier:
            return earlier[-1]
        if entry.device:
            return None

        certified = self._store.roster.certified(NodeKey(entry.about))
        if certified is None:
            return None
        invite = (certified.joined_with or b"")[:PREFIX_BYTES]
        changes_of_invitation = self._owners.get(invite)
        if not changes_of_invitation:
            return None
        _, latest_owner = changes_of_invitation[-1]
        return latest_owner


def _published_device_names(store: DocumentStore) -> dict[bytes, str]:
    """By WireGuard key."""
    names: dict[bytes, str] = {}
    for peer in sorted(annexes_with_label(store.replica.annexes, device_list.LABEL)):
        for device in device_list.published_devices(store.replica.annexes[peer]):
            names[device.wireguard] = device.name
    return names
