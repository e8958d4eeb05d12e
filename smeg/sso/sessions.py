"""Keeps the pending sign-ins, the browsers' sessions and the one-time codes. They are only in memory."""

import re
import secrets
from collections.abc import Callable
from dataclasses import dataclass, field
from threading import Lock
from typing import NamedTuple

from smeg.errors import LocalError
from smeg.sso.provider import Attempt

LIFETIME = 600
"""Seconds."""
MAX_ENTRIES = 10_000
MAX_PER_HOLDER = 32
_CODE_ATTEMPTS = 5
_CODE_LENGTH = 8
_CODE_LETTERS = "BCDFGHJKLMNPQRSTVWXZ"  # As in RFC 8628, 6.1.


class Expiring[T]:
    """Values under random keys, for `LIFETIME`. A *holder*, on whose behalf a value is added, loses its own oldest one
    if it has too many."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._entries: dict[str, tuple[float, object, T]] = {}
        """By key, the oldest first: the time of expiry, the holder and the value."""
        self._lock = Lock()

    def add(self, holder: object, value: T) -> str:
        key = secrets.token_urlsafe()
        with self._lock:
            own = [old for old, (_, other, _) in self._entries.items() if other == holder]
            if len(own) >= MAX_PER_HOLDER:
                del self._entries[own[0]]
            elif len(self._entries) >= MAX_ENTRIES:
                oldest = next(iter(self._entries))
                del self._entries[oldest]
            self._entries[key] = self._clock() + LIFETIME, holder, value
        return key

    def get(self, key: str, remove: bool = False) -> T | None:
        with self._lock:
            entry = self._entries.pop(key, None) if remove else self._entries.get(key)
        if entry is None:
            return None
        expires, _, value = entry
        return value if expires > self._clock() else None

    def values(self) -> list[T]:
        with self._lock:
            now = self._clock()
            return [value for expires, _, value in self._entries.values() if expires > now]


class PendingSignIn(NamedTuple):
    attempt: Attempt
    challenge: str
    """From the link of `smeg-cli up`, or empty."""
    person: str = ""
    """If the sign-in is repeated: the id of the person whom the first one has identified."""


@dataclass(slots=True, repr=False)
class Session:
    person: str
    challenge: str
    """Empty without a command that waits for `code`, and once that is used up."""
    code: str = field(default_factory=lambda: "".join(secrets.choice(_CODE_LETTERS) for _ in range(_CODE_LENGTH)))
    attempts_left: int = _CODE_ATTEMPTS
    csrf: str = field(default_factory=secrets.token_urlsafe)


class Sessions(Expiring[Session]):
    def redeem(self, challenge: str, typed: str) -> str:
        """Use up a code, and return the id of its person. Raises `LocalError`."""
        code = re.sub("[^A-Z]", "", typed.upper())
        sessions = self.values()
        with self._lock:
            for session in (each for each in sessions if each.challenge == challenge):
                session.attempts_left -= 1
                is_right = secrets.compare_digest(session.code, code)
                if is_right or not session.attempts_left:
                    session.challenge = ""
                if is_right:
                    return session.person
        hint = "type it again, or open the link again for a new one"
        raise LocalError("code-wrong", "this is not a valid code for this command", hint)
