"""Assigns sequence numbers to the requests between members, to detect duplicates and replays.

The numbers follow the author's wall clock, and so keep growing after a restart. If the clock has gone back, the
addressee drops the requests, and tells the author the highest number that it has seen. The author continues from there.
"""

from collections.abc import Callable, Container

from smeg.documents.keys import NodeKey
from smeg.util.rate_limits import TokenBuckets

NUMBERS_PER_SECOND = 1000
REORDER_WINDOW = 2 * NUMBERS_PER_SECOND
"""A number may be this much lower than the highest one because messages were reordered."""
MAX_NUMBER = 2**63
MAX_CORRECTED = 1024
"""How many members the rate limiter tracks. Each is told the highest number (*corrected*) at most once a second."""


class SequenceNumbers:
    """The counter for this node's requests, and the highest numbers that each member has sent."""

    def __init__(self, unix_time: Callable[[], int]) -> None:
        self._unix_time = unix_time
        self._last = 0
        self._last_to: dict[NodeKey, int] = {}
        """The last number for each member that has corrected this node. No member can change the numbers for others."""
        self._highest: dict[NodeKey, int] = {}
        """The highest number in any message of each member."""
        self._accepted: dict[NodeKey, int] = {}
        """The highest number that `take_if_new` has accepted from each member."""
        self._corrections = TokenBuckets(rate=1.0, burst=1, total=None, most=MAX_CORRECTED)

    def keep_only(self, members: Container[NodeKey]) -> None:
        for numbers in (self._last_to, self._highest, self._accepted):
            for key in [key for key in numbers if key not in members]:
                del numbers[key]

    def next_for(self, addressee: NodeKey) -> int:
        self._last = max(self._last + 1, self._unix_time() * NUMBERS_PER_SECOND)
        if addressee not in self._last_to:
            return self._last
        self._last_to[addressee] = max(self._last_to[addressee] + 1, self._last)
        return self._last_to[addressee]

    def continue_from(self, addressee: NodeKey, number: int) -> None:
        """Use higher numbers than this one for this addressee."""
        self._last_to[addressee] = max(self._last_to.get(addressee, 0), min(number, MAX_NUMBER))

    def note_number(self, author: NodeKey, number: int, now: float) -> int | None:
        """Note the number of a message. Returns the number from which its author has to go on, if it is behind."""
        highest = max(self._highest.get(author, 0), number)
        self._highest[author] = highest

        is_behind = number < highest - REORDER_WINDOW
        if is_behind and self._corrections.take(author, now):
            return highest
        return None

    def take_if_new(self, author: NodeKey, number: int) -> bool:
        """Accept a request to change or test a tunnel's path only if it is the newest: a replay would undo changes."""
        if number <= self._accepted.get(author, 0):
            return False
        self._accepted[author] = number
        return True
