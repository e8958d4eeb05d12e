"""Joining a mesh by a token: which contact to ask next, how to read its answer, and what to report if nobody lets this
node in.

The joiner makes its node certificate with the token's key, asks the contacts one after another, and verifies the
countersignature that it gets. `smeg.membership.admission` is the other side. `core.Mesh` saves and publishes the
result.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import Enum

from smeg import messages as m
from smeg.core import Message
from smeg.documents.annexes import Annex
from smeg.documents.certificates import Certificate, Countersignature, Grant, new_node
from smeg.documents.endpoints import Endpoint, is_private
from smeg.documents.exchange_proofs import prove_keys
from smeg.documents.keys import NodeKey, Secret, possession, x25519_public
from smeg.documents.records import CertifiedNode, Record
from smeg.documents.removes import AdminDocument, Leave, Remove, SettingPart
from smeg.documents.signing import Document
from smeg.documents.tokens import Contact, Token, read_token
from smeg.documents.verifier import Verifier
from smeg.errors import LocalError, Problem
from smeg.local.contacts import StoredContacts, introduce
from smeg.local.context import MeshContext
from smeg.local.membership_alarms import MembershipAlarms
from smeg.membership.chain import Chain, MissingDocuments
from smeg.model.ipv4 import plain
from smeg.schedule import Schedule
from smeg.wire import Word, pack, unpack

ASK_TIMEOUT = 4.0
"""seconds that one contact has to answer, or more on a slow line."""
EXCHANGES = 6
"""Round trips from the start of a connection to the answer: four for the handshake, one for the hello, one for the
question."""
ASK_AGAIN = 1.0
"""seconds after which an unanswered question is repeated, because it may have been lost with a connection."""
PATIENCE, LONGEST = 20.0, 50.0
"""seconds until joining is given up. On a slow line a contact gets more time to answer, up to the longest."""
TRY_ANOTHER_CONTACT = frozenset({"not-a-member", "no-authority"})
"""Refusals after which another contact has to be asked."""

SERIAL_TOO_LOW = frozenset({"old-serial", "evicted"})
"""Refusals of a certificate that seems older than an earlier one of this node."""
AHEAD = (60, *(days * 24 * 3600 for days in (1, 40, 400, 4000, 40_000)))
"""seconds by which the clock may have been ahead at the earlier certificate. They are tried in turn if the contact does
not send the earlier serial. The first is for a node that joins twice within a second."""


class Stage(Enum):
    ASKING = "asking"
    ADMITTED = "admitted"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class JoinKeys:
    """The secret keys that a joiner proves to hold, and its node key."""

    node: NodeKey
    wireguard: Secret
    curve: Secret


class Joining:
    """`grant` says what to ask for, which is at most what the invitation allows. `wall` is in seconds since 1970."""

    def __init__(self, token: Token, keys: JoinKeys, grant: Grant, verifier: Verifier, now: float, wall: int) -> None:
        self.token = token
        self.stage = Stage.ASKING
        self.problem: Problem | None = None
        self.certified: CertifiedNode | None = None
        self.rules: dict[bytes, None] = {}
        """The documents with the rules of the mesh, each after the certificate of its admin."""
        self.counter = 0
        """The highest counter from an earlier membership."""
        self.chain = Chain(token.mesh, verifier)
        self._keys = keys
        self._verifier = verifier
        term = token.invite.term
        self._grant = replace(grant, expires=min(grant.expires, wall + term)) if term else grant
        self._serials_to_try = iter([wall + ahead for ahead in AHEAD])
        self._highest_serial = wall + AHEAD[-1]
        self._ended_serial: int | None = None
        """The serial under which an earlier membership ended. The contact sends it before it refuses."""
        self._serial = wall
        self.certificate = self._new_certificate(wall)
        self._received_certificates: dict[bytes, Certificate] = {}
        self._contact_index = 0
        self._give_up_by = now + LONGEST
        self._give_up_at = now + PATIENCE
        self._next_contact_at = now + ASK_TIMEOUT
        self._ask_at: float | None = now
        self._repeat_interval = ASK_AGAIN
        self._failures: dict[Endpoint, str] = {}
        self._timed_out_once: set[Endpoint] = set()
        """Endpoints that did not answer the first time. They are tried again with more time."""
        self._was_refused = False
        """Whether a node listens at an endpoint, but refused the connection."""

    def _new_certificate(self, serial: int) -> Document:
        keys, token = self._keys, self.token
        proof = prove_keys(token.mesh, keys.node, keys.wireguard, keys.curve)
        public = x25519_public(keys.wireguard), x25519_public(keys.curve)
        return new_node(token.invite.document, token.seed, keys.node, *public, serial, self._grant, proof)

    @property
    def _contact(self) -> Contact:
        """The contact that is being asked, or that has let this node in."""
        return self.token.contacts[self._contact_index]

    def contacts(self) -> tuple[Contact, ...]:
        """The contacts of the token. The one that let this node in comes first."""
        return tuple(dict.fromkeys((self._contact, *self.token.contacts)))

    def poll(self, schedule: Schedule) -> list[Message]:
        if self.stage is not Stage.ASKING:
            return []
        now = schedule.now
        if not self.token.contacts or schedule.is_due(self._give_up_at):
            self._fail(self._nobody_answered())
            return []
        if schedule.is_due(self._next_contact_at):
            curve = self._contact.curve
            for endpoint in self._contact.dial_endpoints:
                self._failures.setdefault(endpoint, "no answer")
            self._ask_next(now)
            if curve == self._contact.curve and now + ASK_TIMEOUT > self._give_up_at:
                self._next_contact_at = self._give_up_at
        if schedule.is_due(self._ask_at):
            self._ask_at = now + self._repeat_interval
            return self._ask()
        return []

    def _ask_next(self, now: float) -> None:
        self._contact_index = (self._contact_index + 1) % len(self.token.contacts)
        self._next_contact_at = now + ASK_TIMEOUT
        # A contact that has failed or refused before is asked again only after a while.
        asked = any(endpoint in self._failures for endpoint in self._contact.dial_endpoints)
        self._ask_at = now + ASK_AGAIN if asked else now

    def _ask(self) -> list[Message]:
        contact = self._contact
        raw = self.certificate.raw
        proof = possession(self._keys.wireguard, contact.curve, raw)
        items = [self.token.admin.document.raw, self.token.invite.document.raw, raw, proof]
        return [
            m.Dial(self.token.mesh, contact.curve, contact.dial_endpoints),
            m.SendGuest(self.token.mesh, m.Channel.JOIN, contact.curve, pack(Word.ASK, items)),
        ]

    def link_changed(self, message: m.LinkFailed | m.LinkAccepted, now: float) -> None:
        """A connection to a contact has failed, or was accepted."""
        if self.stage is not Stage.ASKING or message.curve != self._contact.curve:
            return
        if isinstance(message, m.LinkFailed):
            self.link_failed(message, now)
            return
        self._repeat_interval = max(ASK_AGAIN, message.line.time_for(2))
        self._next_contact_at = max(self._next_contact_at, now + message.line.time_for(EXCHANGES))
        self._give_up_at = min(self._give_up_by, max(self._give_up_at, self._next_contact_at))

    def link_failed(self, message: m.LinkFailed, now: float) -> None:
        """Remember the reason. If all endpoints of this contact have failed, go on to the next contact."""
        if self.stage is not Stage.ASKING or message.curve != self._contact.curve:
            return
        self._was_refused |= message.put_off
        if message.silent and message.endpoint not in self._failures:
            self._timed_out_once.add(message.endpoint)
        else:
            self._timed_out_once.discard(message.endpoint)
        self._failures[message.endpoint] = message.reason
        endpoints = self._contact.dial_endpoints
        if all(endpoint in self._failures for endpoint in endpoints):
            contacts = self.token.contacts
            failed = self._failures.keys() - self._timed_out_once
            if all(endpoint in failed for contact in contacts for endpoint in contact.dial_endpoints):
                self._fail(self._nobody_answered())
            else:
                self._ask_next(now)

    def answer(self, message: m.Received, now: float) -> None:
        """Take in a WELCOME message. Raises `RemoteError` if it is malformed."""
        if self.stage is not Stage.ASKING or message.curve != self._contact.curve:
            return
        word, items = unpack(message.payload)
        if word is Word.REFUSED and len(items) == 3:
            code, text, hint = map(_readable, items)
            if code in TRY_ANOTHER_CONTACT:
                for endpoint in self._contact.dial_endpoints:
                    self._failures[endpoint] = text
                self._ask_next(now)
            elif code in SERIAL_TOO_LOW and (serial := self._next_serial()) is not None:
                # A slow contact was asked about the same certificate more than once, and refuses it each time.
                if serial > self._serial:
                    self._serial, self.certificate = serial, self._new_certificate(serial)
                    self._ask_at = now
            else:
                advice = hint or "ask an admin of the mesh for a new token"
                self._fail(Problem(code, f"the mesh refused: {text}", advice))
        elif word is Word.ADMITTED:
            self._admitted(items)

    def _next_serial(self) -> int | None:
        """The serial for a new certificate after a refusal. None if there is nothing left to try."""
        ended, self._ended_serial = self._ended_serial, None
        return ended + 1 if ended is not None else next(self._serials_to_try, None)

    def _admitted(self, items: list[bytes]) -> None:
        for raw in items:
            statement = self._verifier.read(raw)
            if isinstance(statement, SettingPart):
                admin = self._received_certificates.get(statement.by)
                self.rules.update(dict.fromkeys((admin.document.raw, raw) if admin is not None else (raw,)))
            elif isinstance(statement, Remove) and statement.serial <= self._highest_serial:
                self._ended_serial = statement.serial
            match statement:
                case Record() | Leave() | Annex():
                    own = self._keys.node
                    if statement.node == own and self._verifier.signed(statement, own):
                        self.counter = max(self.counter, statement.counter)
                case AdminDocument():
                    pass
                case _:
                    self._received_certificates[statement.document.hash] = statement
        for key, certificate in list(self._received_certificates.items()):
            if isinstance(certificate, Countersignature) and certificate.certificate == self.certificate.hash:
                try:
                    self.certified = self.chain.establish(key, self._received_certificates)
                except MissingDocuments:
                    continue
                self.stage = Stage.ADMITTED

    def why_failed(self, wall: int) -> Problem | None:
        """If the token has expired, that is the reason given, even if nobody answered."""
        deadline = self.token.invite.deadline
        if self.problem is None or deadline >= wall or self.problem.code not in ("token-expired", "no-answer"):
            return self.problem
        message = f"this token expired on {datetime.fromtimestamp(deadline, UTC):%Y-%m-%d at %H:%M} UTC"
        hint = "run `smeg-cli invite` on an admin's machine to get a new one; or set this host's clock if it is wrong"
        return Problem("token-expired", message, hint)

    def _fail(self, problem: Problem) -> None:
        self.stage = Stage.FAILED
        self.problem = problem

    def _nobody_answered(self) -> Problem:
        tried = ", ".join(f"{endpoint} ({reason})" for endpoint, reason in self._failures.items())
        hint = "check that smeg-node is running there and that its gossip port is open"
        if self._failures and all(is_private(endpoint.host) for endpoint in self._failures):
            hint = f"{hint}. From another network, join by the code that `smeg-cli up` prints there"
        if self._was_refused:
            hint = "it may be busy: try again in a minute, and see what `smeg-cli status` says on that machine"
        return Problem(
            "no-answer", f"no member of {self.token.name} answered: {tried or 'the token has no address'}", hint
        )


def join_again(
    context: MeshContext, alarms: MembershipAlarms, contacts: StoredContacts, request: m.Request, now: float
) -> list[Message]:
    """Take a token of the mesh that this node is already in. If all members have new addresses, the token says where
    one of them is now."""
    alarms.check_member()
    stored, publishing, arguments = context.saving.stored, context.publishing, request.arguments
    token = read_token(str(arguments.get("token", "")), str(arguments.get("given_at", "")))
    check_no_change(stored.name, publishing.writer.certified.grant, publishing.settings.ask_for(token.invite.grant))
    out = introduce(stored, publishing.record, token.contacts)
    if token.contacts and token.contacts[0].found is not None:
        out += contacts.add(token.contacts[0], now)
    answer = {
        "mesh": {"name": stored.name, "id": stored.id},
        "address": str(publishing.address),
        "interface": stored.interface,
        "already": True,
    }
    return [*out, m.Reply(request.ticket, answer)]


def check_no_change(mesh: str, present: Grant, offered: Grant) -> None:
    """Raise `LocalError` (`already-joined`) if a token would change the rights of this node: that takes a new join."""
    new = [str(plain(prefix)) for prefix in offered.prefixes if not any(map(prefix.subnet_of, present.prefixes))]
    changes = [f"become a {offered.role.value}"] if offered.role is not present.role else []
    changes += [f"advertise {' '.join(new)}"] if new else []
    changes += ["be an exit"] if offered.exit and not present.exit else []
    if changes:
        message = f"this node is already in mesh {mesh}, and cannot {' or '.join(changes)} by joining again"
        raise LocalError("already-joined", message, f"an admin can allow it: `smeg-cli grant {mesh} NODE`")


def _readable(raw: bytes) -> str:
    """Text from a stranger, made safe for a terminal and a log: without control characters, and at most 500 characters
    long."""
    text = raw.decode("utf-8", "replace")[:500]
    return "".join(character if character.isprintable() else "\N{REPLACEMENT CHARACTER}" for character in text)
