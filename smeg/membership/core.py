"""The core of one mesh's membership: it takes documents in, passes news on, repairs differences, and names the members.

`rumours` sends news to the neighbours on the rings at once. To find what a rumour missed, `repair` compares replicas
with another member at intervals, and with any member that turns out to hold something else. New nodes come in through
`admission`. This core never judges who is alive, and sends nothing that it has not verified.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import chain
from operator import is_not
from random import Random
from typing import Any

from immutables import Map

from smeg import messages as m
from smeg.allowance import Allowances
from smeg.core import Message
from smeg.documents.annexes import Annex
from smeg.documents.certificates import AdminCertificate, InviteCertificate, Role
from smeg.documents.keys import NodeKey, Secret, base64
from smeg.documents.presence_reports import DAY
from smeg.documents.records import CertifiedNode
from smeg.documents.removes import Eviction
from smeg.errors import RemoteError
from smeg.membership import clocks, history
from smeg.membership.admission import Admission, refusal_payloads
from smeg.membership.intake import DOUBLE_COUNTER, IntakeResult
from smeg.membership.introductions import (
    MAX_INTRODUCTION_ITEMS,
    current_records,
    presentation,
    proof_of_removal,
    state_for_member,
)
from smeg.membership.ledger import Ledger
from smeg.membership.range_digest import EMPTY
from smeg.membership.rumours import Rumours
from smeg.model.members import Members
from smeg.schedule import Schedule, act_until_settled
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
PRUNED_SHARE = 0.25
"""The largest share of repairs that go to members that are thought dead. These repairs join the parts of a divided
mesh, and help members that have lost their databases."""
PRUNED_TRIED = 8
"""How many members try each dead one in an interval, at most, on average."""
METERED_FACTOR = 60
"""Clients that pay for each byte begin a repair so many times less often. Their heartbeats show whether anything
differs."""
ALARM_LASTS = 600.0
"""seconds without another `double-counter` after which the alarm is over."""
IDLE_FACTOR = 6
"""After so many intervals without news, only one interval in as many brings a repair. Heartbeats show which members
hold something else."""


class Membership:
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
        self._random = random
        self._wall = wall
        self._interval = repair_interval
        self._from_disk = list(documents)
        self.ledger = ledger
        self._replica, self._chain, self._roster = ledger.replica, ledger.chain, ledger.roster
        self._repair = ledger.repair
        self._admission = Admission(ledger.chain, ledger.replica, ledger.roster, ledger.verifier, identity, curve, wall)
        self._clocks = clocks.Clocks()
        self._answers = Allowances(ANSWER_RATE, ANSWER_BURST, None, MAX_ASKERS)
        self._rumours = Rumours(ledger)
        self._members = Members()
        self._silent: frozenset[NodeKey] = frozenset()
        """Members from which no gossip is expected: they are pruned, or their daemons are down."""
        self._learned: list[bytes] = []
        self._obsolete: list[bytes] = []
        self._announced_version = -1
        self._announced_root = EMPTY
        self._replies: list[m.Reply] = []
        self._announced_annexes: Map[NodeKey, Map[str, Annex]] = Map()
        self._announced_issuers: Map[bytes, AdminCertificate | InviteCertificate] = Map()
        self._announced_evicts: Map[NodeKey, Eviction] = Map()
        self._announced_credentials: Map[bytes, CertifiedNode] = Map()
        self._annexes_version = 0
        self._deadline: float | None = None
        self._repair_at: float | None = None
        self._changed_at = 0.0
        """When documents, or the states of members, last changed."""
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
        self._repair_at = now + self._random.uniform(0.05, 0.5) * min(1.0, self._interval)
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
                taken = self.ledger.take(documents, self._wall())
                if (
                    self._chain.issuers is not self._announced_issuers
                    or self._replica.evicts is not self._announced_evicts
                ):
                    ended = {evict.invite for evict in self._replica.evicts.values()}
                    taken.obsolete += self._chain.forget_unused(self._wall(), ended)
                return self._spread(taken, None, now)
            case m.RootDiffers(_, member) if member in self._members:
                return self._send(member, self._repair.opening())
            case m.Countersign(_, credential):
                self._admission.credential = credential
            case m.LivenessChanged():
                self._silent, self._changed_at = message.silent, now
            case m.HistoryAsked():
                return [m.HistoryKnown(self._mesh, history.ids(history.entries(self.ledger)))]
            case m.Request():
                return [m.Reply(message.ticket, self._history(message.arguments.get("documents") is True))]
        return []

    def _history(self, documents: bool) -> dict[str, Any]:
        """The history of the mesh and, if `documents` is set, the documents that prove it."""
        answer = history.history_as_json(self.ledger)
        return {**answer, "documents": list(map(base64, history.documents(self.ledger)))} if documents else answer

    def settle(self, now: float) -> list[Message]:
        out, self._deadline = act_until_settled(self._act, now)
        return out + self._announce()

    def next_deadline(self) -> float | None:
        return self._deadline

    def _act(self, schedule: Schedule) -> list[Message]:
        out = self._send_rumours(schedule.now) if schedule.is_due(self._rumours.due_at) else []
        if schedule.is_due(self._repair_at):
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
        issuers, evicts, credentials = self._chain.issuers, self._replica.evicts, self._chain.credentials
        announced = self._announced_issuers, self._announced_evicts, self._announced_credentials
        if any(map(is_not, (issuers, evicts, credentials), announced)):
            self._announced_issuers, self._announced_evicts, self._announced_credentials = issuers, evicts, credentials
            out.append(m.AuthorityChanged(self._mesh, issuers, self._roster.admins(), evicts, credentials))
        if self._announced_version != self._roster.version:
            self._announced_version = self._roster.version
            before, self._members = self._members, self._roster.members
            self._members.prepare()
            verdict = self._roster.verdict(self._own, self._wall()).value
            quarantined = self._roster.quarantined
            gone = self._roster.gone(before, self._wall())
            version = self._roster.version
            expired = self._roster.expired
            out.append(m.MembersChanged(self._mesh, version, self._members, quarantined, verdict, gone, expired))
        root = self._replica.digest.of()
        if root != self._announced_root:
            self._announced_root = root
            out.append(m.RootChanged(self._mesh, root))
        out += self._replies
        self._replies.clear()
        return out

    # Incoming messages.

    def _receive(self, message: m.Received, now: float) -> list[Message]:
        word, items = unpack(message.payload)
        if message.channel is m.Channel.JOIN:
            return self._receive_from_stranger(message, word, items, now)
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
            return self._compare_clock(message.sender, items, now)
        answer = self._repair.answer(word, items)
        self._charge_answer(message.sender, answer, now)
        return self._send(message.sender, *answer)

    def _compare_clock(self, sender: NodeKey, items: list[bytes], now: float) -> list[Message]:
        certain = self._clocks.certain
        changed = self._clocks.compare(sender, items, self._wall(), now)
        problem = self._clocks.problem
        if not changed and (problem is None or self._clocks.certain == certain):
            return []
        return [m.Alarm(self._mesh, problem) if problem is not None else m.AlarmOver(self._mesh, clocks.CODE)]

    def _announce_first_members(self) -> list[Message]:
        """Announce the members at once if this node was alone until now. Otherwise a joining node would wait until
        thousands of documents are read, and meanwhile ask for all of them again."""
        return self._announce() if len(self._members) < 2 <= len(self._roster.members) else []

    def _receive_from_stranger(self, message: m.Received, word: Word, items: list[bytes], now: float) -> list[Message]:
        """Answer a node that may not be a member: it introduces itself, or asks to join."""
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

    def _notify_evicted(self, remove: Eviction) -> list[Message]:
        """Send an evict to the evicted node, over a connection that still exists. Nobody else will."""
        record = self._replica.records.get(remove.node)
        certified = self._chain.certified(record.credential) if record is not None else None
        if certified is None or remove.node == self._own:
            return []
        payload = pack(Word.DOCUMENTS, self._chain.with_issuers(remove))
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
        for statement in chain.from_iterable(taken.changed.values()):
            self._learned.append(statement.raw)
            if isinstance(statement, Eviction):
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
            self._changed_at = now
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
        return self._members.rings.neighbours(self._own, self._silent)

    def _begin_repair(self, now: float) -> list[Message]:
        """Compare replicas with a neighbour or, now and then, with a member that is thought dead."""
        self._roster.expire(self._wall())
        date, self._date = self._date, self._wall() // DAY
        out: list[Message] = [m.DateChanged(self._mesh)] if self._date != date else []
        metered = self._members.metered
        interval = self._interval * (METERED_FACTOR if self._own in metered else 1)
        self._repair_at = now + interval * self._random.uniform(0.75, 1.25)
        own = self._roster.get(self._own)
        neighbours = [key for key in self._neighbours() if key not in metered]
        dialable = [key for key in sorted(self._silent) if self._is_peer(key)]
        share = min(PRUNED_SHARE, PRUNED_TRIED * len(dialable) / max(1, len(self._members) - len(self._silent)))
        if dialable and (not neighbours or self._random.random() < share):
            neighbours = dialable
        is_idle = not self._silent and now > self._changed_at + IDLE_FACTOR * self._interval
        if not neighbours or (is_idle and self._random.random() * IDLE_FACTOR >= 1):
            return out
        target = self._random.choice(neighbours)
        out += self._send(target, self._repair.opening())
        if (other := self._roster.get(target)) is not None and other.record.protocol > 1:
            out += self._send(target, clocks.time_payload(self._wall()))
        if own is not None and (self._random.random() < PRUNED_SHARE or target in self._silent):
            # The other member may have lost its database, or may never have got this node's record. So this node
            # introduces itself. A member that is thought dead may have lost all others, and nobody else would contact
            # it.
            payload = presentation(self._replica.digest.of(), self._chain.ancestry([own.record.credential]), own.record)
            out.append(m.SendMember(self._mesh, m.Channel.JOIN, target, payload))
        return out

    def _is_peer(self, key: NodeKey) -> bool:
        member = self._roster.get(key)
        return member is not None and member.role is Role.PEER

    def _send(self, to: NodeKey, *payloads: bytes) -> list[Message]:
        return [m.SendMember(self._mesh, m.Channel.MEMBERSHIP, to, payload) for payload in payloads]

    def _send_to_curve(self, curve: bytes, channel: m.Channel, payloads: Iterable[bytes]) -> list[Message]:
        """Send to the holder of a CURVE key, whether it is a member or not."""
        return [m.SendGuest(self._mesh, channel, curve, payload) for payload in payloads]
