"""Finds a twin: another daemon that runs with the keys of this node, for example in a clone of this machine.

Nothing on this host tells a clone from a machine that has moved. So a twin exists only while it answers a fresh
challenge:

1. When something has changed, a daemon sends a call to its witnesses (`smeg/local/identity/reflectors.py`).
2. A witness mirrors the call to every connection that has proved the caller's key. It keeps no state.
3. A twin answers the same way, and says for how long it has been at work. No wall clock is read.
4. The daemon that started later gives way (`actors/node/duplicate_identity.py`). It goes on calling, and answers no
   calls. When its calls are no longer answered, it returns, and counts as newly started.

A daemon that was restored from a backup never gives way. The other daemon ends its membership
(`smeg/local/identity/backup_recovery.py`).
"""

from __future__ import annotations

from collections import deque
from random import Random

from msgspec import Struct

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import x25519_public
from smeg.documents.tokens import Contact
from smeg.errors import RemoteError
from smeg.local.identity.identity_challenges import (
    MESSAGE_BYTES,
    RANDOM_BYTES,
    IdentityMessage,
    MessageKind,
    seal,
    unseal,
)
from smeg.local.startup import Keys
from smeg.membership.double_counters import COUNTER_SKIP
from smeg.rate_limits import TokenBuckets
from smeg.replacing import replace
from smeg.schedule import Schedule
from smeg.wire import PayloadKind, expect, pack, unpack

SHORTEST_WAIT = 1.0
"""Seconds between two calls. The time doubles with each call that follows the same change."""
LONGEST_WAIT = 60.0
ECHOES = 2
"""After a change, a daemon calls until witnesses have mirrored so many of its calls."""
PAUSED_CHALLENGE_INTERVAL = 4.0
"""Seconds between two calls of a daemon that has given way."""
NONCE_LIFETIME = 10.0
"""Seconds for which the answer to a call counts."""
RESUME_AFTER = (20.0, 25.0)
"""Seconds without an answer after which a daemon returns. A restart of its twin takes less. The time is drawn from this
range, so that several clones do not return together."""
MESSAGE_RATE = 5.0
MESSAGE_BURST = 20.0
"""Greetings that are taken from one key."""
MAX_SENDERS = 1024
MAX_PAUSED_DUPLICATES = 1024


class _Calls(Struct):
    """The calls in one mesh."""

    witnesses: m.DuplicateCheckContacts
    last_at: float = -SHORTEST_WAIT
    wait: float = SHORTEST_WAIT
    missing_echoes: int = ECHOES
    twin_counter: int = 0
    """The highest counter that a twin has reported in an answer."""

    def begin_again(self) -> None:
        self.wait, self.missing_echoes = SHORTEST_WAIT, ECHOES


class _Challenge(Struct):
    sent_at: float
    was_mirrored: bool = False


class Pause(Struct):
    """The time since this daemon has given way."""

    mesh: str
    """The mesh in which the twin was found."""
    since: float
    answered_at: float
    """When the latest call was sent that the twin has answered."""
    patience: float
    """Seconds without an answer after which this daemon returns."""


