"""Finds out whether others can dial this node, if its configuration leaves the role to them: it asks a few peers to
try.

Each peer connects to the gossip port and tries a handshake with the WireGuard interface (`dial_backs`). For this the
interface accepts a key during the test. Peers dial only ports that this node publishes.

One answer proves little, because the member that was asked may have trouble of its own. And each change of a role moves
tunnels. So two rounds of tests have to agree before anything changes, and each further change has to wait longer, up to
an hour.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import compress
from random import Random

from smeg import messages as m
from smeg.backoff import Backoff
from smeg.core import Message
from smeg.documents.keys import Entropy, NodeKey, new_secret, x25519_public
from smeg.local.dial_backs import RESULT_BYTES
from smeg.local.discovery import seen_address
from smeg.model.members import Members
from smeg.model.round_trip import UNKNOWN
from smeg.public_addresses import is_public
from smeg.schedule import Schedule
from smeg.wire import Word, expect, pack, unpack

PEERS_PER_ROUND = 3
ROUND_TIMEOUT = 5.0
"""seconds to wait for the answers, or more if this node's line is slow."""
ROUND_TRIPS = 6
"""round trips until a peer can answer that it has reached this node: five for its handshake, one for the question."""
FIRST_ROUND_AFTER = 0.5
"""seconds until the first round after there is a peer that can be asked."""
AFTER_MOVE = 2.0
"""seconds until the first round after this host has moved. The others have to learn the new addresses first."""
STAND_IN_AFTER = 60.0
"""seconds without a living peer after which a node that cannot be dialled acts as a peer all the same, because somebody
has to let others in. Neighbours find each other without that (`paths/direct_paths.py`)."""
ASKERS_PER_NEWCOMER = 8
"""How many nodes ask a newcomer at once, on average, if they could not ask anybody outside their network before."""
ASKABLE_SINCE = 2
"""The version of gossip from which on a member can be asked."""

ROUNDS_TO_CHANGE = 2
"""rounds with the same result that are needed for a change. With `CONFIRM_AFTER`, it decides how soon a role
changes."""
CONFIRM_AFTER = 1.0
"""seconds from a round that contradicts the current result to the next round."""
RETRIES, RETRY_AFTER = 4, 5.0
"""How often an inconclusive round is repeated while a change is likely, and after how many seconds."""
FIRST_INTERVAL = 30.0
"""seconds between two rounds after a start or a move."""
LONGEST_INTERVAL = 900.0
"""The longest time between two rounds while nothing changes, in seconds."""
INTERVAL_GROWTH = 4
"""The factor by which this time grows after each round, up to `LONGEST_INTERVAL`."""
HOLD, LONGEST_HOLD = 30.0, 3600.0
"""seconds from one change until the next is allowed. The time doubles with each change, up to the longest."""
HOLD_RESET_AFTER = 4 * LONGEST_HOLD
"""seconds without a change after which the next one counts as the first."""


def missing_protocols(found: m.DialBackResult) -> str:
    """The protocols by which this node was not reached, such as `tcp+udp`. Empty if it was reached by both."""
    return "+".join(compress(("tcp", "udp"), (not found.tcp, not found.udp)))


def outcome(answers: Iterable[m.DialBackResult]) -> str | None:
    """The protocols by which this node cannot be dialled. Empty if it can be dialled, None if the answers are
    inconclusive.

    A member on the same network can reach this node where nobody else can. So its answer counts only if there are no
    others.
    """
    known = list(answers)
    known = [answer for answer in known if answer.outside] or known
    failures = [by for by in map(missing_protocols, known) if by]
    if 2 * len(failures) == len(known):
        return None
    return max(sorted(failures), key=failures.count) if 2 * len(failures) > len(known) else ""


