"""Finds out whether a client's relay loses or delays packets, by comparing it with the standby. It moves nobody.

While the client has relayed traffic, its relay gets an echo request each second. After a lost or late reply, relay and
standby each get one at the same moment (a *pair*), ten times a second. The client's own link harms both alike, so only
the pairs count in which one of the two is lost. A *trial* is the same test of a standby that the client prefers.

Nothing that another member says or does enters a finding. That includes the timestamps in the replies, which their
sender can change: an RTT here is the time until the reply was read.
"""

from itertools import count
from math import inf

from msgspec import Struct, field

from smeg.documents.keys import NodeKey
from smeg.model.tunnels.relay_comparison import Comparison, EchoCounts, Finding
from smeg.util.schedule import Schedule

WATCH_INTERVAL = 1.0
METERED_WATCH_INTERVAL = 5.0
MAX_UNANSWERED, UNANSWERED_PAUSE = 10, 60.0
"""A relay that answers none of so many requests may filter them, and gets no more for so many seconds."""
PAIR_INTERVAL = 0.1
READ_INTERVAL = 0.05
"""Seconds between two looks for a reply. So an RTT is too high by up to this time."""
LOST_AFTER = 0.5
"""Seconds after the other reply of its pair, or after the relay's usual RTT, from which a request counts as lost."""
BOTH_LOST_AFTER = 3.0
MOVE_AT, STAY_AT = 16, -6
"""The scores that end a comparison."""
RELAY_LOSS_SCORE = 1
STANDBY_LOSS_SCORE = -3
CLEAN_PAIRS = 40
"""So many pairs without a loss acquit a relay, or end a trial."""
MAX_PAIRS = 250
SLOW_FACTOR = 1.5
SLOW_SECONDS = 0.1
PAUSE = 30.0
"""Seconds without requests after a comparison that has blamed the relay, or has used up its pairs."""
FIRST_NUMBER = 2**40
"""The requests are numbered from here, far above those of `actors/wireguard_device/measured_paths.py`."""


class _Round(Struct):
    """The requests that were sent at one moment, under one number."""

    sent_at: float
    rtts: dict[NodeKey, float] = field(default_factory=dict)

    def is_complete_pair(self, now: float) -> bool:
        if len(self.rtts) == 2:
            return True
        timeout = min(self.rtts.values()) + LOST_AFTER if self.rtts else BOTH_LOST_AFTER
        return now >= self.sent_at + timeout


class _Side(Struct):
    """The replies and losses of one peer in a comparison."""

    peer: NodeKey
    lost: int = 0
    lost_alone: int = 0
    """The pairs in which only the other peer has answered."""
    answered_in_a_row: int = 0
    rtt: float = inf
    """The lowest, including replies that came after their pair was judged."""

    def add(self, pair: _Round) -> None:
        if self.peer in pair.rtts:
            self.answered_in_a_row += 1
        else:
            self.answered_in_a_row = 0
            self.lost += 1
            other_has_answered = bool(pair.rtts)
            if other_has_answered:
                self.lost_alone += 1

    @property
    def has_answered(self) -> bool:
        return self.rtt < inf

    def counts(self) -> EchoCounts:
        return EchoCounts(self.peer, self.lost, self.rtt if self.has_answered else None)


