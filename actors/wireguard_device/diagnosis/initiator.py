"""Schedules the test handshakes that diagnose troubled tunnels, and takes each test through its steps (`steps.py`).

A tunnel is *troubled* if its direct UDP path does not answer, even if a relay or TCP works instead. It is *stuck* if no
path works. A diagnosis lasts until the next test, or until the trouble ends or gets worse.
"""

from collections.abc import Callable, Container, Mapping
from math import inf

from msgspec import Struct, field

from actors.wireguard_device.diagnosis.steps import (
    INDEX_BYTES,
    Announcement,
    AnnouncementAck,
    Report,
    ReportRequest,
    Step,
)
from smeg.documents.keys import Entropy, NodeKey
from smeg.model.tunnels.path_state import Diagnosis
from smeg.paths.initiation import ENTROPY_BYTES, is_response_to
from smeg.util.backoff import Backoff
from smeg.util.rate_limits import TokenBucket

FIRST_TEST_AFTER = 3.0
"""Seconds of trouble before the first test. By then a failed member has been detected, or a relay found."""
FIRST_PAUSE = 10.0
"""Seconds from one test of a tunnel to the next. This time doubles."""
LONGEST_PAUSE = 600.0
LONGEST_PAUSE_WHILE_STUCK = 40.0
STEP_TIMEOUT = 5.0
"""Seconds that the other end has for each reply, on a fast link."""
HANDSHAKE_COPIES = 3
"""How often the handshake is sent, so that one lost packet is not taken for a firewall. WireGuard accepts one copy."""
COPY_INTERVAL = 0.3
ANSWER_TIMEOUT = 0.5
"""Seconds from the last copy until the `ReportRequest`, on a fast link."""
TEST_RATE, TEST_BURST = 2.0, 16
"""The tests that begin per second, and at once."""
MAX_WITH_OTHER_PATH = 8
"""The most tunnels that are tested although another path works for them."""


class _Trouble(Struct):
    """A troubled tunnel, and the backoff between its tests."""

    since: float
    is_stuck: bool
    pause_began_at: float
    pause: float = FIRST_TEST_AFTER
    backoff: Backoff = field(default_factory=lambda: Backoff(first=FIRST_PAUSE, longest=LONGEST_PAUSE, reset_after=inf))

    @property
    def test_at(self) -> float:
        longest_pause = LONGEST_PAUSE_WHILE_STUCK if self.is_stuck else LONGEST_PAUSE
        return self.pause_began_at + min(self.pause, longest_pause)


class HandshakeTest(Struct):
    """A test is announced, and the ack brings a `challenge` (a nonce against replays). Then the caller sends one
    handshake `HANDSHAKE_COPIES` times, and sets `was_sent` and `is_relayed`. Last, a report is requested."""

    member: NodeKey
    entropy: bytes
    """The random bytes from which `initiation` builds the handshake. Its sender `index` identifies the test."""
    troubled_since: float
    next_at: float
    challenge: bytes | None = None
    copies_left: int = HANDSHAKE_COPIES
    has_requested_report: bool = False
    was_sent: bool = False
    was_answered: bool = False
    is_relayed: bool = False
    report: Report | None = None

    @property
    def index(self) -> bytes:
        return self.entropy[-INDEX_BYTES:]


class DueActions(Struct):
    steps: list[tuple[NodeKey, Step]]
    handshakes: list[HandshakeTest]
    """The tests whose handshakes the caller has to send now."""
    ended: list[HandshakeTest]