class Dialability:
    """The accepted result of the rounds, with hysteresis. `reason` has the protocols by which this node cannot be
    dialled, and is empty if it can."""

    def __init__(self, reason: str = "") -> None:
        self.reason = reason
        self._contradictions = 0
        """Rounds that contradict `reason`, without one between them that confirms it."""
        self._retries_left = 0
        self._changed_at = float("-inf")
        self._backoff = Backoff(None, HOLD, LONGEST_HOLD, HOLD_RESET_AFTER)
        self._hold = 0.0
        """seconds for which the last change stands."""
        self._interval = FIRST_INTERVAL
        """seconds until the next round if nothing changes."""

    def moved(self) -> None:
        """This host has moved, so the earlier result says little. The next change does not have to wait."""
        self._changed_at -= self._hold
        self._interval, self._contradictions, self._retries_left = FIRST_INTERVAL, 0, RETRIES

    def judge(self, unreachable_by: str | None, now: float) -> float:
        """Count the `outcome` of a round. Returns the seconds until the next one."""
        if unreachable_by is None and self._retries_left:
            self._retries_left -= 1
            return RETRY_AFTER
        if unreachable_by is None or bool(unreachable_by) == bool(self.reason):
            self._contradictions = self._retries_left = 0
            interval, self._interval = self._interval, min(INTERVAL_GROWTH * self._interval, LONGEST_INTERVAL)
            return interval
        self._contradictions, self._retries_left = self._contradictions + 1, RETRIES
        held_until = self._changed_at + self._hold
        if self._contradictions < ROUNDS_TO_CHANGE or now < held_until:
            return max(CONFIRM_AFTER, held_until - now)
        self._hold = self._interval = self._backoff.failed(now)
        self.reason, self._changed_at = unreachable_by, now
        self._contradictions = self._retries_left = 0
        return self._hold


