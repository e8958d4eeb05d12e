"""Computes the mesh after the undo of an admin's changes, by applying its removal to a copy of the documents.

The copy gets what members will get, and then does what they will do. A key that is made up for the purpose signs, so
that a recovery is previewed before the user types the code.
"""

from collections import defaultdict
from collections.abc import Iterator
from functools import cached_property

from msgspec import Struct

from smeg.crdt.admins import roles_by_node
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.inventory import Inventory
from smeg.crdt.store_views import inventory_of
from smeg.crdt.undo.devices import describes_devices, device_pasts, devices_after
from smeg.crdt.undo.earlier_certificates import earlier_certificates
from smeg.crdt.undo.newcomers import Admissions
from smeg.crdt.undo.retained_documents import current_certificates, documents_in_use
from smeg.crdt.undo.timeline import Timeline
from smeg.documents import keyed_hashes
from smeg.documents.admin_documents import (
    MAX_RETAINED,
    recovery_serial,
    root_certificate,
    seal_admin_removal,
    seal_invite_revocation,
)
from smeg.documents.annexes import Annex
from smeg.documents.certificates import AdminCertificate, InviteCertificate, NodeCertificate
from smeg.documents.keys import KEY_BYTES, NodeKey, Secret
from smeg.documents.records import MAX_LIST_ENTRIES, Member, Record
from smeg.documents.removes import AdminChange, AdminDocument, Undoing, read_remove
from smeg.documents.signing import Document, document_hash
from smeg.documents.token_summary import TokenSummary
from smeg.errors import Problem
from smeg.model.devices import device_list
from smeg.model.devices.device_list import Device
from smeg.model.membership.access_state import State
from smeg.model.membership.annex_table import annexes_with_label
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.setting_kinds import subject_of_setting
from smeg.model.settings.setting_versions import vector_of
from smeg.util.notation import first_few
from smeg.util.program_versions import is_at_least
from smeg.util.replacing import replace

_STAND_IN = Secret(bytes(KEY_BYTES))
_FIRST_WITH_JOURNAL = "2.1.0"


def follows_undo(record: Record) -> bool:
    """Whether a member keeps its keys when it is evicted, and restores its certificate and its devices."""
    return is_at_least(record.version, _FIRST_WITH_JOURNAL)


class PeerDevices(Struct, frozen=True):
    listed: tuple[Device, ...]
    """As the peer has last published them, even if it was evicted since."""
    wanted: list[Device]


