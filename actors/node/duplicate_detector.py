"""Detects a duplicate identity: another daemon that runs with this node's keys, for example on a cloned machine.

Nothing on this host tells a clone from a machine that has moved. So a duplicate has to respond to a fresh challenge:

1. A daemon sends a challenge to a few members, its *reflectors*: at its start, on reconnecting, and when they change.
2. A reflector statelessly mirrors the challenge to every connection with the sender's gossip key (ZeroMQ CURVE).
3. A duplicate responds by the same route with its uptime. No wall clock is read.
4. The younger daemon pauses (`actors/node/duplicate_identity.py`). It keeps sending challenges, but responds to none.
   When it gets no more responses, it resumes with an uptime of zero.

A daemon whose state is from another machine reports a negative uptime, so it is younger than any on the saved machine.
A daemon that was restored from a backup never pauses. The other daemon stops instead (`backup_recovery.py`).
Challenges and responses share the payload kind `DUPLICATE_HELLO`.
"""

from collections import deque
from random import Random

from msgspec import Struct

from actors.node import identity_challenges
from actors.node.identity_challenges import RANDOM_BYTES, IdentityMessage, MessageKind
from actors.node.mailbox import Outbox
from smeg import messages as m
from smeg.crdt.reused_counters import COUNTER_SKIP
from smeg.documents.keys import x25519_public
from smeg.documents.tokens import Contact
from smeg.errors import RemoteError
from smeg.model.membership.startup import Keys
from smeg.util.backoff import exponential_wait
from smeg.util.rate_limits import TokenBuckets
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind, expect, pack, unpack

MIN_CHALLENGE_INTERVAL = 1.0
"""Seconds between two challenges. The interval doubles with each challenge until `reset_backoff`."""
MAX_CHALLENGE_INTERVAL = 60.0
REQUIRED_ECHOES = 2
"""An active daemon sends challenges until reflectors have mirrored this many back to it."""
PAUSED_CHALLENGE_INTERVAL = 4.0
NONCE_LIFETIME = 10.0
"""Seconds for which a response to a challenge is accepted."""
RESUME_AFTER = (20.0, 25.0)
"""Seconds without a response after which a paused daemon resumes. A restart of the duplicate takes less. The time is
drawn from this range, so that several clones do not resume together."""
REPORT_SECONDS = 5.0
"""How long the older daemon reports a duplicate that has paused. The problem then stays in its log."""
MESSAGE_RATE = 5.0
MESSAGE_BURST = 20.0
"""The token bucket for each sender key, in messages per second and messages."""
OTHER_MACHINE_PENALTY = 2.0**32
"""Seconds that a daemon subtracts from its uptime if its state is from another machine. No uptime is that long."""
MAX_SENDERS = 1024
MAX_PAUSED_DUPLICATES = 1024


class _MeshState(Struct):
    inputs: m.DuplicateCheckContacts
    """The reflectors (`contacts`), and this node's restore time (`restored`) and record sequence number (`counter`)."""
    last_sent_at: float = -MIN_CHALLENGE_INTERVAL
    challenges: int = 0
    """How many were sent since `reset_backoff`."""
    missing_echoes: int = REQUIRED_ECHOES
    duplicate_counter: int = 0
    """The highest record sequence number that a duplicate has reported."""

    @property
    def interval(self) -> float:
        return exponential_wait(MIN_CHALLENGE_INTERVAL, MAX_CHALLENGE_INTERVAL, self.challenges)

    def reset_backoff(self) -> None:
        self.challenges = 0
        self.missing_echoes = REQUIRED_ECHOES


class _SentChallenge(Struct):
    sent_at: float
    was_mirrored: bool = False


class Pause(Struct):
    mesh: str
    since: float
    answered_at: float
    """The send time of the latest challenge that got a response."""
    timeout: float
    """Seconds without a response after which this daemon resumes."""