class Initiator:
    """Keeps the troubled tunnels of one interface, their running tests, and their diagnoses.

    `own`: the public key of the interface. `margin` gives the additional seconds for a member on a slow link."""

    def __init__(self, own: bytes, entropy: Entropy, margin: Callable[[NodeKey], float]) -> None:
        self._own = own
        self._entropy = entropy
        self._margin = margin
        self._troubles: dict[NodeKey, _Trouble] = {}
        self._tests: dict[NodeKey, HandshakeTest] = {}
        self._rate_limit = TokenBucket(TEST_RATE, TEST_BURST)
        self._paused_until = -inf
        self.diagnoses: Mapping[NodeKey, Diagnosis] = {}

    def set_troubled(self, troubled: Mapping[NodeKey, bool], now: float) -> None:
        """Set the troubled tunnels, the most important first. The values say whether each is stuck."""
        newly_stuck = [key for key, each in self._troubles.items() if troubled.get(key) and not each.is_stuck]
        for key in newly_stuck:
            # The earlier tests were about the direct path, and the member may have failed since.
            self.reset(key)

        with_other_path = [key for key, is_stuck in troubled.items() if not is_stuck]
        over_limit = set(with_other_path[MAX_WITH_OTHER_PATH:])
        before = self._troubles
        self._troubles = {}
        for key, is_stuck in troubled.items():
            if key in over_limit:
                continue
            trouble = before.get(key) or _Trouble(since=now, is_stuck=is_stuck, pause_began_at=now)
            trouble.is_stuck = is_stuck
            self._troubles[key] = trouble

        self._tests = {key: test for key, test in self._tests.items() if key in self._troubles}
        self.diagnoses = {key: each for key, each in self.diagnoses.items() if key in self._troubles}

    def reset(self, member: NodeKey) -> None:
        """Drop the diagnosis and the running test of this tunnel, because other evidence contradicts them."""
        self._troubles.pop(member, None)
        self._tests.pop(member, None)
        self.diagnoses = {key: each for key, each in self.diagnoses.items() if key != member}

    def forget(self, members: Container[NodeKey]) -> None:
        for member in [key for key in self._troubles if key in members]:
            self.reset(member)

    def is_stuck(self, member: NodeKey) -> bool:
        return self._troubles[member].is_stuck

    def receive_step(self, member: NodeKey, step: AnnouncementAck | Report, now: float) -> None:
        test = self._tests.get(member)
        if test is None or test.index != step.index:
            return
        if isinstance(step, AnnouncementAck) and test.challenge is None:
            test.challenge = step.challenge
            test.next_at = now
        elif isinstance(step, Report) and test.has_requested_report:
            test.report = step
            test.next_at = now

    def receive_packet(self, packet: bytes) -> None:
        for test in self._tests.values():
            test.was_answered |= is_response_to(packet, test.entropy)

    def take_due(self, in_use: Container[NodeKey], now: float) -> DueActions:
        """Advance the tests whose time has come, and begin new ones. Tunnels `in_use` are tested first."""
        due = DueActions(steps=[], handshakes=[], ended=[])
        for key, test in list(self._tests.items()):
            if now < test.next_at:
                continue
            if test.challenge is None or test.has_requested_report:
                # Either the announcement got no ack, or the report has arrived or timed out.
                due.ended.append(self._tests.pop(key))
            elif test.copies_left:
                test.copies_left -= 1
                wait = COPY_INTERVAL if test.copies_left else ANSWER_TIMEOUT + 2 * self._margin(key)
                test.next_at = now + wait
                due.handshakes.append(test)
            else:
                test.has_requested_report = True
                test.next_at = self._timeout(key, now)
                # This reset is remote: the other end removes this node as a WireGuard peer, and adds it again.
                due.steps.append((key, ReportRequest(test.index, test.challenge, asks_for_reset=self.is_stuck(key))))
        self._begin_tests(due, in_use, now)
        return due

    def _begin_tests(self, due: DueActions, in_use: Container[NodeKey], now: float) -> None:
        waiting = [key for key, trouble in self._troubles.items() if key not in self._tests and now >= trouble.test_at]
        for key in sorted(waiting, key=lambda key: (key not in in_use, self._troubles[key].pause_began_at)):
            if not self._rate_limit.take(now):
                self._paused_until = now + TEST_BURST / TEST_RATE / 4  # Until a quarter of the burst is back.
                return

            trouble = self._troubles[key]
            trouble.pause_began_at = now
            trouble.pause = trouble.backoff.failed(now)

            entropy = self._entropy(ENTROPY_BYTES)
            test = HandshakeTest(key, entropy, trouble.since, self._timeout(key, now))
            self._tests[key] = test
            due.steps.append((key, Announcement(test.index, self._own)))

    def _timeout(self, member: NodeKey, now: float) -> float:
        return now + STEP_TIMEOUT + 4 * self._margin(member)

    def conclude(self, member: NodeKey, diagnosis: Diagnosis) -> None:
        self.diagnoses = {**self.diagnoses, member: diagnosis}

    def next_poll(self) -> float:
        """When to call `take_due` next, or `inf`."""
        waiting = (trouble.test_at for key, trouble in self._troubles.items() if key not in self._tests)
        next_test_at = max(min(waiting, default=inf), self._paused_until)
        next_step_at = min((test.next_at for test in self._tests.values()), default=inf)
        return min(next_test_at, next_step_at)
