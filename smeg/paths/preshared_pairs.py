"""The state of the agreement on a preshared key between this node and one other member."""

from __future__ import annotations

from dataclasses import dataclass
from math import inf

from smeg.documents.keys import NodeKey, Secret
from smeg.messages.paths import NoKeyReason, PresharedKey
from smeg.paths.key_agreement import NO_KEY, name_of
from smeg.paths.key_messages import Step

PAUSE, GROWS, LONGEST_PAUSE = 1.0, 1.5, 3600.0
"""Seconds before a member that did not answer is asked again, the factor by which this time grows, and its upper limit.
If an answer was lost while keys were being changed, another one has to come before the session ends."""
REFUSED = 3600.0
"""Seconds before a member that has no key to give is asked for one again."""


@dataclass(frozen=True, slots=True)
class KeyRequest:
    """A message that waits for its answer."""

    step: Step
    number: int
    until: float
    seed: Secret | None = None
    """For an offer: the seed with which the answer is opened."""


@dataclass(slots=True)
class Pair:
    """Times are monotonic seconds."""

    wireguard: bytes
    """The WireGuard key of the other end."""
    key: Secret | None = None
    """The preshared key that the interface should have."""
    new: Secret | None = None
    """A key that both ends know and neither uses yet."""
    since: float | None = None
    """When the two agreed on `key`. None if there is no key, or if an earlier daemon agreed on it."""
    always_since: float | None = None
    """Since when there has been a key without interruption."""
    no_key_reason: NoKeyReason | None = None

    pending: KeyRequest | None = None
    unsure: bool = False
    """Whether the other end may have another key. If this node leads, the other end has to take the key `proposed`."""
    proposed: Secret | None = None
    differs: bool = False
    """Whether the other end was found to have another key."""
    pending_reply: tuple[int, NodeKey] | None = None
    """The number of the message to answer as soon as the interface has the key, and the member that brought the
    message."""
    needs_handshake: bool = False
    """Whether to start a handshake at that time."""
    last_number: int = 0
    """The highest number of a message from the other end."""
    received_at: float = -inf
    compared_at: float = -inf
    """When both ends were last known to have the same key."""
    paused_until: float = -inf
    pause: float = PAUSE
    offers_at: float = -inf
    """No new key is asked for before this time."""
    begun_at: float = inf
    used_at: float = -inf
    """When packets were first and last seen to pass."""

    def use_key(self, key: Secret | None, now: float) -> None:
        """Use this key from now on."""
        self.new = None
        if key != self.key:
            before, self.key = self.key, key
            self.since = now if key is not None else None
            self.always_since = self.always_since if before is not None and key is not None else self.since

    def known(self, name: bytes) -> Secret | None:
        """The key with this name. None if it is not known here."""
        return next((key for key in (self.key, self.new) if name != NO_KEY and name_of(key) == name), None)

    def timed_out(self, now: float) -> None:
        self.pending, self.paused_until = None, now + self.pause
        self.pause = min(GROWS * self.pause, LONGEST_PAUSE)

    def refused(self, now: float) -> None:
        """The other end has no key to give."""
        self.pending, self.offers_at = None, now + REFUSED

    def agreed(self, now: float) -> None:
        """Both ends have the same key."""
        self.pending, self.unsure, self.proposed, self.differs = None, False, None, False
        self.compared_at = now
        self.reset_pause()

    def reset_pause(self) -> None:
        """Ask again without waiting."""
        self.paused_until, self.pause = -inf, PAUSE

    def status(self, shaken_at: float | None) -> PresharedKey:
        """The state as other actors get it. `shaken_at` is the time of the last handshake."""
        if self.key is None:
            return PresharedKey(no_key_reason=self.no_key_reason)
        used = shaken_at is not None and self.always_since is not None and shaken_at >= self.always_since
        return PresharedKey(self.since, used)
