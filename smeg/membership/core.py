"""The Membership core: what happens from the arrival of a signed document until the other actors know its effects.

1. A document arrives by gossip (`Received`), or this node has signed and saved it (`Publish`).
2. `ledger.py` verifies and stores it, and `roster.py` works out who is a member now.
3. If the document is new, it goes to the Store actor (`Learned`), and to the neighbours on the rings (`rumours.py`). An
   eviction also goes directly to the evicted node.
4. When the inbox is empty, `announcements.py` sends the other actors a snapshot of all that has changed. After an
   eviction, `MembersChanged` lacks the member: the WireGuard device actor then removes its tunnel, and the Gossip actor
   treats it as a stranger. On the evicted node itself, `own_verdict` in that message makes the Mesh actor drop the
   mesh.

A rumour can get lost, so replicas are also compared: at intervals (`repair_rounds.py`), and when heartbeats show that
they differ (`DigestDiffers`). `repair.py` exchanges the differences. A node that is not known as a member may ask to
join (`admission.py`) or introduce itself (`introductions.py`). A node that knows nobody yet gets all
documents at once (`first_state.py`).

The documents of ephemeral members that have ended are dropped: `past.py` says which, and `upkeep.py` when. The
documents of expired tokens follow (`retired_tokens.py`).

This core does not decide who is alive, and sends no document that it has not verified.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from random import Random

from smeg import messages as m
from smeg.allowance import TokenBuckets
from smeg.core import Message
from smeg.documents.keys import NodeKey, Secret, base64
from smeg.documents.presence_reports import DAY
from smeg.documents.removes import NodeEviction, Revocation
from smeg.errors import Problem, RemoteError
from smeg.membership import history
from smeg.membership.admission import Admission, refusal_payloads
from smeg.membership.announcements import Announcements
from smeg.membership.clocks import Clocks, time_payload
from smeg.membership.double_counters import DoubleCounterAlarm
from smeg.membership.first_state import FirstState, Part, read_numbers, read_part
from smeg.membership.introductions import (
    MAX_INTRODUCTION_ITEMS,
    current_records,
    introduced_member,
    proof_of_end,
    proof_of_removal,
)
from smeg.membership.ledger import Ledger
from smeg.membership.ledger_changes import LedgerChanges
from smeg.membership.range_digest import EMPTY
from smeg.membership.repair_rounds import RepairRounds
from smeg.membership.rumours import Rumours
from smeg.membership.upkeep import Upkeep
from smeg.schedule import Schedule, Scheduled
from smeg.wire import PayloadKind, pack, unpack

LOAD_BATCH = 512
"""Documents from disk that are parsed together. During that, they take several times as much memory as afterwards."""
ANSWER_RATE = 64 * 1024.0
"""Bytes a second that one node may get in answer to its repairs and introductions."""
ANSWER_BURST = 32 * 1024 * 1024.0
MAX_ASKERS = 1024
"""Nodes whose rates are tracked."""
FLOOD_ANSWER_INTERVAL = 5.0
"""Seconds between two answers to one member about a flooded invitation."""


class Membership(Scheduled):
    """`identity` and `curve` are this node's secret keys, `wall` returns seconds since 1970, and `documents` were on
    disk. Only this core may change `ledger`. `has_others`: whether the mesh is known to have had other members."""

    def __init__(
        self,
        mesh: str,
        own: NodeKey,
        identity: Secret,
        curve: Secret,
        ledger: Ledger,
        random: Random,
        wall: Callable[[], int],
        repair_interval: float,
        documents: Iterable[bytes] = (),
        has_others: bool = False,
    ) -> None:
        self._mesh = mesh
        self._own = own
        self._wall = wall
        self._from_disk = list(documents)
        self.ledger = ledger
        self._admission = Admission(ledger.chain, ledger.replica, ledger.roster, ledger.verifier, identity, curve, wall)
        self._clocks = Clocks()
        self._answer_rates = TokenBuckets(ANSWER_RATE, ANSWER_BURST, None, MAX_ASKERS)
        self._flood_answers = TokenBuckets(1 / FLOOD_ANSWER_INTERVAL, 1.0, None, MAX_ASKERS)
        self._has_others = has_others
        self._first_state = FirstState(own, ledger)
        self._rumours = Rumours(ledger)
        self._rounds = RepairRounds(own, ledger, random, repair_interval)
        self._offline: frozenset[NodeKey] = frozenset()
        """Members that are thought dead, or whose daemons are down."""
        self._day = wall() // DAY
        """In days since 1970, as of the last repair round."""
        self._double_counters = DoubleCounterAlarm()
        self._upkeep = Upkeep(own, ledger, self._clocks, wall, random)
        self._announced = Announcements(own, ledger, self._first_state, self._clocks, wall)

    def begin(self, now: float) -> list[Message]:
        """Load the documents from disk. They are verified again, but not passed on."""
        waiting: list[bytes] = []
        while self._from_disk:
            batch = self._from_disk[:LOAD_BATCH]
            del self._from_disk[:LOAD_BATCH]
            waiting = self.ledger.accept_documents([*waiting, *batch], self._wall()).waiting
        # A member with an expired certificate stays if others have seen it. Only now are all their records known.
        self.ledger.roster.expire(self._wall())
        if self._has_others and all(node == self._own for node in self.ledger.replica.records):
            self._first_state.expect()
        self._rounds.start(now)
        return list(self.settle(now))

    def handle(self, message: Message, now: float) -> list[Message]:
        match message:
            case m.Received():
                try:
                    return self._receive(message, now)
                except RemoteError as error:
                    self.ledger.refused[error.problem.code] += 1
            case m.Publish():
                return self._publish(message, now)
            case m.DigestDiffers(_, member) if member in self._announced.members:
                # The member may not believe the horizon, because its clock is behind.
                time = [time_payload(self._wall())] if self.ledger.past.horizon.before else []
                return self._send(member, [*time, self.ledger.repair.opening()])
            case m.MayAdmit(_, credential):
                self._admission.credential = credential
            case m.LivenessChanged():
                self._offline, self._announced.hidden = message.offline, message.hidden
                self._rounds.changed_at = now
            case m.DocumentsLost():
                return [m.Learned(self._mesh, tuple(self.ledger.documents()))]
            case m.HistoryAsked():
                return [m.HistoryKnown(self._mesh, history.listed_ids(history.entries(self.ledger)))]
            case m.Request():
                return [self._answer_history(message)]
        return []

    def act(self, schedule: Schedule) -> list[Message]:
        out: list[Message] = []
        self._first_state.act(schedule)
        if schedule.is_due(self._rumours.due_at):
            out += self._send_rumours(schedule.now)
        # The timer of the repairs also serves to poll the wall clock.
        is_round_due = schedule.is_due(self._rounds.due_at)
        if (dropped := self._upkeep.follow_horizon(schedule.now, is_round_due)) is not None:
            out += self._react(dropped, None, schedule.now)
        if (dropped := self._upkeep.follow_retired_tokens()) is not None:
            out += self._react(dropped, None, schedule.now)
        if is_round_due:
            out += self._poll_wall_clock()
            out += [] if self._first_state.arrival.is_awaited else self._upkeep.poll(self._offline, schedule.now)
            members = self._announced.members
            out += self._rounds.begin_round(members, self._offline, self._wall(), schedule.now, self._announced.hidden)
        self._double_counters.act(self.ledger.replica.records, schedule)
        if certificates := self.ledger.chain.pop_new():
            # These come from requests to join. `_react` sends all other documents to the Store actor.
            out.append(m.Learned(self._mesh, tuple(certificates)))
        self._announced.has_ended = self._upkeep.has_ended
        return out + self._announced.announce(schedule)

    def problems(self) -> list[Problem]:
        return [each for each in (self._double_counters.problem, self._clocks.problem) if each is not None]

    def _poll_wall_clock(self) -> list[Message]:
        self.ledger.roster.expire(self._wall())
        today = self._wall() // DAY
        if today == self._day:
            return []
        self._day = today
        return [m.DateChanged(self._mesh)]

    def _answer_history(self, request: m.Request) -> m.Reply:
        answer = history.history_as_json(self.ledger)
        if request.arguments.get("documents") is True:
            answer["documents"] = [base64(raw) for raw in history.documents(self.ledger)]
        return m.Reply(request.ticket, answer)

    # Documents arrive.

    def _publish(self, message: m.Publish, now: float) -> list[Message]:
        if message.answer is not None:
            self._announced.replies.append(message.answer)
        if message.number:
            self._announced.replies.append(m.Published(self._mesh, message.number))
        changes = self.ledger.accept_documents(message.documents, self._wall())
        if self._announced.have_admins_signed():
            documents = self.ledger.replica.admin_documents.values()
            revoked = {document.invite for document in documents if isinstance(document, Revocation)}
            changes.obsolete += self.ledger.chain.drop_expired_invites(self._wall(), revoked)
        return self._react(changes, None, now) + self._spread(changes, None, now)

    def _receive(self, message: m.Received, now: float) -> list[Message]:
        """Raises `RemoteError`."""
        kind, items = unpack(message.payload)
        if message.channel is m.Channel.JOIN:
            if kind in (PayloadKind.JOIN_REQUEST, PayloadKind.CREDENTIAL_REQUEST):
                return self._answer_joiner(kind, message.curve, items, now)
            if kind is PayloadKind.INTRODUCTION and items:
                return self._answer_introduction(message, items[0], items[1:MAX_INTRODUCTION_ITEMS], now)
            raise RemoteError("malformed", f"strangers may not send {kind.name}")
        if kind is PayloadKind.TAKEN_NUMBERS:
            self._first_state.add_numbers(read_numbers(items))
            return []
        if kind is PayloadKind.STATE_PART:
            return self._receive_state(message, read_part(items), items[1:], now)
        if kind is PayloadKind.FULL_STATE:
            return self._receive_state(message, None, items, now)
        self._first_state.add_other_message(message.curve)
        if kind is PayloadKind.DOCUMENTS:
            return self._receive_documents(items, message.sender, now)
        if message.sender is None:
            raise RemoteError("not-a-member", "the node that asks for a repair is not a member")
        if kind is PayloadKind.CLOCK:
            self._clocks.compare(message.sender, items, self._wall(), now)
            return []
        answer = self.ledger.repair.answer(kind, items)
        if kind is PayloadKind.ROOT_DIGEST and not answer and not self._first_state.arrival.is_awaited:
            self._first_state.completed()
        return self._send(message.sender, answer) if self._may_answer(message.sender, answer, now) else []

    def _receive_documents(self, items: list[bytes], sender: NodeKey | None, now: float) -> list[Message]:
        """Any sender will do: documents are signed, and a joining node does not know the members yet."""
        changes = self.ledger.accept_documents(items, self._wall(), now)
        out = self._react(changes, sender, now) + self._spread(changes, sender, now)
        if changes.flooded and sender is not None and self._flood_answers.take(sender, now):
            # Repairs do not find credentials that no record names. If those have filled the room here, the sender needs
            # them to come to the same choice.
            answer = self.ledger.repair.credentials_of(min(changes.flooded))
            out += self._send(sender, answer) if self._may_answer(sender, answer, now) else []
        return out + self._announce_first_members(now)

    def _receive_state(self, message: m.Received, part: Part | None, items: list[bytes], now: float) -> list[Message]:
        """These documents are not passed on, because the neighbours have them already."""
        state, sender = self._first_state, message.curve
        # The members so far are certain, and the next ones will be held back.
        out = self._announced.announce(Schedule(now)) if state.may_mislead(part) and not state.is_misleading else []
        early = state.pop_early(sender, part) if part is not None else []
        changes = self.ledger.accept_documents([*items, *early], self._wall(), now)
        out += self._react(changes, message.sender, now)
        if part is not None:
            state.add_part(sender, part, changes.waiting, now)
        elif state.add_unnumbered(sender, len(message.payload), bool(changes.annexes), now):
            out += self._send_to_curve(sender, m.Channel.MEMBERSHIP, [pack(PayloadKind.ROOT_DIGEST, [EMPTY])])
        return out + self._announce_first_members(now)

    def _announce_first_members(self, now: float) -> list[Message]:
        """If a node that was alone waited until thousands of documents are read, it would ask for all of them again in
        the meantime."""
        return (
            self._announced.announce(Schedule(now))
            if len(self._announced.members) < 2 <= len(self._announced.certain_members())
            else []
        )

    def _react(self, changes: LedgerChanges, sender: NodeKey | None, now: float) -> list[Message]:
        """Raise alarms, request missing certificates, notify evicted nodes, and have the new documents saved."""
        out: list[Message] = []
        for alarm in changes.alarms:
            self._double_counters.add(alarm, now)
        if changes.incomplete and sender is not None:
            out += self._send(sender, [self.ledger.repair.need(sorted(changes.incomplete))])
        statements = [statement for of_node in changes.changed.values() for statement in of_node]
        for statement in statements:
            if isinstance(statement, NodeEviction):
                out += self._notify_evicted(statement)
        documents = (*changes.certificates, *(each.raw for each in (*statements, *changes.annexes)))
        if documents or changes.obsolete:
            out.append(m.Learned(self._mesh, documents, tuple(changes.obsolete)))
        return out

    def _notify_evicted(self, eviction: NodeEviction) -> list[Message]:
        """Send an eviction to the evicted node, over a connection that still exists. Rumours only go to members."""
        certified = self.ledger.roster.certified(eviction.node)
        if certified is None or eviction.node == self._own:
            return []
        payload = pack(PayloadKind.DOCUMENTS, self.ledger.chain.with_issuers(eviction))
        return self._send_to_curve(certified.curve, m.Channel.MEMBERSHIP, [payload])

    def _spread(self, changes: LedgerChanges, sender: NodeKey | None, now: float) -> list[Message]:
        """Pass new documents on to the neighbours: immediately, unless the last rumour was sent a moment ago."""
        if not changes.changed and not changes.annexes:
            return []
        self._rounds.changed_at = now
        due_at = self._rumours.add(changes, sender, now)
        return self._send_rumours(now) if due_at <= now else []

    def _send_rumours(self, now: float) -> list[Message]:
        return self._rumours.send(self._announced.members.rings.neighbours(self._own, self._offline), now)

    # Requests of nodes that may not be known as members.

    def _answer_joiner(self, kind: PayloadKind, curve: bytes, items: list[bytes], now: float) -> list[Message]:
        self._admission.tallies = self.ledger.past.tallies
        self._admission.clock_error = self._wall() - self._upkeep.likely_time(now)
        try:
            if self._first_state.arrival.is_awaited:
                # It may not know yet that the token is cancelled or used up.
                raise RemoteError("no-authority", "the node that was asked is still catching up", "try again soon")
            answer = self._admission.answer(kind, items, curve)
        except RemoteError as error:
            self.ledger.refused[error.problem.code] += 1
            return self._send_to_curve(curve, m.Channel.WELCOME, refusal_payloads(error))
        return self._send_to_curve(curve, m.Channel.WELCOME, answer)

    def _answer_introduction(
        self, message: m.Received, digest: bytes, documents: list[bytes], now: float
    ) -> list[Message]:
        changes = self.ledger.accept_documents(documents, self._wall(), now)
        out = self._react(changes, message.sender, now) + self._spread(changes, message.sender, now)
        records = current_records(self.ledger, documents)
        answer = proof_of_removal(self.ledger, records, message.curve, self._wall())
        if changes.has_ended:
            proof = [time_payload(self._wall()), *proof_of_end(self.ledger)]
            answer += proof if self._may_answer(message.curve, proof, now) else []
        member, replica = introduced_member(self.ledger, records, message.curve), self.ledger.replica
        if member is not None and digest != replica.digest.of():
            state = self._first_state.payloads_for(member) if digest == EMPTY else self.ledger.repair.documents(replica)
            answer += state if self._may_answer(message.curve, state, now) else []
        return out + self._send_to_curve(message.curve, m.Channel.MEMBERSHIP, answer)

    def _may_answer(self, asker: bytes, payloads: list[bytes], now: float) -> bool:
        """Charge an answer to the node that has asked for it. Returns False if that node asks for too much."""
        allowed = self._answer_rates.take(asker, now, sum(map(len, payloads)))
        if not allowed:
            self.ledger.refused["answer-rate"] += 1
        return allowed

    def _send(self, to: NodeKey, payloads: Iterable[bytes]) -> list[Message]:
        return [m.SendMember(self._mesh, m.Channel.MEMBERSHIP, to, payload) for payload in payloads]

    def _send_to_curve(self, curve: bytes, channel: m.Channel, payloads: Iterable[bytes]) -> list[Message]:
        """Send to the holder of a CURVE key, whether it is a member or not."""
        return [m.SendStranger(self._mesh, channel, curve, payload) for payload in payloads]
