"""Joining a mesh by a token, from `smeg-cli join-mesh` to the first tunnel.

For the command, the Node actor starts the actors of a new mesh (`actors/node/meshes.py`). Then, in the Mesh
actor:

1. The joiner signs its own node certificate with the token's key.
2. It sends the certificate to the token's contacts, one after another (`ContactAttempts`). Peers that are found at
   the token's places (`bootstrap_search.py`) become contacts, too.
3. A contact checks it (`smeg.membership.admission`), and answers with a countersignature or a refusal.
4. The joiner verifies the countersignature. `smeg/local/core.py` saves and publishes the `JoinResult`.
5. The joiner asks the same contact for all documents of the mesh (`contacts`).

Gossip takes the joiner's record to all members. On each of them, and on the joiner, `MembersChanged` makes the Device
actor add the other end to its interface. The command does not wait for a handshake, so it may return a moment before
the tunnels work.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime

from msgspec import Struct

from smeg import messages as m
from smeg.commands.meshes import JoinedMesh
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.annexes import Annex
from smeg.documents.certificates import Certificate, Countersignature, Grant, new_node
from smeg.documents.endpoints import Endpoint, is_private
from smeg.documents.exchange_proofs import prove_keys
from smeg.documents.keys import NodeKey, Secret, possession_proof, x25519_public
from smeg.documents.records import CertifiedNode, Record
from smeg.documents.removes import AdminDocument, Leave, Remove, SettingPart
from smeg.documents.signing import Document
from smeg.documents.tokens import MAX_CONTACTS, Contact, Token, read_token
from smeg.documents.verifier import Verifier
from smeg.errors import LocalError, Problem, RemoteError
from smeg.local.bootstrap_search import BootstrapSearch, sanitise_text
from smeg.local.connectivity.own_role import OwnRole
from smeg.local.contacts import StoredContacts, introduce
from smeg.local.context import MeshContext
from smeg.local.identity.membership_alarms import MembershipAlarms
from smeg.membership.chain import Chain, MissingDocuments
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.settings.tags import merged_tags, tags_of_invitation
from smeg.ports import DEFAULT_WIREGUARD_PORT, in_words, peer_ports
from smeg.replacing import replace
from smeg.schedule import Schedule
from smeg.wire import PayloadKind, pack, unpack

ASK_TIMEOUT = 4.0
"""Seconds that one contact has to answer, or more on a slow link."""
ROUND_TRIPS = 6
"""Round trips from the start of a connection to the answer: four for the handshake, one for the hello, one for the
question."""
REPEAT_AFTER = 1.0
"""Seconds after which an unanswered question is repeated, because it may have been lost. This time doubles."""
JOIN_GIVE_UP_AFTER = 20.0
"""Seconds until joining is given up."""
LONGEST_JOIN = 50.0
"""In seconds. On a slow link a contact gets more time to answer, up to this limit."""
TRY_ANOTHER_CONTACT = frozenset({"not-a-member", "no-authority"})
"""Refusals after which another contact has to be asked."""
UNANSWERED = "connected, but the request to join got no answer"

SERIAL_TOO_LOW = frozenset({"old-serial", "evicted"})
"""Refusals of a certificate that seems older than an earlier one of this node."""
SERIAL_STEPS = (60, *(days * 24 * 3600 for days in (1, 40, 400, 4000, 40_000)))
"""Seconds by which the clock may have been ahead at the earlier certificate. They are tried in turn if the contact does
not send the earlier serial. The first is for a node that joins twice within a second."""


class JoinKeys(Struct, frozen=True):
    """The secret keys that a joiner proves to hold, and its node key."""

    node: NodeKey
    wireguard: Secret
    curve: Secret


class JoinResult(Struct, frozen=True):
    certified: CertifiedNode
    admission: tuple[bytes, ...]
    """This node's chain of certificates."""
    contacts: tuple[Contact, ...]
    """The contacts of the token. The contact that has admitted this node comes first."""
    rules: tuple[bytes, ...]
    """The documents with the rules of the mesh, each after the certificate of its admin."""
    earlier_counter: int
    """The highest counter from an earlier membership of this node; 0 if there was none."""