class _Tally(Struct):
    """A running comparison or trial."""

    relay: _Side
    standby: _Side
    is_trial: bool
    pairs: int = 0
    """The number of pairs that were judged."""
    sent_at: dict[int, float] = field(default_factory=dict)

    def record_reply(self, key: NodeKey, number: int, now: float) -> None:
        if number in self.sent_at:
            side = self.relay if key == self.relay.peer else self.standby
            side.rtt = min(side.rtt, now - self.sent_at[number])

    def add(self, pair: _Round) -> None:
        self.pairs += 1
        self.relay.add(pair)
        self.standby.add(pair)

    @property
    def _score(self) -> int:
        return RELAY_LOSS_SCORE * self.relay.lost_alone + STANDBY_LOSS_SCORE * self.standby.lost_alone

    @property
    def _relay_loses(self) -> bool:
        # A relay that answers nothing is dead, which the searches detect, or it filters echo requests.
        return self._score >= MOVE_AT and self.relay.has_answered

    @property
    def _standby_loses(self) -> bool:
        return self.standby.lost_alone > 0 and self.standby.has_answered

    @property
    def _standby_is_proven(self) -> bool:
        return self.pairs - self.standby.lost >= CLEAN_PAIRS and not self._standby_loses

    def _answers_nothing(self, side: _Side) -> bool:
        return self.pairs >= CLEAN_PAIRS and not side.has_answered

    @property
    def is_over(self) -> bool:
        if self.pairs >= MAX_PAIRS:
            return True
        if self.is_trial:
            return self._standby_loses or self._standby_is_proven or self._answers_nothing(self.standby)
        is_acquitted = self.relay.answered_in_a_row >= CLEAN_PAIRS
        return self._relay_loses or self._score <= STAY_AT or is_acquitted or self._answers_nothing(self.relay)

    def finding(self) -> Finding | None:
        return self._trial_finding() if self.is_trial else self._comparison_finding()

    def _comparison_finding(self) -> Finding | None:
        if not self.relay.has_answered or not self.standby.has_answered:
            return None
        if self._score > STAY_AT and _is_much_slower(self.relay.rtt, self.standby.rtt):
            return Finding.RELAY_IS_SLOW
        if self._relay_loses:
            return Finding.RELAY_LOSES
        if self.relay.lost_alone and self.standby.lost_alone:
            return Finding.BOTH_LOSE
        return None

    def _trial_finding(self) -> Finding:
        if not self.standby.has_answered:
            return Finding.STANDBY_PASSES  # It filters echo requests. A dead tunnel would count as silent by now.
        if self._standby_is_proven and not _is_much_slower(self.standby.rtt, self.relay.rtt):
            return Finding.STANDBY_PASSES
        return Finding.STANDBY_FAILS


def _is_much_slower(rtt: float, other: float) -> bool:
    # Otherwise a relay that is merely 100 ms away would lose, and the next finding would blame the client's own link.
    certain_rtt = rtt - READ_INTERVAL
    return certain_rtt > SLOW_FACTOR * other + SLOW_SECONDS


