"""The core of this node's own part in one mesh: it enters the mesh, and then passes each message to the file for that
behaviour.

It is a state machine over the states in `progress`. `MeshStarted` says that the node is a member and its record is on
disk. `MeshStopped` says that the mesh has ended on this node, and why. The actors of the mesh are stopped elsewhere.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from random import Random

from smeg import messages as m
from smeg.clock import plausible_time
from smeg.core import Message
from smeg.documents.keys import Entropy, node_key
from smeg.documents.tokens import Token
from smeg.documents.verifier import Verifier
from smeg.errors import LocalError, Problem, RemoteError
from smeg.local.admin_duties import AdminDuties
from smeg.local.authority import Authority
from smeg.local.contacts import Introduction, StoredContacts
from smeg.local.context import MeshContext
from smeg.local.directory import MemberDirectory
from smeg.local.joining import Joining, JoinKeys, Stage
from smeg.local.leaving import Leaving
from smeg.local.membership_alarms import WARNING, MembershipAlarms
from smeg.local.own_certificate import OwnCertificate
from smeg.local.own_role import OwnRole
from smeg.local.presence_reports import PresenceReporter
from smeg.local.progress import Progress, State
from smeg.local.publishing import Publishing
from smeg.local.rekeying import Rekeying
from smeg.local.remembered import about, remember
from smeg.local.requests import command_handlers
from smeg.local.restored import Restored
from smeg.local.saving import Purpose, Saving
from smeg.local.settings import Keys, MeshSettings, Origin
from smeg.local.static_client_host import StaticClientHost
from smeg.model.stored import StoredMesh
from smeg.moved import departed
from smeg.schedule import Schedule, Scheduled

ALONE = 3.0
"""Seconds after which a joiner becomes active even if no records of other members have arrived."""

__getattr__ = departed(__name__)


class Mesh(Scheduled):
    """`token` is required with `Origin.JOINED`. `wall` gives seconds since 1970."""

    def __init__(
        self,
        stored: StoredMesh,
        origin: Origin,
        keys: Keys,
        settings: MeshSettings,
        verifier: Verifier,
        random: Random,
        entropy: Entropy,
        wall: Callable[[], int],
        token: Token | None = None,
    ) -> None:
        node = self._node = node_key(keys.identity)
        # A large mesh has many documents. Nearly all are about other nodes, and not needed here.
        stored = replace(stored, documents=about(node, stored.documents))
        self._mesh = stored.id
        self._origin = origin
        self._token = token
        self._first_record_is_new = False
        self._joining: Joining | None = None
        self._early_links: list[m.LinkFailed | m.LinkAccepted] = []
        """The results of the first dial that arrived before the device was ready."""

        progress = self._progress = Progress()
        saving = self._saving = Saving(stored)
        directory = self._directory = MemberDirectory(node, stored.name)
        publishing = self._publishing = Publishing(node, keys, settings, progress, saving)
        authority = Authority(stored, verifier, entropy, wall, keys.identity)
        context = self._context = MeshContext(
            stored.id, keys, progress, directory, authority, publishing, saving, verifier, random, entropy, wall
        )

        self._duties = AdminDuties(context)
        self._alarms = MembershipAlarms(stored.id, stored.name)
        self._introduction = Introduction(node)
        self._contacts = StoredContacts(directory, saving)
        self._restored = Restored(context)
        self._presence = PresenceReporter(directory, wall)
        self._static_clients = StaticClientHost(context)
        self._rekeying = Rekeying(context)
        self._certificate = OwnCertificate(context, self._rekeying)
        self._role = OwnRole(context)
        self._leaving = Leaving(context)

        self._handlers = command_handlers(
            context,
            alarms=self._alarms,
            contacts=self._contacts,
            leave=self._leaving,
            rekeying=self._rekeying,
            renewing=self._duties.renewing,
            role=self._role,
            rules=self._duties.rules,
            static_clients=self._static_clients,
        )

    # The interface of a core.

    def begin(self, now: float) -> list[Message]:
        if self._token is None or not self._token.contacts:
            return []
        # The connection can be made while the device is still being set up.
        first = self._token.contacts[0]
        return [m.Dial(self._mesh, first.curve, first.dial_endpoints)]

    def handle(self, message: Message, now: float) -> list[Message]:
        match self._progress.state, message:
            case State.WAITING, m.DeviceReady():
                return self._device_ready(message, now)
            case State.ACTIVE, m.DeviceReady():
                # The interface was made again, perhaps with another port.
                self._publishing.set_listen_port(message.listen_port, message.relays)
            case State.WAITING, m.DeviceFailed() if self._origin is not Origin.RESUMED:
                return self._end(message.problem)
            case State.WAITING, m.LinkFailed() | m.LinkAccepted() if self._token is not None:
                self._early_links.append(message)
            case State.JOINING, m.Received(channel=m.Channel.WELCOME) if self._joining is not None:
                try:
                    self._joining.answer(message, now)
                except RemoteError as error:
                    return self._end(error.problem)
            case State.JOINING, m.LinkFailed() | m.LinkAccepted() if self._joining is not None:
                self._joining.link_changed(message, now)
            case _, m.Received(channel=m.Channel.DIAL_BACK) | m.DialledBack():
                return self._role.handle(message, now)
            case State.SAVING, m.SaveFailed() if self._origin is Origin.RESUMED:
                # A full disk must not end a mesh that works. A new record is saved again later. Everything else was on
                # disk before.
                return [] if self._first_record_is_new else self._saving.saved(message.ticket, now)
            case _, m.Saved():
                return self._saving.saved(message.ticket, now)
            case _, m.SaveFailed():
                return self._saving.failed(message.ticket, message.problem, now)
            case State.ACTIVE, m.HistoryKnown():
                return self._duties.list_history(message.entries, now)
            case _, m.MembersChanged():
                return self._members_changed(message, now)
            case _, m.Request():
                return self._request(message, now)
            case _:
                self._update(message, now)
        return []

    # Messages.

    def _update(self, message: Message, now: float) -> None:
        """Pass a snapshot from another actor on to the parts. Each one takes what it needs."""
        self._directory.update(message)
        parts = self._duties, self._certificate, self._presence, self._role, self._static_clients, self._restored
        for part in (*parts, self._publishing):
            part.update(message, now)

    def _members_changed(self, message: m.MembersChanged, now: float) -> list[Message]:
        self._update(message, now)
        self._alarms.set_verdict(message.own_verdict)
        if self._alarms.removed and self._progress.is_member:
            return self._end(self._alarms.why_removed())
        if not self._directory.is_alone():
            self._introduction.members_changed(message.members, self._saving.stored.contacts)
            if self._progress.state is State.SETTLING and not self._publishing.paused:
                self._progress.settled_at = now
        self._contacts.members_changed(now)
        return self._alarms.alarms()

    def _request(self, request: m.Request, now: float) -> list[Message]:
        try:
            if not self._progress.active:
                name = self._saving.stored.name
                raise LocalError("mesh-not-ready", f"{name} is {self._progress.state.value}", "try again soon")
            if request.command not in self._handlers:
                raise LocalError("unknown-command", f"a mesh does not know the command {request.command!r}")
            return self._handlers[request.command](request, now)
        except LocalError as error:
            return [m.Reply(request.ticket, problem=error.problem)]

    # Timers.

    def act(self, schedule: Schedule) -> list[Message]:
        """Do what is due, and publish the changes in this node's record and annexes."""
        progress = self._progress
        if progress.state is State.OVER:
            return []
        if progress.is_member and (problem := self._restored.replaced()) is not None:
            return self._end(problem)
        out = self._advance(schedule)
        changes = self._renew_and_sign(schedule) if progress.active else []
        changes += self._publishing.save_annexes(schedule)
        out += [*self._publishing.alarms(schedule), *changes]
        if progress.active:
            out += self._role.decide()
            out += self._static_clients.drop_evicted(schedule.now) if not changes else []
            self._presence.poll(self._publishing.writer, schedule)
        # The record is saved after the annexes, because its floor voids those that they replace.
        out += self._publishing.save_record(schedule)
        return out + self._saving.retry(schedule)

    def _advance(self, schedule: Schedule) -> list[Message]:
        """Go on to the next state if it is time, and run the timers of the current one."""
        if self._leaving.is_over(schedule):
            return self._end(None)
        out = self._join(self._joining, schedule) if self._joining is not None else []
        if self._progress.has_settled(schedule):
            out += self._activate(schedule.now)
        if self._progress.active:
            out += [*self._role.poll(schedule), *self._rekeying.forget_former_key(schedule)]
        if self._progress.is_member:
            out += self._introduction.poll(self._saving.stored, self._publishing.record, schedule)
        return out + self._contacts.refresh(schedule, self._progress.active)

    def _renew_and_sign(self, schedule: Schedule) -> list[Message]:
        """Adopt a newer certificate of this node, and sign what is due if it is an admin."""
        checked = self._duties.check_certificates(schedule)
        out = self._certificate.adopt_newer(schedule)
        own, wall = self._publishing.writer.certified, self._context.wall()
        ends_soon = own.expires - wall < WARNING
        # The warning is over as soon as an admin has renewed the certificate.
        if checked or (self._alarms.warned and not ends_soon):
            outdated = self._directory.outdated() if ends_soon else ()
            out += self._alarms.warn(own.expires, self._directory.is_time_limited(own), outdated, wall)
        return out + self._duties.sign(schedule, regular_check=checked)

    # Entering the mesh, in this order.

    def _device_ready(self, ready: m.DeviceReady, now: float) -> list[Message]:
        stored = replace(self._saving.stored, interface=ready.interface)
        if ready.occupied_port != stored.listen_port or not ready.occupied_port:
            stored = replace(stored, listen_port=ready.listen_port)
        self._saving.stored, self._saving.port = stored, ready.listen_port
        self._role.begin(ready.backend)
        self._publishing.settings = replace(self._publishing.settings, relays=ready.relays)
        if self._token is None:
            return self._resume(now)
        self._begin_joining(self._token, now)
        return []

    def _resume(self, now: float) -> list[Message]:
        """Continue with the certificates that this node has: it has created the mesh, or was a member before."""
        known = remember(self._saving.stored, self._node, self._context.verifier)
        self._alarms.left = known.left
        self._publishing.resume(known, self._context.random if self._origin is Origin.RESUMED else None, now)
        self._presence.begin(self._publishing.writer, known.record, now)
        self._duties.renewing.resume(known.annexes)
        # Usually there are no records to wait for: a node that creates a mesh is alone, and a node that resumes has the
        # members on disk.
        return self._save_entry(now, settled_at=self._restored.begin(now))

    def _begin_joining(self, token: Token, now: float) -> None:
        self._progress.enter(State.JOINING)
        keys = JoinKeys(self._node, self._saving.stored.wireguard, self._context.keys.curve)
        grant = self._publishing.settings.ask_for(token.invite.grant)
        # A node can join although its clock is years behind, as before NTP has set it, or years ahead.
        wall = plausible_time(self._context.wall(), token.invite.serial, token.invite.deadline)
        self._joining = Joining(token, keys, grant, self._context.verifier, now, wall)
        for link in self._early_links:
            self._joining.link_changed(link, now)

    def _join(self, joining: Joining, schedule: Schedule) -> list[Message]:
        """Go on with joining. Once it has succeeded, save the result."""
        out = joining.poll(schedule)
        if joining.stage is Stage.ASKING:
            return out
        self._joining = None
        if joining.stage is Stage.FAILED or joining.certified is None:
            return self._end(joining.why_failed(self._context.wall()))
        now = schedule.now
        self._publishing.join(joining.certified, joining.counter, now)
        self._presence.begin(self._publishing.writer, None, now)
        admission = tuple(joining.chain.ancestry([joining.certified.credential]))
        self._saving.stored = replace(self._saving.stored, admission=admission, contacts=joining.contacts())
        return self._save_entry(now, settled_at=now + ALONE, rules=tuple(joining.rules))

    def _save_entry(self, now: float, settled_at: float, rules: tuple[bytes, ...] = ()) -> list[Message]:
        """Save the mesh's files and this node's record."""
        self._progress.enter(State.SAVING)
        self._progress.settled_at = settled_at
        writer, stored = self._publishing.writer, self._saving.stored
        may_write = writer.record is None or not self._publishing.paused
        self._first_record_is_new = may_write and writer.revise() is not None
        saves = self._saving.save_files(
            Purpose.ENTRY,
            stored,
            now,
            publish=(*stored.admission, *rules, self._publishing.record.raw),
            on_saved=self._entry_saved,
            on_failed=lambda problem, _: self._end(problem),
        )
        return [*self._contacts.report_code_endpoints(), *saves]

    def _entry_saved(self, now: float) -> list[Message]:
        self._progress.enter(State.SETTLING)
        self._publishing.admitted(now)
        # If there are members on disk, they know this node, and a repair brings what it has missed. If thousands of
        # nodes started at once and each asked for everything, that would move gigabytes.
        if self._directory.is_alone():
            self._introduction.begin(now, just_joined=self._origin is Origin.JOINED)
            if self._publishing.paused and not self._saving.stored.contacts:
                # There has never been another member.
                self._progress.settled_at = now
        out: list[Message] = [m.Countersign(self._mesh, self._publishing.record.credential)]
        if self._alarms.removed and self._origin is Origin.RESUMED:
            out += self._end(self._alarms.why_removed())
        return out

    def _activate(self, now: float) -> list[Message]:
        self._progress.enter(State.ACTIVE)
        restored = self._restored.finish(now)
        stored = self._saving.stored
        started = m.MeshStarted(self._mesh, stored.name, str(self._publishing.address), stored.interface)
        self._rekeying.publish_request()
        return [started, m.Admitted(self._mesh, stored.admission), *self._static_clients.announce(), *restored]

    def _end(self, problem: Problem | None) -> list[Message]:
        if self._progress.state is State.OVER:
            return []
        self._progress.enter(State.OVER)
        return [m.MeshStopped(self._mesh, problem)]