class ContactAttempts:
    """Decides which contact of a token to ask and when, and when to give up."""

    def __init__(self, token: Token, now: float) -> None:
        self._token = token
        self._contacts = list(token.contacts)
        self._found: set[bytes] = set()
        """The CURVE keys of the contacts that were found at the token's places."""
        self._index = 0
        self._ask_at = now
        self._repeat_interval = REPEAT_AFTER
        self._next_contact_at = now + ASK_TIMEOUT
        self._give_up_at = now + JOIN_GIVE_UP_AFTER
        self._give_up_limit = now + LONGEST_JOIN
        self._failures: dict[Endpoint, str] = {}
        self._timed_out_once: set[Endpoint] = set()
        """Endpoints that did not answer the first time. They are tried again with more time."""
        self._was_put_off = False
        """Whether a node listens at an endpoint, but did not accept the connection."""
        self.connected: set[bytes] = set()
        """The CURVE keys of the contacts that were asked over a working connection."""
        self._skipped: set[bytes] = set()
        """The CURVE keys of the contacts for which `skip_contact` has given a reason."""
        self.exhausted = not token.contacts and not token.via

    @property
    def contact(self) -> Contact:
        """The contact that is being asked."""
        return self._contacts[self._index]

    def is_asking(self, curve: bytes) -> bool:
        return not self.exhausted and bool(self._contacts) and curve == self.contact.curve

    def add_found(self, contact: Contact, now: float) -> None:
        """A peer has just answered. It is asked at once, or next if another such peer is being asked."""
        is_next = any(map(self.is_asking, self._found))
        self._found.add(contact.curve)
        self._contacts.insert(self._index + is_next, contact)
        if not is_next:
            self._ask_at, self._next_contact_at = now, now + ASK_TIMEOUT
            self._give_up_at = min(self._give_up_limit, max(self._give_up_at, self._next_contact_at))

    def should_ask(self, schedule: Schedule) -> bool:
        """Whether to send the request to `contact` now."""
        now = schedule.now
        if self.exhausted or schedule.is_due(self._give_up_at):
            self.exhausted = True
            return False
        if not self._contacts:
            return False
        if schedule.is_due(self._next_contact_at):
            silent = self.contact
            for endpoint in silent.dial_endpoints:
                self._failures.setdefault(endpoint, "no answer")
            self._next_contact(now)
            if silent.curve == self.contact.curve and now + ASK_TIMEOUT > self._give_up_at:
                self._next_contact_at = self._give_up_at
        if not schedule.is_due(self._ask_at):
            return False
        self._ask_at = now + self._repeat_interval
        self._repeat_interval = max(self._repeat_interval, min(2 * self._repeat_interval, ASK_TIMEOUT))
        return True

    def ask_again(self, now: float) -> None:
        self._ask_at = now

    def skip_contact(self, reason: str, now: float) -> None:
        self._failures.update(dict.fromkeys(self.contact.dial_endpoints, reason))
        self._skipped.add(self.contact.curve)
        self._next_contact(now)

    def _next_contact(self, now: float) -> None:
        self._index = (self._index + 1) % len(self._contacts)
        self._next_contact_at = now + ASK_TIMEOUT
        has_failed_before = any(endpoint in self._failures for endpoint in self.contact.dial_endpoints)
        self._ask_at = now + REPEAT_AFTER if has_failed_before else now

    def link_accepted(self, message: m.LinkAccepted, now: float) -> None:
        """Adapt the timeouts to the round-trip time of the connection."""
        self._repeat_interval = max(REPEAT_AFTER, message.line.time_for(2))
        self._next_contact_at = max(self._next_contact_at, now + message.line.time_for(ROUND_TRIPS))
        self._give_up_at = min(self._give_up_limit, max(self._give_up_at, self._next_contact_at))

    def link_failed(self, message: m.LinkFailed, now: float) -> None:
        """Remember the reason. If all endpoints of this contact have failed, go on to the next contact."""
        self.connected.discard(message.curve)
        if message.handshake_timed_out:
            self._was_put_off = True
        if message.silent and message.endpoint not in self._failures:
            self._timed_out_once.add(message.endpoint)
        else:
            self._timed_out_once.discard(message.endpoint)
        self._failures[message.endpoint] = message.reason
        hopeless = self._failures.keys() - self._timed_out_once
        endpoints = (endpoint for contact in self._contacts for endpoint in contact.dial_endpoints)
        if not self._token.via and all(endpoint in hopeless for endpoint in endpoints):
            self.exhausted = True
        elif all(endpoint in self._failures for endpoint in self.contact.dial_endpoints):
            self._next_contact(now)

    def why_exhausted(self, at_places: Mapping[Endpoint, str]) -> Problem:
        """`at_places` has the failures at the token's places."""
        silent = [contact for contact in self._contacts if contact.curve in self.connected - self._skipped]
        # Which of a contact's endpoints has the connection is not known here.
        reasons = {" or ".join(map(str, contact.dial_endpoints)): UNANSWERED for contact in silent}
        of_silent = {endpoint for contact in silent for endpoint in contact.dial_endpoints}
        reasons |= {str(at): reason for at, reason in {**self._failures, **at_places}.items() if at not in of_silent}
        tried = ", ".join(f"{endpoints} ({reason})" for endpoints, reason in reasons.items())
        hint = f"check that smeg-node is running there and that its gossip port is open{self._ports_to_open()}"
        if self._failures and all(is_private(endpoint.host) for endpoint in self._failures):
            hint = f"{hint}. From another network, join by the code that `smeg-cli up` prints there"
        if silent:
            hint = (
                "that machine may be busy, or no longer in the mesh: try again in a minute, and see what "
                "`smeg-cli status` says there"
            )
        elif self._was_put_off:
            hint = "it may be busy: try again in a minute, and see what `smeg-cli status` says on that machine"
        message = f"no member of {self._token.name} answered: {tried or 'the token has no address'}"
        return Problem("no-answer", message, hint)

    def _ports_to_open(self) -> str:
        """A clause with all ports that the first contact needs. A short code has the number of its WireGuard port."""
        if not self._contacts or not (contact := self._contacts[0]).endpoints:
            return ""
        tunnel = contact.found.port if contact.found else DEFAULT_WIREGUARD_PORT
        ports = in_words(peer_ports(contact.endpoints[0].port, [tunnel]))
        unless = "" if contact.found else ", unless its WireGuard uses another port"
        return f": its firewall and its router have to allow {ports}{unless}"