class RelayComparer:
    """Schedules the echo requests to one relay and its standby, and judges the replies. Times are monotonic seconds."""

    def __init__(self, relay: NodeKey, standby: NodeKey, numbers: count[int]) -> None:
        """`numbers` outlasts this object, so that no late reply is taken for one to a later request."""
        self.relay = relay
        self.standby = standby
        self._numbers = numbers
        self._rounds: dict[int, _Round] = {}
        """The rounds that are not judged yet, by their numbers, in the order of sending."""
        self._tally: _Tally | None = None
        self._send_at = -inf
        self._next_trial_at = -inf
        self._usual_rtt: float | None = None
        """None until the relay has answered in a normal time."""
        self._unanswered = 0
        self._excuses_one_until = -inf
        """Until then, the first lost or late reply begins no comparison."""
        self._untimed: list[tuple[NodeKey, int]] = []
        """The replies that were read in the turn that sent their request, each as its sender and number."""
        self._results: list[Comparison] = []

    @property
    def is_comparing(self) -> bool:
        return self._tally is not None

    def stop(self) -> None:
        """Drop what is not judged yet. The relay's usual RTT and the pauses remain."""
        self._tally = None
        self._unanswered = 0
        self._rounds.clear()

    def begin_trial(self, now: float) -> None:
        """Test the standby, unless pairs are being sent already, or a trial has just ended."""
        if self._tally is None and now >= self._next_trial_at:
            self._begin(is_trial=True)

    def _begin(self, *, is_trial: bool) -> None:
        self._tally = _Tally(_Side(self.relay), _Side(self.standby), is_trial)
        self._rounds.clear()
        self._send_at = -inf

    def record_reply(self, key: NodeKey, number: int, now: float) -> None:
        if key not in (self.relay, self.standby):
            return
        sent = self._rounds.get(number)
        if sent is not None and now <= sent.sent_at:
            # The time stands still during a turn, however long that takes. So only the next turn can bound the RTT.
            self._untimed.append((key, number))
            return
        if self._tally is not None:
            self._tally.record_reply(key, number, now)
        if sent is not None:
            sent.rtts.setdefault(key, now - sent.sent_at)

    def take_due(self, schedule: Schedule, watch_interval: float = WATCH_INTERVAL) -> list[tuple[NodeKey, int]]:
        """Judge the replies that were recorded, and return the requests to send, each as its receiver and number."""
        untimed = self._untimed
        self._untimed = []
        for key, number in untimed:
            self.record_reply(key, number, schedule.now)

        if self._tally is None:
            self._judge_watched(schedule.now)
        else:
            self._judge_pairs(self._tally, schedule.now)
        if self._rounds:
            schedule.wake_at(schedule.now + READ_INTERVAL)

        if not schedule.is_due(self._send_at):
            return []
        number = next(self._numbers)
        self._rounds[number] = _Round(schedule.now)
        if self._tally is None:
            self._send_at = schedule.now + watch_interval
            return [(self.relay, number)]

        self._send_at = schedule.now + PAIR_INTERVAL
        self._tally.sent_at[number] = schedule.now
        pair = [(self.relay, number), (self.standby, number)]
        # A nearly full queue takes the first packet and drops the second, so the two take turns.
        return pair if number % 2 else pair[::-1]

    def take_results(self) -> list[Comparison]:
        results = self._results
        self._results = []
        return results

    def _judge_watched(self, now: float) -> None:
        """Judge the requests to the relay alone. A lost or late reply begins a comparison."""
        for number, sent in list(self._rounds.items()):
            timeout = BOTH_LOST_AFTER if self._usual_rtt is None else self._usual_rtt + LOST_AFTER
            rtt = sent.rtts.get(self.relay)
            if rtt is None and now < sent.sent_at + timeout:
                continue
            del self._rounds[number]

            if not self._is_suspect(rtt):
                continue
            if now < self._excuses_one_until:
                self._excuses_one_until = -inf
            else:
                self._begin(is_trial=False)
                return

        if self._unanswered >= MAX_UNANSWERED:
            self.stop()
            self._send_at = now + UNANSWERED_PAUSE

    def _is_suspect(self, rtt: float | None) -> bool:
        """Account for one request to the relay alone, which was lost if `rtt` is None."""
        if rtt is None:
            self._unanswered += 1
            return self._usual_rtt is not None

        # The relay may have become slow or lossy before its first reply.
        has_lost = self._unanswered > 0 and self._usual_rtt is None
        self._unanswered = 0
        if has_lost or _is_much_slower(rtt, self._usual_rtt or 0.0):
            return True
        self._usual_rtt = rtt if self._usual_rtt is None else min(self._usual_rtt, rtt)
        return False

    def _judge_pairs(self, tally: _Tally, now: float) -> None:
        # In the order of sending, or the answered pairs would be counted before the lost ones.
        for number, pair in list(self._rounds.items()):
            if not pair.is_complete_pair(now):
                return
            del self._rounds[number]
            tally.add(pair)
            if tally.is_over:
                self._end(tally, now)
                return

    def _end(self, tally: _Tally, now: float) -> None:
        finding = tally.finding()
        if finding is not None:
            self._results.append(Comparison(finding, tally.pairs, tally.relay.counts(), tally.standby.counts()))
        self.stop()
        if tally.is_trial:
            self._next_trial_at = now + PAUSE
            return

        # A slow relay that the client keeps has to look late again, because a better standby may come.
        is_usual = tally.relay.has_answered and finding is not Finding.RELAY_IS_SLOW
        self._usual_rtt = tally.relay.rtt if is_usual else None

        blames_relay = finding in (Finding.RELAY_LOSES, Finding.RELAY_IS_SLOW)
        if blames_relay or tally.pairs >= MAX_PAIRS:
            self._send_at = now + PAUSE
        elif tally.standby.lost_alone:
            # The client's own link may lose packets. A pause would save more, but hide a relay that turns lossy.
            self._excuses_one_until = now + PAUSE
