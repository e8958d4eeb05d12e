"""Publishes this node's own record and annexes in one mesh, and decides when.

Both go to every member, so they are not written more often than needed. Each is on disk before it is published. If
others know a newer document of this node than it has written itself, a second daemon may be running with a copy of its
state. Then the node publishes nothing for a while.
"""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv6Address
from random import Random

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_address
from smeg.documents.keys import NodeKey
from smeg.documents.profile import NodeProfile
from smeg.documents.records import CertifiedNode, Record
from smeg.documents.signing import Document
from smeg.local.annexes import OwnAnnexes
from smeg.local.progress import Progress
from smeg.local.record import OwnRecordWriter
from smeg.local.relay import OwnRelay
from smeg.local.remembered import Remembered
from smeg.local.saving import Purpose, Saving
from smeg.local.second_daemon import SecondDaemon
from smeg.local.settings import Keys, MeshSettings, RoleSetting
from smeg.membership.name_conflicts import NameConflictCheck
from smeg.model import enforced_rules
from smeg.model.members import Members
from smeg.model.role_reasons import CHOSEN, METERED
from smeg.schedule import Schedule

REPUBLISH_AFTER = 1.0
"""The shortest time between two records, in seconds."""


class Publishing:
    """`settings` determine the contents of the record."""

    def __init__(self, node: NodeKey, keys: Keys, settings: MeshSettings, progress: Progress, saving: Saving) -> None:
        mesh = saving.stored
        self._mesh = mesh.id
        self._identity = keys.identity
        self._progress = progress
        self._saving = saving
        self._writer: OwnRecordWriter | None = None
        self._relay = OwnRelay(node)
        self._name_check = NameConflictCheck(node)
        self._second_daemon = SecondDaemon(mesh.id, mesh.name)
        self._republish_at = 0.0
        self._port_mapping_done = False
        """Whether the attempt to open ports on the router is over, with or without success."""
        self.settings = settings
        self.annexes = OwnAnnexes(mesh.id, node, keys.identity)
        self.paused = False
        """Whether nothing may be published yet, because other members may know newer documents of this node."""
        self._members = Members()
        """All members with the records that others know, this node included. They may arrive before the device is
        ready."""

    @property
    def writer(self) -> OwnRecordWriter:
        """Available only after this node was admitted."""
        assert self._writer is not None
        return self._writer

    @property
    def record(self) -> Record:
        """The newest record of this node, on disk or about to be."""
        assert self.writer.record is not None
        return self.writer.record

    @property
    def has_static_clients(self) -> bool:
        """Whether devices without a daemon are reached through this node."""
        return bool(self._saving.stored.statics)

    @property
    def address(self) -> IPv6Address:
        """The address of this node in the mesh."""
        return overlay_address(self._mesh, self.writer.certified.wireguard, self.record.collision)

    def use_certificate(self, certified: CertifiedNode) -> None:
        """Use another certificate from now on. The next record names it."""
        self.writer.certified = certified
        self._apply_settings()

    # Beginning.

    def resume(self, known: Remembered, random: Random | None, now: float) -> None:
        """Continue from what is on disk. `random` is given if there must have been a record, even if none is found."""
        if known.record is not None and known.record.client not in (CHOSEN, METERED):
            # The result from before this start holds until a new test contradicts it.
            self.settings = replace(self.settings, unreachable_by=known.record.client)
        if known.record is not None:
            self.settings = replace(self.settings, translated=self.settings.nat_address_in(known.record))
        writer = self._new_writer(known.certified)
        if known.record is not None:
            writer.resume(known.record)
            self._name_check.resume(known.record.name)
        elif random is not None:
            writer.resume_without_record(random)
        # After a restore from a backup, others know newer records than the disk has.
        writer.adapt_to_members(self._members)
        self.annexes.begin(writer, known.annexes, now)

    def join(self, certified: CertifiedNode, counter: int, now: float) -> None:
        """Begin as a new member. `counter` is the highest from an earlier membership, or 0."""
        writer = self._new_writer(certified)
        if counter:
            # Everything that this node published back then is void.
            writer.raise_counter(counter)
            writer.raise_floor(counter + 1)
        self.annexes.begin(writer, (), now)

    def _new_writer(self, certified: CertifiedNode) -> OwnRecordWriter:
        stored, settings = self._saving.stored, self.settings
        wanted = settings.own_record(certified.role, self._saving.port, stored.profile)
        self._writer = OwnRecordWriter(self._mesh, self._identity, wanted, certified, settings.provisional)
        return self._writer

    def admitted(self, now: float) -> None:
        """The first record is on disk: from now on this node publishes its own documents."""
        self._second_daemon.begin(now)
        self._republish_at = now + REPUBLISH_AFTER

    # Changes of the contents.

    def update(self, message: Message, now: float) -> None:
        match message:
            case m.MembersChanged():
                self._members = message.members
                self._relay.update(message)
                if self._writer is not None and self._writer.adapt_to_members(message.members):
                    self._second_daemon.note_conflict(now)
            case m.AdvertisementsChanged() | m.AnnexesChanged():
                if self.annexes.update(message, now) and self._second_daemon.is_past_startup(now):
                    self._second_daemon.note_conflict(now)
            case m.LivenessChanged() | m.RoutesChanged() | m.PathsChanged() | m.TunnelsSeen():
                self._relay.update(message)
            case m.SelfConfigured():
                self._configure(message)
            case m.RulesEnforced():
                self.annexes.set(enforced_rules.LABEL, enforced_rules.body(message.version, message.problem))
            case m.PortsOpened():
                self._port_mapping_done = True
                self.settings = replace(self.settings, opened=message.endpoints, provisional=False)
                self._apply_settings()

    def _configure(self, message: m.SelfConfigured) -> None:
        self.settings = replace(
            self.settings,
            name=message.name,
            gossip=message.gossip,
            keepalive=message.keepalive,
            provisional=message.provisional and not self._port_mapping_done,
            role=RoleSetting(message.role),
        )
        self._apply_settings()

    def set_listen_port(self, port: int, relays: bool) -> None:
        """WireGuard listens on this port from now on. `relays`: whether this host can pass on encrypted packets."""
        self._saving.port = port
        self.settings = replace(self.settings, relays=relays)
        self._apply_settings()

    def set_reachability(self, reason: str, translated: str = "") -> None:
        """Set the result of the reachability tests. `reason` has the protocols by which others cannot dial this node,
        and is empty if they can. `translated` is the address at which a NAT forwards packets to this node, if there is
        one."""
        if (reason, translated) != (self.settings.unreachable_by, self.settings.translated):
            self.settings = replace(self.settings, unreachable_by=reason, translated=translated)
            self._apply_settings()

    def _apply_settings(self) -> None:
        """Put the current name, role and endpoints into the next record."""
        if self._writer is not None:
            wanted = self.settings.own_record(self._writer.certified.role, self._saving.port)
            self._writer.set_identity(wanted, self.settings.provisional)

    def write_profile(self, profile: NodeProfile, now: float) -> Document:
        """Write a record with this profile, to be published at once. Raises `LocalError` if it does not fit."""
        self.writer.set_profile(profile)
        document = self.writer.revise()
        assert document is not None, "the profile has changed"
        self._republish_at = now + REPUBLISH_AFTER
        return document

    # Publishing.

    def save_annexes(self, schedule: Schedule) -> list[Message]:
        """Save the annexes that have changed, if it is time to publish them."""
        documents = self.annexes.revise(schedule.now) if schedule.is_due(self._annexes_at()) else ()
        return self._saving.save_annexes(documents, schedule.now) if documents else []

    def save_record(self, schedule: Schedule) -> list[Message]:
        """Save the record if it has changed and it is time to publish it."""
        if self._writer is None:
            return []
        self._relay.settle(self._writer, schedule)
        if (earlier := self._name_check.poll(self._writer.wanted.name, self._members, schedule)) is not None:
            self._writer.set_earlier_holders(earlier)
        document = self._writer.revise() if schedule.is_due(self._record_at()) else None
        if document is None:
            return []
        self._republish_at = schedule.now + REPUBLISH_AFTER
        return self._saving.save_documents(Purpose.RECORD, (document.raw,), schedule.now)

    def alarms(self, schedule: Schedule) -> list[Message]:
        """Problems for the user: a document could not be published, or a second daemon is running."""
        return self.annexes.alarms() + self._second_daemon.alarms(schedule)

    def _record_at(self) -> float | None:
        """When to write the next record. None if nothing has changed, or if the last one is not on disk yet."""
        if self._writer is None or not self._writer.has_news() or not self._may_publish():
            return None
        return 0.0 if self._writer.has_changed_relay() else max(self._republish_at, self._second_daemon.quiet_until)

    def _annexes_at(self) -> float | None:
        """When to write the next annexes. None if nothing has changed, or if the last documents are not on disk yet."""
        due = self.annexes.due() if self._may_publish() else None
        return max(due, self._second_daemon.quiet_until) if due is not None else None

    def _may_publish(self) -> bool:
        return self._progress.is_member and not self.paused and not self._saving.has_documents_to_publish()