class Reachability:
    """Tests the node `own`. It does so regularly while `active` is set."""

    def __init__(self, mesh: str, own: NodeKey, random: Random, entropy: Entropy) -> None:
        self._mesh = mesh
        self._own = own
        self._random = random
        self._entropy = entropy
        self._members = Members()
        self._pruned: frozenset[NodeKey] = frozenset()
        self.dialability = Dialability()
        self.active = False
        self._round = 0
        self._unanswered: set[NodeKey] = set()
        """The members that have not answered yet."""
        self._answers: dict[NodeKey, m.DialBackResult] = {}
        self._round_trip = UNKNOWN
        """The round-trip time on the fastest line of this node, if all are slow."""
        self._round_began_at = 0.0
        self._round_ends_at: float | None = None
        """When the round is over; None between two rounds."""
        self._next_round_at: float | None = None
        self._addresses_known_at = float("-inf")
        """When the others know the new addresses of this host."""
        self._alone_since: float | None = None
        self._standing_in_for: frozenset[NodeKey] | None = None
        """The peers that were gone when this node began to stand in for them. It stops when one of them is
        back."""
        self._living_peers: frozenset[NodeKey] = frozenset()
        self._new_peers: frozenset[NodeKey] = frozenset()
        """The new ones among the living peers, which are asked first."""
        self._answered_from_outside = False
        """Whether a member outside this node's own network has answered since this host moved."""
        self.last_outcome: str | None = None
        """The result of the last round that had one."""
        self.address = ""
        """The address at which others have reached this node, if the host does not have it itself: a NAT forwards its
        ports."""
        self._ping_answered: dict[NodeKey, bool] = {}
        """For each member that was asked: whether this node has answered its ping through the mesh."""
        self._decides_role = True
        """Whether the role of this node depends on this round."""
        self._tickets: list[int] = []
        """The requests of users that wait for the end of this round."""

    @property
    def reason(self) -> str:
        """The protocols by which this node cannot be dialled, for its record. Empty while it acts as a peer all the
        same."""
        return self.dialability.reason if self._standing_in_for is None else ""

    def update(self, message: m.MembersChanged | m.LivenessChanged | m.LinesMeasured, now: float) -> None:
        match message:
            case m.LinesMeasured():
                self._round_trip = message.least
            case m.MembersChanged():
                self._members = message.members
            case m.LivenessChanged():
                self._pruned = message.pruned
        has_peer = next(self._askable_peers(), None) is not None
        if has_peer and self._next_round_at is None:
            self._next_round_at = max(now + FIRST_ROUND_AFTER, self._addresses_known_at)
        if has_peer:
            self._alone_since = None
        elif self._alone_since is None:
            self._alone_since = now
        if self._standing_in_for is not None and any(self._is_living_peer(key) for key in self._standing_in_for):
            self._standing_in_for = None
        if self.active and not self._answered_from_outside:
            self._test_soon_with_new_peers(frozenset(self._askable_peers()), now)

    def _test_soon_with_new_peers(self, living: frozenset[NodeKey], now: float) -> None:
        """Test again soon if there are new peers: one of them may be the first outside this node's network."""
        new, self._living_peers = living - self._living_peers, living
        if new and self._next_round_at is not None and self._random.random() * len(living) < ASKERS_PER_NEWCOMER:
            self._new_peers, self._next_round_at = (
                new,
                min(self._next_round_at, max(now + FIRST_ROUND_AFTER, self._addresses_known_at)),
            )

    def moved(self, now: float) -> None:
        """This host has new addresses, or its user leaves its role to the others from now on."""
        self.dialability.moved()
        self._answered_from_outside = False
        if self.active:
            # The running test is about the old addresses.
            self._round_ends_at, self._unanswered = None, set()
        self._addresses_known_at = now + AFTER_MOVE
        if self._next_round_at is not None:
            self._next_round_at = self._addresses_known_at

    def poll(self, schedule: Schedule) -> list[Message]:
        now = schedule.now
        if self._round_ends_at is not None:
            # A running test is always ended, because until then the interface accepts the keys of the test.
            return self._end_round(now) if schedule.is_due(self._round_ends_at) else []
        if not self.active:
            return []
        if self._alone_since is not None and self.reason and schedule.is_due(self._alone_since + STAND_IN_AFTER):
            self._standing_in_for = frozenset(self._members.rings.peers) - {self._own}
        return self._begin_round(now) if schedule.is_due(self._next_round_at) else []

    def test(self, ticket: int, now: float) -> list[Message]:
        """Test at once for a user. If a round is running, its result is used. If there is no peer, clients are
        asked."""
        self._tickets.append(ticket)
        if self._round_ends_at is not None:
            return []
        clients = list(self._askable(self._members.rings.clients))
        if clients and next(self._askable_peers(), None) is None:
            return self._ask(self._random.sample(clients, min(len(clients), PEERS_PER_ROUND)), now, decides_role=False)
        return self._begin_round(now) or self._reply(())

    def answered(self, message: m.Received, now: float) -> None:
        """Take in the answer of a member that was asked. Raises `RemoteError`."""
        _, items = unpack(message.payload)
        number, found, *ping_answered = expect(items, 8, None, *[1] * (len(items) == 3))
        if message.sender in self._unanswered and int.from_bytes(number, "big") == self._round:
            self._unanswered.discard(message.sender)
            if not self._unanswered:
                self._round_ends_at = now
            if ping_answered:
                self._ping_answered[message.sender] = ping_answered[0] != b"\0"
            # Release 2 gives up after 2 s. On a slow line, no handshake can be complete by then.
            gave_up = now - self._round_began_at < ROUND_TRIPS * message.line.smoothed
            if len(found) >= RESULT_BYTES and (found[0] or not gave_up):
                address = seen_address(found[RESULT_BYTES:])
                tcp, udp, outside = (octet != 0 for octet in found[:RESULT_BYTES])
                self._answers[message.sender] = m.DialBackResult(tcp, udp, outside, str(address) if address else "")

    def _is_living_peer(self, key: NodeKey) -> bool:
        return key != self._own and key not in self._pruned and self._members.rings.is_peer(key)

    def _askable_peers(self) -> Iterator[NodeKey]:
        """The living peers other than this node that can be asked."""
        return self._askable(self._members.rings.peers)

    def _askable(self, members: Iterable[NodeKey]) -> Iterator[NodeKey]:
        table = self._members.table
        return (
            key
            for key in members
            if key != self._own and key not in self._pruned and table[key].record.protocol >= ASKABLE_SINCE
        )

    def _begin_round(self, now: float) -> list[Message]:
        peers = list(self._askable_peers())
        if not peers:
            self._next_round_at = None
            return []
        # Members that have tested from outside this node's network before are preferred.
        chosen = [key for key in peers if key in self._answers and self._answers[key].outside][: PEERS_PER_ROUND - 1]
        for group in (self._new_peers, peers):
            others = [key for key in peers if key in group and key not in chosen]
            chosen = [*chosen, *self._random.sample(others, min(len(others), PEERS_PER_ROUND - len(chosen)))]
        return self._ask(chosen, now)

    def _ask(self, chosen: Collection[NodeKey], now: float, decides_role: bool = True) -> list[Message]:
        """`decides_role`: whether the role of this node depends on the answers."""
        self._decides_role = decides_role
        self._round += 1
        self._unanswered, self._answers, self._ping_answered = set(chosen), {}, {}
        self._round_began_at, self._round_ends_at = (
            now,
            now + max(ROUND_TIMEOUT, self._round_trip.time_for(ROUND_TRIPS + 2)),
        )
        secrets = {key: new_secret(self._entropy) for key in chosen}
        number = self._round.to_bytes(8, "big")
        return [
            m.DialBacksExpected(self._mesh, self._round, tuple(map(x25519_public, secrets.values()))),
            *(
                m.SendMember(self._mesh, m.Channel.DIAL_BACK, key, pack(Word.TRY, [number, secret.reveal()]))
                for key, secret in secrets.items()
            ),
        ]

    def _end_round(self, now: float) -> list[Message]:
        if self._decides_role:
            self._evaluate_round(now)
        replies = self._reply(self._answers | self._ping_answered)
        self._round_ends_at, self._unanswered, self._new_peers = None, set(), frozenset()
        return [m.DialBacksExpected(self._mesh, self._round, ()), *replies]

    def _evaluate_round(self, now: float) -> None:
        """Draw conclusions from the answers of this round."""
        outside = any(answer.outside for answer in self._answers.values())
        # Members on the same network cannot contradict what others have found.
        found = outcome(self._answers.values()) if outside or not self._answered_from_outside else None
        self.last_outcome = self.last_outcome if found is None else found
        addresses = sorted(answer.unpublished for answer in self._answers.values() if answer.unpublished)
        if addresses:
            # Members further away cannot reach an address that only the router's neighbours can.
            self.address = max(addresses, key=lambda address: (is_public(address), addresses.count(address)))
        elif found != "" and not self._unanswered:
            # All members have answered, and none has reached this node at that address.
            self.address = ""
        self._answered_from_outside |= outside
        if outside and found:
            # A peer outside this network is alive, so this node can be a client again.
            self._standing_in_for = None
        if self.active:
            self._next_round_at = now + self.dialability.judge(found, now) * self._random.uniform(1.0, 1.1)

    def _reply(self, answered: Iterable[NodeKey]) -> list[Message]:
        """Answer the requests of users with the result of each member."""
        table = self._members.table
        tests = []
        for key in (key for key in answered if key in table):
            reached, ping_answered = self._answers.get(key), self._ping_answered.get(key)
            dialled = {"tcp": reached.tcp, "udp": reached.udp} if reached is not None else {}
            tests.append(
                {
                    "member": table[key].record.name,
                    **dialled,
                    **({} if ping_answered is None else {"ping": ping_answered}),
                }
            )
        others = [key for key in self._members.rings.peers if key != self._own and key not in self._pruned]
        old = sorted(table[key].record.name for key in others if table[key].record.protocol < ASKABLE_SINCE)
        silent = sorted(table[key].record.name for key in self._unanswered if key in table)
        answer = {"tests": sorted(tests, key=lambda each: str(each["member"])), "silent": silent, "too_old": old}
        tickets, self._tickets = self._tickets, []
        return [m.Reply(ticket, answer) for ticket in tickets]
