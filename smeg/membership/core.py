"""The core of one mesh's membership: it takes documents in, passes news on, repairs differences, and names the members.

`rumours` sends news to the neighbours on the rings at once. To find what a rumour missed, `repair` compares replicas
with another member at intervals (`repair_rounds`), and with any member that turns out to hold something else. New nodes
come in through `admission`. This core never judges who is alive, and sends nothing that it has not verified.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from random import Random
from typing import Any

from immutables import Map

from smeg import messages as m
from smeg.allowance import Allowances
from smeg.core import Message
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey, Secret, base64
from smeg.documents.presence_reports import DAY
from smeg.documents.removes import NodeEviction, Revocation
from smeg.errors import RemoteError
from smeg.membership import history
from smeg.membership.admission import Admission, refusal_payloads
from smeg.membership.clocks import Clocks
from smeg.membership.intake import DOUBLE_COUNTER, IntakeResult
from smeg.membership.introductions import (
    MAX_INTRODUCTION_ITEMS,
    current_records,
    proof_of_removal,
    state_for_member,
)
from smeg.membership.ledger import Ledger
from smeg.membership.range_digest import EMPTY
from smeg.membership.repair_rounds import RepairRounds
from smeg.membership.rumours import Rumours
from smeg.model.members import Members
from smeg.schedule import Schedule, Scheduled
from smeg.wire import Word, pack, unpack

HISTORY = "history"
"""The command that this core answers."""
READ_AT_ONCE = 512
"""documents from disk that are read at once. While they are read, they take several times as much memory as
afterwards."""
ANSWER_RATE = 64 * 1024.0
ANSWER_BURST = 32 * 1024 * 1024.0
MAX_ASKERS = 1024
"""The answers to one node's repairs may take `ANSWER_RATE` bytes a second, and `ANSWER_BURST` bytes at once. This is
remembered for `MAX_ASKERS` nodes."""
LEARNED_AT_ONCE = 512
"""documents after which the store gets them at the latest. A joining node learns tens of thousands before no message is
waiting."""
ALARM_LASTS = 600.0
"""seconds without another `double-counter` after which the alarm is over."""


class Membership(Scheduled):
    """`identity` and `curve` are this node's secret keys, `wall` returns seconds since 1970, and `documents` were on
    disk.

    `ledger` takes in these documents and all later ones. Nothing else may change it.
    """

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
    ) -> None:
        self._mesh = mesh
        self._own = own
        self._wall = wall
        self._from_disk = list(documents)
        self.ledger = ledger
        self._replica, self._chain, self._roster = ledger.replica, ledger.chain, ledger.roster
        self._repair = ledger.repair
        self._admission = Admission(ledger.chain, ledger.replica, ledger.roster, ledger.verifier, identity, curve, wall)
        self._clocks = Clocks(mesh)
        self._answers = Allowances(ANSWER_RATE, ANSWER_BURST, None, MAX_ASKERS)
        self._rumours = Rumours(ledger)
        self._rounds = RepairRounds(own, ledger, random, repair_interval)
        self._members = Members()
        self._offline: frozenset[NodeKey] = frozenset()
        """Members from which no gossip is expected: they are pruned, or their daemons are down."""
        self._learned: list[bytes] = []
        self._obsolete: list[bytes] = []
        self._announced_version = -1
        self._announced_root = EMPTY
        self._replies: list[m.Reply] = []
        self._announced_annexes: Map[NodeKey, Map[str, Annex]] = Map()
        self._announced_authority = m.AuthorityChanged(mesh, {}, (), {})
        self._annexes_version = 0
        self._date = wall() // DAY
        """The date when the clock was last asked for it, in days since 1970."""
        self._alarm_over_at: float | None = None
        """When the last alarm is over, if no other comes."""

    # The interface of a core.

    def begin(self, now: float) -> list[Message]:
        """Read the documents from disk. They are verified again, but not passed on."""
        waiting: list[bytes] = []
        while self._from_disk:
            some = self._from_disk[:READ_AT_ONCE]
            # The raw documents are dropped first, to make room for what is read from them.
            del self._from_disk[:READ_AT_ONCE]
            waiting = self.ledger.take([*waiting, *some], self._wall()).waiting
        # A member with an expired certificate may stay if others have seen it. Only now are the records of all others
        # known.
        self._roster.expire(self._wall())
        self._rounds.start(now)
        return self.settle(now)

    def handle(self, message: Message, now: float) -> list[Message]:
        match message:
            case m.Received():
                try:
                    return self._receive(message, now)
                except RemoteError as error:
                    self.ledger.intake.refused[error.problem.code] += 1
                    return []
            case m.Publish(_, documents, answer):
                if answer is not None:
                    self._replies.append(answer)
                return self._publish(documents, now)
            case m.RootDiffers(_, member) if member in self._members:
                return self._send(member, self._repair.opening())
            case m.Countersign(_, credential):
                self._admission.credential = credential
            case m.LivenessChanged():
                self._offline, self._rounds.changed_at = message.offline, now
            case m.HistoryAsked():
                return [m.HistoryKnown(self._mesh, history.ids(history.entries(self.ledger)))]
            case m.Request():
                return [m.Reply(message.ticket, self._history(message.arguments.get("documents") is True))]
        return []

    def _publish(self, documents: tuple[bytes, ...], now: float) -> list[Message]:
        """Take in documents that this node has signed. If it signed them as an admin, drop expired invites, too."""
        taken = self.ledger.take(documents, self._wall())
        if self._has_new_authority():
            ended = {each.invite for each in self._replica.admin_documents.values() if isinstance(each, Revocation)}
            taken.obsolete += self._chain.forget_unused(self._wall(), ended)
        return self._spread(taken, None, now)

    def _history(self, documents: bool) -> dict[str, Any]:
        """The history of the mesh and, if `documents` is set, the documents that prove it."""
        answer = history.history_as_json(self.ledger)
        return {**answer, "documents": list(map(base64, history.documents(self.ledger)))} if documents else answer

    def settle(self, now: float) -> list[Message]:
        return [*super().settle(now), *self._announce()]

    def act(self, schedule: Schedule) -> list[Message]:
        out = self._send_rumours(schedule.now) if schedule.is_due(self._rumours.due_at) else []
        if schedule.is_due(self._rounds.due_at):
            out += self._begin_repair(schedule.now)
        if schedule.is_due(self._alarm_over_at):
            self._alarm_over_at = None
            out.append(m.AlarmOver(self._mesh, DOUBLE_COUNTER))
        return out

    def _announce(self) -> list[Message]:
        """Send the other actors of this node a snapshot of everything that has changed."""
        out: list[Message] = []
        if self._learned or self._obsolete:
            out.append(self._drain_learned())
        # The annexes come before the members, because routes are chosen when the members arrive. Otherwise a node would
        # have no routes at first after a restart.
        annexes = self._replica.annexes
        if annexes is not self._announced_annexes and (annexes or self._announced_annexes):
            self._announced_annexes = annexes
            self._annexes_version += 1
            out.append(m.AnnexesChanged(self._mesh, self._annexes_version, annexes))
        if self._has_new_authority() or self._chain.credentials is not self._announced_authority.credentials:
            chain, documents = self._chain, self._replica.admin_documents
            authority = m.AuthorityChanged(
                self._mesh, chain.issuers, self._roster.admins(), documents, chain.credentials
            )
            self._announced_authority = authority
            out.append(authority)
        if self._announced_version != self._roster.version:
            out.append(self._members_snapshot())
        root = self._replica.digest.of()
        if root != self._announced_root:
            self._announced_root = root
            out.append(m.RootChanged(self._mesh, root))
        out += self._replies
        self._replies.clear()
        return out

    def _has_new_authority(self) -> bool:
        """Whether admins have signed certificates or other documents since the last announcement."""
        last = self._announced_authority
        return self._chain.issuers is not last.issuers or self._replica.admin_documents is not last.admin_documents

    def _members_snapshot(self) -> m.MembersChanged:
        roster, wall = self._roster, self._wall()
        before, self._members, self._announced_version = self._members, roster.members, roster.version
        self._members.prepare()
        verdict, gone = roster.verdict(self._own, wall).value, roster.gone(before, wall)
        return m.MembersChanged(
            self._mesh, roster.version, self._members, roster.quarantined, verdict, gone, roster.expired
        )

    # Incoming messages.

    def _receive(self, message: m.Received, now: float) -> list[Message]:
        word, items = unpack(message.payload)
        if message.channel is m.Channel.JOIN:
            return self._receive_from_guest(message, word, items, now)
        if word in (Word.DOCUMENTS, Word.STATE):
            # These are accepted from anybody. Documents prove themselves, and a joining node does not know the members
            # yet.
            taken = self.ledger.take(items, self._wall(), now)
            # The whole state is no news to the neighbours.
            act = self._follow_up if word is Word.STATE else self._spread
            return act(taken, message.sender, now) + self._announce_first_members()
        if message.sender is None:
            raise RemoteError("not-a-member", "the node that asks for a repair is not a member")
        if word is Word.CLOCK:
            return self._clocks.compare(message.sender, items, self._wall(), now)
        answer = self._repair.answer(word, items)
        self._charge_answer(message.sender, answer, now)
        return self._send(message.sender, *answer)

    def _announce_first_members(self) -> list[Message]:
        """Announce the members at once if this node was alone until now. Otherwise a joining node would wait until
        thousands of documents are read, and meanwhile ask for all of them again."""
        return self._announce() if len(self._members) < 2 <= len(self._roster.members) else []

    def _receive_from_guest(self, message: m.Received, word: Word, items: list[bytes], now: float) -> list[Message]:
        """Answer a guest, which is a node that is not known as a member: it introduces itself, or asks to join."""
        if word is Word.PRESENT and items:
            return self._answer_introduction(message, items[0], items[1:MAX_INTRODUCTION_ITEMS], now)
        if word is not Word.ASK:
            raise RemoteError("malformed", f"guests may not send {word.name}")
        try:
            certified = self._admission.admit(items, message.curve)
        except RemoteError as error:
            self.ledger.intake.refused[error.problem.code] += 1
            return self._send_to_curve(message.curve, m.Channel.WELCOME, refusal_payloads(error))
        self._learned += self._chain.lineage(certified.credential)
        return self._send_to_curve(message.curve, m.Channel.WELCOME, self._admission.welcome(certified))

    def _answer_introduction(
        self, message: m.Received, digest: bytes, documents: list[bytes], now: float
    ) -> list[Message]:
        out = self._spread(self.ledger.take(documents, self._wall(), now), message.sender, now)
        curve, records = message.curve, current_records(self.ledger, documents)
        removal = proof_of_removal(self.ledger, records, curve, self._wall())
        if state := state_for_member(self.ledger, records, curve, digest):
            self._charge_answer(curve, state, now)
        return out + self._send_to_curve(curve, m.Channel.MEMBERSHIP, [*removal, *state])

    def _charge_answer(self, asker: bytes, answer: list[bytes], now: float) -> None:
        """Raise `RemoteError` (`answer-rate`) if a node asks for more than it can have any use for."""
        if not self._answers.take(asker, now, sum(map(len, answer))):
            raise RemoteError("answer-rate", "this node asks for the whole state too often")

    def _notify_evicted(self, eviction: NodeEviction) -> list[Message]:
        """Send an eviction to the evicted node, over a connection that still exists. Nobody else will."""
        record = self._replica.records.get(eviction.node)
        certified = self._chain.certified(record.credential) if record is not None else None
        if certified is None or eviction.node == self._own:
            return []
        payload = pack(Word.DOCUMENTS, self._chain.with_issuers(eviction))
        return self._send_to_curve(certified.curve, m.Channel.MEMBERSHIP, [payload])

    def _follow_up(self, taken: IntakeResult, sender: NodeKey | None, now: float) -> list[Message]:
        """Act on documents that were taken in: raise alarms, request missing certificates, note what the store has to
        save and delete, and notify evicted nodes."""
        out: list[Message] = [m.Alarm(self._mesh, problem) for problem in taken.alarms]
        if taken.alarms:
            self._alarm_over_at = now + ALARM_LASTS
        if taken.incomplete and sender is not None:
            out += self._send(sender, self._repair.need(sorted(taken.incomplete)))
        self._learned += taken.certificates
        self._obsolete += taken.obsolete
        for statement in (each for statements in taken.changed.values() for each in statements):
            self._learned.append(statement.raw)
            if isinstance(statement, NodeEviction):
                out += self._notify_evicted(statement)
        self._learned += [annex.raw for annex in taken.annexes]
        return [*out, self._drain_learned()] if len(self._learned) >= LEARNED_AT_ONCE else out

    def _drain_learned(self) -> m.Learned:
        learned = m.Learned(self._mesh, tuple(self._learned), tuple(self._obsolete))
        self._learned, self._obsolete = [], []
        return learned

    def _spread(self, taken: IntakeResult, sender: NodeKey | None, now: float) -> list[Message]:
        """Do the same as `_follow_up`, and pass the news on to the neighbours."""
        self._rumours.add(taken, sender, now)
        if taken.changed or taken.annexes:
            self._rounds.changed_at = now
        return self._follow_up(taken, sender, now) + self._send_rumours(now)

    # Outgoing messages.

    def _send_rumours(self, now: float) -> list[Message]:
        """Send the news that is due to the neighbours. A neighbour that has sent all of it gets nothing."""
        news = self._rumours.take(now)
        if news is None:
            return []
        to = tuple(key for key in self._neighbours() if not news.is_known_to(key))
        return [m.Spread(self._mesh, m.Channel.MEMBERSHIP, to, payload) for payload in news.payloads()] if to else []

    def _neighbours(self) -> list[NodeKey]:
        return self._members.rings.neighbours(self._own, self._offline)

    def _begin_repair(self, now: float) -> list[Message]:
        """Begin the next repair. Its timer also serves to check the date, and the certificates that end by it."""
        self._roster.expire(self._wall())
        date, self._date = self._date, self._wall() // DAY
        out: list[Message] = [m.DateChanged(self._mesh)] if self._date != date else []
        return out + self._rounds.begin_round(self._members, self._offline, self._wall(), now)

    def _send(self, to: NodeKey, *payloads: bytes) -> list[Message]:
        return [m.SendMember(self._mesh, m.Channel.MEMBERSHIP, to, payload) for payload in payloads]

    def _send_to_curve(self, curve: bytes, channel: m.Channel, payloads: Iterable[bytes]) -> list[Message]:
        """Send to the holder of a CURVE key, whether it is a member or not."""
        return [m.SendGuest(self._mesh, channel, curve, payload) for payload in payloads]