class JoinHandshake:
    """Joining is over when `result` or `problem` is set.

    `grant` says what to ask for, which is at most what the invitation allows. `wall` is in seconds since 1970.
    """

    def __init__(self, token: Token, keys: JoinKeys, grant: Grant, verifier: Verifier, now: float, wall: int) -> None:
        self.result: JoinResult | None = None
        self.problem: Problem | None = None
        self._token = token
        self._keys = keys
        self._verifier = verifier
        self._attempts = ContactAttempts(token, now)
        self._search = BootstrapSearch(token, x25519_public(keys.curve), verifier, now)
        term = token.invite.term
        self._grant = replace(grant, expires=min(grant.expires, wall + term)) if term else grant
        self._serial = wall
        self._serials_to_try = iter([wall + step for step in SERIAL_STEPS])
        self._highest_serial = wall + SERIAL_STEPS[-1]
        self._ended_serial: int | None = None
        """The serial under which an earlier membership ended. The contact sends it before it refuses."""
        self.certificate = self._new_certificate()
        self._received_certificates: dict[bytes, Certificate] = {}
        self._rules: list[bytes] = []
        self._earlier_counter = 0

    def _new_certificate(self) -> Document:
        keys, token = self._keys, self._token
        proof = prove_keys(token.mesh, keys.node, keys.wireguard, keys.curve)
        public = x25519_public(keys.wireguard), x25519_public(keys.curve)
        return new_node(token.invite.document, token.seed, keys.node, *public, self._serial, self._grant, proof)

    def poll(self, schedule: Schedule) -> list[Message]:
        if self.result is not None or self.problem is not None:
            return []
        out = self._ask(self._attempts.contact, schedule.now) if self._attempts.should_ask(schedule) else []
        if self._attempts.exhausted:
            self.problem = self._attempts.why_exhausted(self._search.failures)
            return []
        return out + self._search.poll(schedule)

    def key_queried(self, message: m.KeyQueried, now: float) -> None:
        if (found := self._search.key_queried(message)) is not None:
            self._attempts.add_found(found, now)

    def _ask(self, contact: Contact, now: float) -> list[Message]:
        token, certificate = self._token, self.certificate.raw
        try:
            proof = possession_proof(self._keys.wireguard, contact.curve, certificate)
        except RemoteError:
            self._attempts.skip_contact("its key is not valid", now)
            return []
        items = [token.admin.document.raw, token.invite.document.raw, certificate, proof]
        return [
            m.Dial(token.mesh, contact.curve, contact.dial_endpoints),
            m.SendNonMember(token.mesh, m.Channel.JOIN, contact.curve, pack(PayloadKind.JOIN_REQUEST, items)),
        ]

    def _is_waiting_for(self, curve: bytes) -> bool:
        return self.result is None and self.problem is None and self._attempts.is_asking(curve)

    def link_changed(self, message: m.LinkFailed | m.LinkAccepted, now: float) -> None:
        if not self._is_waiting_for(message.curve):
            return
        if isinstance(message, m.LinkFailed):
            self._attempts.link_failed(message, now)
        else:
            self._attempts.link_accepted(message, now)

    def contact_reached(self, message: m.ContactReached) -> None:
        self._attempts.connected.add(message.curve)

    def receive(self, message: m.Received, now: float) -> None:
        """Handle the answer of a contact. Raises `RemoteError` if it is malformed."""
        if self._search.is_candidate(message.curve) and (found := self._search.receive(message)) is not None:
            self._attempts.add_found(found, now)
        if not self._is_waiting_for(message.curve):
            return
        kind, items = unpack(message.payload)
        if kind is PayloadKind.REFUSED and len(items) == 3:
            self._refused(Problem(*map(sanitise_text, items)), now)
        elif kind is PayloadKind.ADMITTED:
            for raw in items:
                self._add_document(raw)
            self._finish_if_countersigned()

    def _refused(self, refusal: Problem, now: float) -> None:
        if refusal.code in TRY_ANOTHER_CONTACT:
            self._attempts.skip_contact(refusal.message, now)
        elif refusal.code in SERIAL_TOO_LOW and (serial := self._next_serial()) is not None:
            # A slow contact was asked about the same certificate more than once, and refuses it each time.
            if serial > self._serial:
                self._serial = serial
                self.certificate = self._new_certificate()
                self._attempts.ask_again(now)
        else:
            hint = refusal.hint or "ask an admin of the mesh for a new token"
            self.problem = Problem(refusal.code, f"the mesh refused: {refusal.message}", hint)

    def _next_serial(self) -> int | None:
        """The serial for a new certificate after a refusal. None if there is nothing left to try."""
        ended, self._ended_serial = self._ended_serial, None
        return ended + 1 if ended is not None else next(self._serials_to_try, None)

    def _add_document(self, raw: bytes) -> None:
        statement = self._verifier.read(raw)
        if isinstance(statement, SettingPart):
            admin = self._received_certificates.get(statement.by)
            self._rules += [admin.document.raw, raw] if admin is not None else [raw]
        elif isinstance(statement, Remove) and statement.serial <= self._highest_serial:
            self._ended_serial = statement.serial
        match statement:
            case Record() | Leave() | Annex():
                own = self._keys.node
                if statement.node == own and self._verifier.signed(statement, own):
                    self._earlier_counter = max(self._earlier_counter, statement.counter)
            case AdminDocument():
                pass
            case _:
                self._received_certificates[statement.document.hash] = statement

    def _finish_if_countersigned(self) -> None:
        """Set `result` if a countersignature has arrived, and all certificates on which it depends."""
        chain = Chain(self._token.mesh, self._verifier)
        for key, certificate in self._received_certificates.items():
            if isinstance(certificate, Countersignature) and certificate.certificate == self.certificate.hash:
                with suppress(MissingDocuments):
                    certified = chain.verify_credential(key, self._received_certificates)
                    self.result = JoinResult(
                        certified,
                        admission=tuple(chain.ancestry([certified.credential])),
                        contacts=tuple(dict.fromkeys((self._attempts.contact, *self._token.contacts)))[:MAX_CONTACTS],
                        rules=tuple(dict.fromkeys(self._rules)),
                        earlier_counter=self._earlier_counter,
                    )

    def explain(self, problem: Problem, wall: int) -> Problem:
        """The problem for the user. If the token has expired, that is the reason, even if nobody answered."""
        deadline = self._token.invite.deadline
        if deadline >= wall or problem.code not in ("token-expired", "no-answer"):
            return problem
        message = f"this token expired on {datetime.fromtimestamp(deadline, UTC):%Y-%m-%d at %H:%M} UTC"
        hint = "run `smeg-cli invite` on an admin's machine to get a new one; or set this host's clock if it is wrong"
        return Problem("token-expired", message, hint)