class DuplicateDetector:
    """One object serves all meshes, because they share the keys of the node. Times are monotonic seconds."""

    def __init__(self, keys: Keys, random: Random, now: float) -> None:
        self._identity = keys.identity
        self._curve = x25519_public(keys.curve)
        self._random = random
        self._id = random.randbytes(RANDOM_BYTES)
        self._started_at = now
        self._calls: dict[str, _Calls] = {}
        self._challenges: dict[bytes, _Challenge] = {}
        self._senders = TokenBuckets(MESSAGE_RATE, MESSAGE_BURST, None, MAX_SENDERS)
        self._waiting_twins: deque[tuple[str, bytes]] = deque(maxlen=MAX_PAUSED_DUPLICATES)
        """The meshes and ids of the twins that are known to have given way."""
        self._used_counters: dict[str, int] = {}
        """After a return, for each mesh that has not started again yet: the counter that the twin may have reached."""
        self.pause: Pause | None = None
        """None while this daemon is at work."""

    def set_reflectors(self, witnesses: m.DuplicateCheckContacts) -> None:
        calls = self._calls.setdefault(witnesses.mesh, _Calls(witnesses))
        # A daemon that has given way keeps the witnesses through which it has found its twin.
        calls.witnesses = witnesses if self.pause is None else replace(calls.witnesses, counter=witnesses.counter)
        calls.begin_again()

    def link_restored(self, mesh: str) -> None:
        """A twin may have started while this daemon was cut off."""
        if mesh in self._calls:
            self._calls[mesh].begin_again()

    def mesh_stopped(self, mesh: str) -> None:
        if self.pause is None:
            self._calls.pop(mesh, None)

    def receive(self, message: m.Received, now: float) -> list[Message]:
        """Raises `RemoteError`."""
        if not self._senders.take(message.curve, now):
            raise RemoteError("member-rate", "the member sends too many greetings")
        kind, items = unpack(message.payload)
        (sealed,) = expect(items, MESSAGE_BYTES)
        if kind is PayloadKind.DUPLICATE_HELLO and message.sender is not None:
            return [
                m.SendToKeyHolders(
                    message.mesh, message.curve, (), pack(PayloadKind.DUPLICATE_HELLO_FORWARDED, [sealed])
                )
            ]
        if kind is not PayloadKind.DUPLICATE_HELLO_FORWARDED or message.mesh not in self._calls:
            return []
        calls, greeting = self._calls[message.mesh], unseal(sealed, message.mesh, self._identity)
        if greeting.daemon == self._id:
            self._note_echo(calls, greeting)
        elif greeting.purpose is MessageKind.RESPONSE:
            return self._note_answer(calls, greeting, now)
        elif self.pause is None:
            return self._answer(calls, greeting, Contact(message.curve, ()), now)
        return []

    def _note_echo(self, calls: _Calls, own: IdentityMessage) -> None:
        challenge = self._challenges.get(own.challenge)
        if challenge is not None and not challenge.was_mirrored:
            challenge.was_mirrored = True
            calls.missing_echoes -= 1

    def _answer(self, calls: _Calls, call: IdentityMessage, witness: Contact, now: float) -> list[Message]:
        """A call proves nothing, because it may be an old one that somebody repeats."""
        mesh = calls.witnesses.mesh
        out: list[Message] = [self._greet(calls, witness, MessageKind.RESPONSE, call.challenge, now)]
        if call.purpose is MessageKind.CHALLENGE:
            # The caller may be the earlier daemon. Only its answer to a call from here can show that.
            calls.begin_again()
        elif (mesh, call.daemon) not in self._waiting_twins:
            self._waiting_twins.append((mesh, call.daemon))
            out.append(m.DuplicatePaused(mesh, call.counter))
        return out

    def _note_answer(self, calls: _Calls, answer: IdentityMessage, now: float) -> list[Message]:
        own, challenge = calls.witnesses, self._challenges.get(answer.challenge)
        if challenge is None or now - challenge.sent_at > NONCE_LIFETIME or answer.restored < own.restored:
            return []
        if answer.restored > own.restored:
            return [m.DuplicateWasRestored(own.mesh, answer.restored)]
        calls.twin_counter = max(calls.twin_counter, answer.counter)
        if self.pause is not None:
            self.pause.answered_at = max(self.pause.answered_at, challenge.sent_at)
        elif self._has_started_later(answer, challenge.sent_at, now):
            self.pause = Pause(own.mesh, now, now, self._random.uniform(*RESUME_AFTER))
        else:
            calls.begin_again()
        return []

    def _has_started_later(self, answer: IdentityMessage, called_at: float, now: float) -> bool:
        """The twin has measured its age between the call and now. If that leaves the order open, the ids decide."""
        if answer.age > now - self._started_at:
            return True
        return answer.age >= called_at - self._started_at and answer.daemon < self._id

    def act(self, schedule: Schedule) -> list[Message]:
        now = schedule.now
        if self.pause is not None and schedule.is_due(self.pause.answered_at + self.pause.patience):
            self.pause, self._id, self._started_at = None, self._random.randbytes(RANDOM_BYTES), now
            for mesh, calls in self._calls.items():
                # The twin may have skipped counters after its last answer, because this daemon had given way.
                self._used_counters[mesh] = max(calls.twin_counter, calls.witnesses.counter) + COUNTER_SKIP
            self._calls.clear()
            self._challenges.clear()
        out: list[Message] = []
        for mesh, calls in self._calls.items():
            if mesh in self._used_counters:
                out.append(m.DuplicatePaused(mesh, self._used_counters.pop(mesh)))
            if calls.witnesses.contacts and schedule.is_due(self._next_call_at(calls)):
                out += self._call(calls, now)
        return out

    def _next_call_at(self, calls: _Calls) -> float | None:
        if self.pause is not None:
            return calls.last_at + min(calls.wait, PAUSED_CHALLENGE_INTERVAL)
        return calls.last_at + calls.wait if calls.missing_echoes > 0 else None

    def _call(self, calls: _Calls, now: float) -> list[Message]:
        calls.last_at, calls.wait = now, min(2 * calls.wait, LONGEST_WAIT)
        self._challenges = {key: each for key, each in self._challenges.items() if now - each.sent_at < NONCE_LIFETIME}
        challenge = self._random.randbytes(RANDOM_BYTES)
        self._challenges[challenge] = _Challenge(now)
        purpose = MessageKind.CHALLENGE if self.pause is None else MessageKind.PAUSED_CHALLENGE
        return [self._greet(calls, witness, purpose, challenge, now) for witness in calls.witnesses.contacts]

    def _greet(self, calls: _Calls, witness: Contact, purpose: MessageKind, challenge: bytes, now: float) -> Message:
        own, mesh = calls.witnesses, calls.witnesses.mesh
        greeting = IdentityMessage(purpose, self._id, challenge, now - self._started_at, own.restored, own.counter)
        # A connection with this node's own key leads straight to the twin.
        kind = PayloadKind.DUPLICATE_HELLO_FORWARDED if witness.curve == self._curve else PayloadKind.DUPLICATE_HELLO
        payload = pack(kind, [seal(greeting, mesh, self._identity)])
        return m.SendToKeyHolders(mesh, witness.curve, witness.endpoints, payload)