class Forecast:
    """With `then`, the admin's documents from the journal stay valid. Without, those that it has dated early enough."""

    def __init__(
        self, timeline: Timeline, admin: AdminCertificate, then: DocumentStore | None, is_recovery: bool
    ) -> None:
        self.timeline = timeline
        self.admin = admin
        self.then = then
        self.undoing = Undoing(admin.key, timeline.past.time, is_recovery)
        issuers = timeline.now.chain.issuers.items()
        self.certificates = frozenset(key for key, each in issuers if each.key == admin.key)
        """The hashes of all certificates that the admin's key ever had."""
        self.in_use = self._documents_in_use()
        """The hashes of the documents to retain, the most important first."""
        self.store = timeline.now.fork()
        self.devices: dict[NodeKey, PeerDevices] = {}
        self.is_overruled = self._has_earlier_recovery()
        """Whether a recovery of this admin reaches back at least as far, so that there is nothing left to undo."""

        self._remove_admin()
        self._return_to_earlier_certificates()
        self.to_evict = self._nodes_to_evict()
        """The nodes that a recovery evicts, the admin's own first. `store` and `inventory` still have them."""
        self._restore_devices()
        self.inventory = inventory_of(self.store, timeline.wall)

    def _has_earlier_recovery(self) -> bool:
        removals = self.timeline.now.roster.admins.valid_removals()
        undos = (each.change.undoing for each in removals if each.covers(self.admin))
        return any(each and each.is_recovery and each.since <= self.undoing.since for each in undos)

    def _documents_in_use(self) -> list[bytes]:
        timeline = self.timeline
        if self.then is None:
            memberships = current_certificates(timeline.inventory)
            return documents_in_use(
                timeline.inventory, timeline.own, self.certificates, memberships, timeline.past.time
            )
        removals = self.then.roster.removals
        valid = (each for each in self.then.chain.credentials.values() if not removals.is_orphaned(each))
        return documents_in_use(self._inventory_then, timeline.own, self.certificates, valid)

    @cached_property
    def _inventory_then(self) -> Inventory:
        assert self.then is not None
        return inventory_of(self.then, self.timeline.wall)

    def _remove_admin(self) -> None:
        store = self.store
        wall = self.timeline.wall
        signer = store.verifier.read(root_certificate(_STAND_IN).raw)
        assert isinstance(signer, AdminCertificate)
        store.chain.issuers = store.chain.issuers.insert(signer.document.hash, signer)

        changed: list[NodeKey] = []
        for document in self.sign_removal(signer.document, _STAND_IN, bytes(keyed_hashes.KEY_BYTES)):
            part = read_remove(document)
            assert isinstance(part, AdminChange)
            store.replica.add_remove(replace(part, undoing=self.undoing))  # Only the root key could sign a recovery.
            changed.append(part.node)
        store.roster.update([*changed, *store.replica.reselect(store.is_in_force)], wall)

        earlier = self.then.replica.admin_documents.values() if self.then is not None else ()
        store.accept_documents((each.raw for each in earlier if store.is_in_force(each)), wall)
        store.accept_documents(self.sign_token_revocations(signer.document, _STAND_IN), wall)

    def sign_removal(self, by: Document, seed: Secret, hash_key: bytes) -> list[Document]:
        timeline = self.timeline
        retained = self.in_use[:MAX_RETAINED]
        return seal_admin_removal(timeline.mesh, self.admin, by, seed, timeline.wall, retained, hash_key, self.undoing)

    def sign_token_revocations(self, by: Document, seed: Secret) -> list[bytes]:
        """Close the admin's tokens that stay valid for the sake of their users. The thief may have them."""
        if self.then is None:
            return []
        timeline = self.timeline
        users_then = _users_by_invite(self.then)
        users_now = _users_by_invite(timeline.now)
        serial = recovery_serial(self.undoing.since) if self.undoing.is_recovery else timeline.wall
        documents = []
        for key, users in sorted(users_then.items()):
            invite = self.then.chain.invitation(key)
            if invite is None or invite.issuer not in self.certificates:
                continue
            was_open = invite.deadline >= self.undoing.since and len(users) < invite.uses
            if was_open or not users_now[key] <= users:
                documents.append(self._close(invite, users, by, seed, serial).raw)
        return documents

    def _close(
        self, invite: InviteCertificate, users: set[NodeKey], by: Document, seed: Secret, serial: int
    ) -> Document:
        # A later date would make it an expiry, which spares all users that an admin has confirmed.
        at = min(self.timeline.wall, invite.deadline - 1)
        staying = users if len(users) <= MAX_LIST_ENTRIES else None
        token = TokenSummary.of(invite)
        return seal_invite_revocation(self.timeline.mesh, invite.document.hash, by, seed, staying, at, token, serial)

    def _return_to_earlier_certificates(self) -> None:
        store = self.store
        replica = store.replica
        wall = self.timeline.wall
        returning = earlier_certificates(store, self.timeline.past.replaced, wall)
        returning = {node: chain for node, chain in returning.items() if follows_undo(replica.records[node])}
        store.accept_documents((raw for chain in returning.values() for raw in chain), wall)
        for node, chain in returning.items():
            record = replace(replica.records[node], credential=document_hash(chain[-1]))
            replica.records = replica.records.insert(node, record)
        store.roster.update(returning, wall)

    def _nodes_to_evict(self) -> list[NodeKey]:
        if self.then is None or not self.undoing.is_recovery:
            return []
        chain = self.store.chain
        roster = self.store.roster
        admins = {each.key for each in roster.admins.current()}  # Only the root key appoints them.
        renewed = set[NodeKey]()
        for certified in filter(Admissions(self.then).is_renewed_newcomer, chain.credentials.values()):
            if roster.removals.is_orphaned(certified) or roster.is_evicted(certified):
                continue
            # A node that has seen only the renewal lacks the invitation, which may be the thief's.
            invite = chain.invitation(certified.joined_with)
            if invite is None or invite.issuer in self.certificates:
                renewed.add(certified.node)
        return [node_of_admin(self.then, self.admin), *sorted(renewed - admins)]

    def _restore_devices(self) -> None:
        store = self.store
        timeline = self.timeline
        # Members have dropped the annexes of evicted peers, and so has `timeline.now` if this node is one.
        journaled = store.verifier.read_all((*timeline.past.replaced, *timeline.past.documents))
        annexes = (each for each in journaled if isinstance(each, Annex) and describes_devices(each.label))
        store.accept_documents((each.raw for each in annexes), timeline.wall)

        pasts = device_pasts(timeline.past, store.verifier)
        inventory = inventory_of(store, timeline.wall)
        for peer in sorted(annexes_with_label(store.replica.annexes, device_list.LABEL)):
            if peer not in inventory.nodes:
                continue
            listed = device_list.published_devices(store.replica.annexes[peer])
            evicted = inventory.facts.evicted_devices
            wanted = list(listed) if self.is_overruled else devices_after(self.undoing, pasts[peer], listed, evicted)
            self.devices[peer] = PeerDevices(listed, wanted)
            if follows_undo(store.replica.records[peer]) and wanted != list(listed):
                self._publish_devices(peer, listed, wanted)

    def _publish_devices(self, peer: NodeKey, listed: tuple[Device, ...], wanted: list[Device]) -> None:
        replica = self.store.replica
        bodies = dict.fromkeys(device_list.encode_annexes(listed), b"") | device_list.encode_annexes(wanted)
        counter = replica.records[peer].counter
        mesh = self.store.mesh
        annexes = {
            label: Annex(mesh, document_hash(body), b"", peer, label, counter, body) for label, body in bodies.items()
        }
        replica.annexes = replica.annexes.with_annexes(peer, annexes)

    def restored_documents(self) -> list[bytes]:
        """The earlier versions to publish again, because members have dropped them."""
        if self.then is None:
            return []
        restored = filter(self._is_restored, self.then.replica.admin_documents.values())
        in_order = sorted(restored, key=lambda each: each.node)
        return list(dict.fromkeys(raw for each in in_order for raw in self.store.chain.with_issuers(each)))

    def _is_restored(self, document: AdminDocument) -> bool:
        if document.token in self.store.roster.removals.retired:
            return False
        before, after = (each.replica.admin_documents.get(document.node) for each in (self.timeline.now, self.store))
        return after is not None and after.hash == document.hash and (before is None or before.hash != document.hash)

    def is_in_force(self, document: AdminDocument) -> bool:
        return self.store.roster.admins.is_in_force(document.by, document.hash)

    def has_access(self, node: NodeKey) -> bool:
        """Whether a node is a member afterwards, or an admin can make it one again without a token."""
        entry = self.inventory.nodes.get(node)
        return entry is not None and entry.state is not State.LAPSED and node not in self.to_evict

    def removed_members(self) -> list[Member]:
        nodes = self.timeline.inventory.nodes
        return [
            each.member
            for key, each in sorted(nodes.items())
            if not each.state.is_departed and not self.has_access(key)
        ]

    def inherited_changes(self) -> Iterator[Problem]:
        """A setting is signed as a whole, so another admin's later version repeats what this one has put into it."""
        if self.then is None:
            return
        states = self.inventory.facts.settings.merged_states
        subjects = {subject_of_setting(name) for name, state in states.items() if self._builds_on_undone(state)}
        subjects |= {f"the permissions of {each.record.name}" for each in self._renewed_by_both(self.then)}
        if subjects:
            message = (
                f"another admin has changed these since, and may have kept an undone change: {first_few(subjects)}"
            )
            yield Problem("change-inherited", message, "`smeg-cli history` shows them; check them, and correct them")

    def _renewed_by_both(self, then: DocumentStore) -> list[Member]:
        """The members that this admin has certified since, and also another one. A certificate has all permissions."""
        replaced = self.store.verifier.read_all(self.timeline.past.replaced)
        renewals = (each for each in replaced if isinstance(each, NodeCertificate) and each.issuer in self.certificates)
        nodes = {each.key for each in renewals if each.document.hash not in then.chain}
        members = (each for key, each in self.store.roster.members.items() if key in nodes and self.has_access(key))
        return [
            each for each in members if each.certified.parent is None and each.certified.credential not in then.chain
        ]

    def _builds_on_undone(self, state: MergedState) -> bool:
        of_others = [each.change for each in state.concurrent if each.change.by not in self.certificates]
        seen = [(by, number) for change in of_others for by, number in change.seen.items() if by in self.certificates]
        if not seen:
            return False
        known = vector_of(self._inventory_then.facts.settings.merged_state(state.name).versions)
        return any(number > known.get(by, 0) for by, number in seen)


def node_of_admin(store: DocumentStore, admin: AdminCertificate) -> NodeKey:
    """The node that holds an admin's key."""
    (node,) = roles_by_node([admin], list(store.chain.credentials.values()))
    return node


def _users_by_invite(store: DocumentStore) -> defaultdict[bytes, set[NodeKey]]:
    """Without those that a revocation excludes already."""
    found = defaultdict[bytes, set[NodeKey]](set)
    for certified in store.chain.credentials.values():
        if certified.joined_with is not None and not store.roster.removals.is_orphaned(certified):
            found[certified.joined_with].add(certified.node)
    return found