class DuplicateDetector:
    """Sends, mirrors and responds to challenges in all meshes, which share the node's keys. Times are monotonic."""

    def __init__(self, keys: Keys, random: Random, now: float) -> None:
        self._identity = keys.identity
        self._curve = x25519_public(keys.curve)
        self._random = random
        self._id = random.randbytes(RANDOM_BYTES)
        self._started_at = now
        self._meshes: dict[str, _MeshState] = {}
        self._sent: dict[bytes, _SentChallenge] = {}
        self._rate_limits = TokenBuckets(MESSAGE_RATE, MESSAGE_BURST, total=None, most=MAX_SENDERS)
        self._paused_duplicates: deque[tuple[str, bytes]] = deque(maxlen=MAX_PAUSED_DUPLICATES)
        """The mesh and the daemon id of each duplicate that is known to have paused."""
        self._used_counters: dict[str, int] = {}
        """After a resume, for each mesh that has not restarted yet: the counter that the duplicate may have reached."""
        self._report_ends_at: float | None = None
        self.pause: Pause | None = None
        self.is_on_other_machine = False

    @property
    def duplicate_has_just_paused(self) -> bool:
        return self._report_ends_at is not None

    def set_reflectors(self, config: m.DuplicateCheckContacts) -> None:
        state = self._meshes.setdefault(config.mesh, _MeshState(config))
        # A paused daemon keeps the reflectors through which it has found the duplicate.
        state.inputs = config if self.pause is None else replace(state.inputs, counter=config.counter)
        state.reset_backoff()

    def link_restored(self, mesh: str) -> None:
        """Challenge again, because a duplicate may have started while this daemon was disconnected."""
        if mesh in self._meshes:
            self._meshes[mesh].reset_backoff()

    def mesh_stopped(self, mesh: str) -> None:
        if self.pause is None:
            self._meshes.pop(mesh, None)

    def receive(self, message: m.Received, now: float) -> list[Outbox]:
        """Mirror a member's message, or handle a mirrored one. Raises `RemoteError`."""
        if not self._rate_limits.take(message.curve, now):
            raise RemoteError("member-rate", "the member sends too many identity challenges")
        kind, items = unpack(message.payload)
        (sealed,) = expect(items, identity_challenges.MESSAGE_BYTES)
        if kind is PayloadKind.DUPLICATE_HELLO and message.sender is not None:
            mirrored = pack(PayloadKind.DUPLICATE_HELLO_FORWARDED, [sealed])
            return [m.SendToKeyHolders(message.mesh, message.curve, (), mirrored)]
        if kind is PayloadKind.DUPLICATE_HELLO_FORWARDED and message.mesh in self._meshes:
            return self._handle_mirrored(message, sealed, now)
        return []

    def _handle_mirrored(self, message: m.Received, sealed: bytes, now: float) -> list[Outbox]:
        state = self._meshes[message.mesh]
        received = identity_challenges.unseal(sealed, message.mesh, self._identity)
        if received.daemon == self._id:
            self._handle_echo(state, received)
            return []
        if received.purpose is MessageKind.RESPONSE:
            return self._handle_response(state, received, now)
        return self._respond(state, received, Contact(message.curve, ()), now) if self.pause is None else []

    def _handle_echo(self, state: _MeshState, echo: IdentityMessage) -> None:
        challenge = self._sent.get(echo.nonce)
        if challenge is not None and not challenge.was_mirrored:
            challenge.was_mirrored = True
            state.missing_echoes -= 1

    def _respond(self, state: _MeshState, request: IdentityMessage, reflector: Contact, now: float) -> list[Outbox]:
        """Respond to a challenge. It may be a replay, so it does not prove that a duplicate exists."""
        mesh = state.inputs.mesh
        out: list[Outbox] = [self._message(state, reflector, MessageKind.RESPONSE, request.nonce, now)]
        if request.purpose is MessageKind.CHALLENGE:
            # The sender may be the older daemon. Only its response to a challenge from here can show that.
            state.reset_backoff()
        elif (mesh, request.daemon) not in self._paused_duplicates:
            self._paused_duplicates.append((mesh, request.daemon))
            self._report_ends_at = now + REPORT_SECONDS
            out.append(m.DuplicatePaused(mesh, request.counter))
        return out

    def _handle_response(self, state: _MeshState, response: IdentityMessage, now: float) -> list[Outbox]:
        inputs = state.inputs
        challenge = self._sent.get(response.nonce)
        if challenge is None or now - challenge.sent_at > NONCE_LIFETIME:
            return []
        if response.restored != inputs.restored:  # The daemon with the later restore time wins, whatever its uptime.
            was_restored_later = response.restored > inputs.restored
            return [m.DuplicateWasRestored(inputs.mesh, response.restored)] if was_restored_later else []
        state.duplicate_counter = max(state.duplicate_counter, response.counter)
        if self.pause is not None:
            self.pause.answered_at = max(self.pause.answered_at, challenge.sent_at)
        elif self._is_younger(response, challenge.sent_at, now):
            self.pause = Pause(inputs.mesh, since=now, answered_at=now, timeout=self._random.uniform(*RESUME_AFTER))
        else:
            state.reset_backoff()
        return []

    def _is_younger(self, response: IdentityMessage, sent_at: float, now: float) -> bool:
        """The duplicate read its uptime (`age`) between `sent_at` and now. In case of doubt, the ids decide."""
        min_own_uptime = self._uptime(sent_at)
        max_own_uptime = self._uptime(now)
        return response.age > max_own_uptime or (response.age >= min_own_uptime and response.daemon < self._id)

    def _uptime(self, at: float) -> float:
        penalty = OTHER_MACHINE_PENALTY if self.is_on_other_machine else 0.0
        return at - self._started_at - penalty

    def act(self, schedule: Schedule) -> list[Outbox]:
        now = schedule.now
        if schedule.is_due(self._report_ends_at):
            self._report_ends_at = None
        if self.pause is not None and schedule.is_due(self.pause.answered_at + self.pause.timeout):
            self._resume(now)
        out: list[Outbox] = []
        for mesh, state in self._meshes.items():
            if mesh in self._used_counters:
                # A vanished duplicate needs the same cleanup as a paused one: members still have its record.
                out.append(m.DuplicatePaused(mesh, self._used_counters.pop(mesh)))
            if state.inputs.contacts and schedule.is_due(self._next_challenge_at(state)):
                out += self._send_challenge(state, now)
        return out

    def _resume(self, now: float) -> None:
        self.pause = None
        self._id = self._random.randbytes(RANDOM_BYTES)
        self._started_at = now
        for mesh, state in self._meshes.items():
            # The duplicate may have raised its counter by `COUNTER_SKIP` when it learned of this pause.
            self._used_counters[mesh] = max(state.duplicate_counter, state.inputs.counter) + COUNTER_SKIP
        self._meshes.clear()
        self._sent.clear()

    def _next_challenge_at(self, state: _MeshState) -> float | None:
        if self.pause is not None:
            return state.last_sent_at + min(state.interval, PAUSED_CHALLENGE_INTERVAL)
        return state.last_sent_at + state.interval if state.missing_echoes > 0 else None

    def _send_challenge(self, state: _MeshState, now: float) -> list[Outbox]:
        state.last_sent_at = now
        state.challenges += 1
        self._sent = {key: each for key, each in self._sent.items() if now - each.sent_at < NONCE_LIFETIME}
        nonce = self._random.randbytes(RANDOM_BYTES)
        self._sent[nonce] = _SentChallenge(now)
        purpose = MessageKind.CHALLENGE if self.pause is None else MessageKind.PAUSED_CHALLENGE
        return [self._message(state, reflector, purpose, nonce, now) for reflector in state.inputs.contacts]

    def _message(self, state: _MeshState, to: Contact, purpose: MessageKind, nonce: bytes, now: float) -> Outbox:
        inputs = state.inputs
        message = IdentityMessage(purpose, self._id, nonce, self._uptime(now), inputs.restored, inputs.counter)
        # A connection with this node's own key leads straight to the duplicate.
        kind = PayloadKind.DUPLICATE_HELLO_FORWARDED if to.curve == self._curve else PayloadKind.DUPLICATE_HELLO
        payload = pack(kind, [identity_challenges.seal(message, inputs.mesh, self._identity)])
        return m.SendToKeyHolders(inputs.mesh, to.curve, to.endpoints, payload)
