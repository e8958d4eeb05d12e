"""Token buckets: they limit how often something may happen, in total and for each key. The caller passes the time.

They never wait, and have no queue. If there is no token, the action is refused, and the caller counts that.
"""

from __future__ import annotations

from collections import OrderedDict


class TokenBucket:
    """One token bucket. It gets `rate` tokens per second and holds at most `burst`. At first it is full."""

    __slots__ = ("_burst", "_rate", "_since", "_tokens")

    def __init__(self, rate: float, burst: float) -> None:
        self._rate = rate
        self._burst = burst
        self._tokens = burst
        self._since: float | None = None

    def has(self, now: float, tokens: float = 1.0) -> bool:
        """Whether there are so many tokens. `now` is in monotonic seconds. If the clock goes back, no tokens are
        added."""
        if self._since is not None and self._tokens < self._burst:
            self._tokens = min(self._burst, self._tokens + max(0.0, now - self._since) * self._rate)
        self._since = now
        return self._tokens >= tokens

    def take(self, now: float, tokens: float = 1.0) -> bool:
        """Take so many tokens if there are enough. Returns whether there were."""
        if not self.has(now, tokens):
            return False
        self._tokens -= tokens
        return True

    def grant(self, tokens: float, most: float) -> None:
        """Add tokens until there are `most`. They are kept even if that is more than `burst`."""
        self._tokens = max(self._tokens, min(most, self._tokens + tokens))

    def spend(self, now: float, tokens: float) -> None:
        """Take so many tokens even if there are fewer. The bucket then owes the rest."""
        self.has(now, 0.0)
        self._tokens -= tokens

    def seconds_until_token(self) -> float:
        """Seconds until the bucket has a token, counted from its last use."""
        return max(0.0, (1.0 - self._tokens) / self._rate)

    def is_full(self, now: float) -> bool:
        """Whether the bucket is full, as if nothing had ever been taken."""
        return self.has(now, self._burst)


class TokenBuckets:
    """A token bucket for each key and, if `total` is given, one for all keys together.

    When a new key comes, keys with full buckets are forgotten. If there are still more than `most`, the least recently
    used one is forgotten, too.
    """

    __slots__ = ("_burst", "_each", "_most", "_rate", "_total")

    def __init__(self, rate: float, burst: float, total: TokenBucket | None, most: int) -> None:
        self._rate = rate
        self._burst = burst
        self._total = total
        self._most = most
        self._each: OrderedDict[bytes, TokenBucket] = OrderedDict()

    def has(self, key: bytes, now: float, tokens: float = 1.0) -> bool:
        """Whether `key` has so many tokens. The total does not matter."""
        own = self._each.get(key)
        return tokens <= self._burst if own is None else own.has(now, tokens)

    def take(self, key: bytes, now: float, tokens: float = 1.0) -> bool:
        """Take so many tokens from `key` and from the total. If `key` has too few, the total loses none."""
        own = self._each.get(key)
        if own is None:
            own = self._each[key] = TokenBucket(self._rate, self._burst)
            # This is only done for new keys, because known keys need no more room.
            self._forget(now)
            if len(self._each) > self._most:
                self._each.popitem(last=False)
        else:
            self._each.move_to_end(key)
        return own.take(now, tokens) and (self._total is None or self._total.take(now, tokens))

    def _forget(self, now: float) -> None:
        """Drop full buckets, the least recently used first. The newest one is in use, so it stays."""
        while len(self._each) > 1:
            key, oldest = next(iter(self._each.items()))
            if not oldest.is_full(now):
                return
            del self._each[key]

    def __len__(self) -> int:
        """The number of keys that are remembered."""
        return len(self._each)
