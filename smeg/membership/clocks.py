"""A check of this host's clock against those of other members, which send their time when they begin a repair.

Certificates and tokens expire by the clock. If this host's clock is wrong, only its user is warned. This node and the
others go on as before.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.clock import APART, KEEP_RIGHT, difference, how_to_set
from smeg.core import Message
from smeg.documents.certificates import MAX_TIME
from smeg.documents.keys import NodeKey
from smeg.errors import Problem, RemoteError
from smeg.wire import Word, expect, pack

CODE = "clock-differs"
MAX_SAMPLES = 16
"""members whose clocks are remembered."""
SAMPLE_LIFETIME = 3600.0
"""seconds for which each one is remembered."""
_BYTES = 8


def time_payload(wall: int) -> bytes:
    """The payload with the time on this host, in seconds since 1970."""
    return pack(Word.CLOCK, [wall.to_bytes(_BYTES, "big")])


class Clocks:
    """In all methods `wall` is in seconds since 1970, and `now` in monotonic seconds."""

    def __init__(self, mesh: str) -> None:
        self._mesh = mesh
        self._ahead: dict[NodeKey, tuple[float, int]] = {}
        """By member: when it sent its time, and how many seconds this host's clock was ahead of it."""
        self._wall_at_zero = 0.0
        """The time on this host's clock when the monotonic clock was at 0."""
        self._differs = False
        self._certain = False
        """Whether more than one other member has sent its time."""

    def compare(self, sender: NodeKey, items: list[bytes], wall: int, now: float) -> list[Message]:
        """Compare this clock with the time that another member has sent. Returns the alarm if it begins, changes or
        ends. Raises `RemoteError`."""
        (encoded,) = expect(items, _BYTES)
        theirs = int.from_bytes(encoded, "big")
        if theirs > MAX_TIME:
            raise RemoteError("malformed", "the time is out of range")
        if abs(wall - now - self._wall_at_zero) > APART:
            # This host's clock was set, so earlier comparisons with it are void.
            self._wall_at_zero = wall - now
            self._ahead.clear()
        self._ahead.pop(sender, None)
        self._ahead[sender] = now, wall - theirs
        self._ahead = {
            node: each for node, each in [*self._ahead.items()][-MAX_SAMPLES:] if each[0] > now - SAMPLE_LIFETIME
        }
        ordered = sorted(each for _, each in self._ahead.values())
        low, high = ordered[(len(ordered) - 1) // 2], ordered[len(ordered) // 2]
        # An even number of values has two in the middle. This clock is doubted only if more than half of the others
        # differ from it in the same direction.
        ahead = max(low, min(high, 0))
        differed, was_certain = self._differs, self._certain
        self._differs, self._certain = abs(ahead) > APART, len(ordered) > 1
        if not self._differs:
            return [m.AlarmOver(self._mesh, CODE)] if differed else []
        is_new = not differed or self._certain != was_certain
        return [m.Alarm(self._mesh, _differing(ahead, self._certain))] if is_new else []


def _differing(ahead: int, certain: bool) -> Problem:
    if not certain:
        message = f"this host's clock is {difference(ahead)}, compared with that of another member"
        return Problem(CODE, message, f"see which of the two is wrong, and set that one; {KEEP_RIGHT}")
    message = f"this host's clock is {difference(ahead)}, compared with those of most other members"
    return Problem(CODE, message, how_to_set(ahead))
