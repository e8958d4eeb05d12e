"""Holds the state of the preshared key of one tunnel. The end that offers and switches keys is the *coordinator*."""

from math import inf

from msgspec import Struct

from actors.paths.key_agreement import NO_KEY, fingerprint
from actors.paths.key_messages import Step
from smeg.documents.keys import NodeKey, Secret
from smeg.messages.paths import NoKeyReason, PresharedKeyStatus

PAUSE = 1.0
"""Seconds before a member that did not answer is asked again."""
PAUSE_GROWTH = 1.5
"""Below 2, so that a reply that is lost during a key switch is still repeated before the WireGuard session ends."""
LONGEST_PAUSE = 3600.0
PAUSE_AFTER_REFUSAL = 3600.0
"""Seconds before a member that has refused preshared keys is asked again."""


class KeyRequest(Struct, frozen=True):
    """A request with the sequence number `number`, whose reply is awaited `until` a deadline."""

    step: Step
    number: int
    until: float
    seed: Secret | None = None
    """For an offer: the seed of the ML-KEM private key that decapsulates the reply."""


class KeyState(Struct):
    """The key state between this node and one member. Times are monotonic seconds."""

    wireguard: bytes
    """The WireGuard key of the other end."""
    key: Secret | None = None
    """The preshared key that the interface should have."""
    next_key: Secret | None = None
    """A key that both ends know and neither uses yet."""
    agreed_at: float | None = None
    """When the two agreed on `key`. None if there is no key, or if the previous daemon agreed on it."""
    protected_since: float | None = None
    """Since when there has been a key without interruption."""
    no_key_reason: NoKeyReason | None = None

    pending: KeyRequest | None = None
    needs_sync: bool = False
    """Whether the other end may have another key. A coordinator then tells it to switch to `proposed` (or none)."""
    proposed: Secret | None = None
    keys_differ: bool = False
    """Whether the other end has reported another key."""
    pending_reply: tuple[int, NodeKey] | None = None
    """The sequence number and the last hop of the request to confirm, once the interface has the key."""
    needs_handshake: bool = False
    """Whether to start a handshake once the interface has the key, unless the tunnel works."""
    last_number: int = 0
    """The highest sequence number from the other end."""
    received_at: float = -inf
    """When the last message from the other end arrived."""
    compared_at: float = -inf
    """When both ends were last known to have the same key."""
    paused_until: float = -inf
    pause: float = PAUSE
    next_offer_at: float = -inf
    """No new key is asked for before this time."""
    first_used_at: float = inf
    last_used_at: float = -inf

    def note_traffic(self, now: float) -> None:
        self.first_used_at = min(self.first_used_at, now)
        self.last_used_at = now

    def use_key(self, key: Secret | None, now: float) -> None:
        self.next_key = None
        if key == self.key:
            return
        self.agreed_at = now if key is not None else None
        if key is None or self.key is None:
            self.protected_since = self.agreed_at
        self.key = key

    def propose(self, key: Secret | None) -> None:
        """Have the two ends compare their keys. A coordinator asks the other end to switch to this one."""
        self.needs_sync = True
        self.proposed = key

    def key_with_fingerprint(self, wanted: bytes) -> Secret | None:
        if wanted == NO_KEY:
            return None
        for key in (self.key, self.next_key):
            if fingerprint(key) == wanted:
                return key
        return None

    def note_timeout(self, now: float) -> None:
        self.pending = None
        self.paused_until = now + self.pause
        self.pause = min(PAUSE_GROWTH * self.pause, LONGEST_PAUSE)

    def note_refusal(self, now: float) -> None:
        self.pending = None
        self.next_offer_at = now + PAUSE_AFTER_REFUSAL

    def note_keys_equal(self, now: float) -> None:
        self.pending = self.proposed = None
        self.needs_sync = self.keys_differ = False
        self.compared_at = now
        self.reset_pause()

    def reset_pause(self) -> None:
        self.paused_until = -inf
        self.pause = PAUSE

    def status(self, handshake_at: float | None) -> PresharedKeyStatus:
        """A tunnel uses a preshared key only if its last handshake, at `handshake_at`, came after it got one."""
        if self.key is None:
            return PresharedKeyStatus(no_key_reason=self.no_key_reason)
        since = self.protected_since
        is_in_use = handshake_at is not None and since is not None and handshake_at >= since
        return PresharedKeyStatus(self.agreed_at, is_in_use)