def join_again(
    context: MeshContext, role: OwnRole, alarms: MembershipAlarms, contacts: StoredContacts, request: m.Request
) -> list[Message]:
    """Use a token of a mesh that this node is already in. If all members have new addresses, the token says where
    one of them is now."""
    alarms.check_member()
    stored, publisher, arguments = context.committer.stored, context.publisher, request.arguments
    token = read_token(str(arguments.get("token", "")), str(arguments.get("given_at", "")))
    _check_same_rights(stored.name, publisher.certified.grant, role.wanted_grant(token.invite.grant))
    out = introduce(stored, publisher.record, token.contacts)
    if token.contacts and token.contacts[0].found is not None:
        out += contacts.add(token.contacts[0])
    response: JoinedMesh = {
        "mesh": {"name": stored.name, "id": stored.id},
        "address": str(publisher.address),
        "interface": stored.interface,
        "already": True,
        "changed": False,
    }
    member = context.directory.members.get(context.directory.own)
    # The tags of an expired token no longer matter.
    if member is not None and token.invite.deadline >= context.wall():
        settings = context.directory.facts.settings.merged_states
        kept, offered = merged_tags(member, settings).tags, tags_of_invitation(token.invite.document.hash, settings)
        if kept != offered:
            response["other_tags"] = {"node": node_id(member.key), "member": sorted(kept), "token": sorted(offered)}
    return [*out, m.Reply(request.ticket, response)]


def _check_same_rights(mesh: str, present: Grant, offered: Grant) -> None:
    """Raise `LocalError` (`already-joined`) if a token would change the rights of this node: that takes a new join."""
    new = [str(unmapped(prefix)) for prefix in offered.prefixes if not any(map(prefix.subnet_of, present.prefixes))]
    changes = [f"become a {offered.role.value}"] if offered.role is not present.role else []
    changes += [f"advertise {' '.join(new)}"] if new else []
    changes += ["be an exit node"] if offered.exit and not present.exit else []
    if changes:
        message = f"this node is already in mesh {mesh}, and cannot {' or '.join(changes)} by joining again"
        raise LocalError("already-joined", message, f"an admin can allow it: `smeg-cli grant {mesh} NODE`")
