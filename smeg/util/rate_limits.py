"""Implements rate limiting with token buckets, in total and for each key.

The buckets neither block nor queue, and read no clock: the caller passes the time in monotonic seconds.
"""

from collections import OrderedDict


class TokenBucket:
    """Gains `rate` tokens per second and holds at most `burst`. It starts full."""

    __slots__ = ("_burst", "_rate", "_refilled_at", "_tokens")

    def __init__(self, rate: float, burst: float) -> None:
        self._rate = rate
        self._burst = burst
        self._tokens = burst
        self._refilled_at: float | None = None

    def has(self, now: float, tokens: float = 1.0) -> bool:
        """Credit the time since the last call, and return whether `tokens` are available. Consumes nothing."""
        if self._refilled_at is not None and self._tokens < self._burst:
            self._tokens = min(self._burst, self._tokens + max(0.0, now - self._refilled_at) * self._rate)
        self._refilled_at = now
        return self._tokens >= tokens

    def take(self, now: float, tokens: float = 1.0) -> bool:
        """Consume `tokens` if they are available. Returns whether they were."""
        if not self.has(now, tokens):
            return False
        self._tokens -= tokens
        return True

    def grant(self, tokens: float, most: float) -> None:
        """Add bonus tokens until the bucket holds at most `most` tokens. That limit may exceed `burst`."""
        self._tokens = max(self._tokens, min(most, self._tokens + tokens))

    def spend(self, now: float, tokens: float) -> None:
        """Consume `tokens` unconditionally. The balance may become negative."""
        self.has(now, 0.0)  # Refills the bucket.
        self._tokens -= tokens

    def seconds_until_token(self) -> float:
        """Seconds until the bucket has a token, counted from its last use."""
        return max(0.0, (1.0 - self._tokens) / self._rate)

    def is_full(self, now: float) -> bool:
        return self.has(now, self._burst)


class TokenBuckets:
    """A token bucket for each key and, if `total` is given, one for all keys together.

    A new key evicts idle (full) buckets. If more than `most` keys remain, the least recently used one is evicted too.
    """

    __slots__ = ("_buckets", "_burst", "_max_keys", "_rate", "_total")

    def __init__(self, rate: float, burst: float, total: TokenBucket | None, most: int) -> None:
        self._rate = rate
        self._burst = burst
        self._total = total
        self._max_keys = most
        self._buckets: OrderedDict[bytes, TokenBucket] = OrderedDict()

    def has(self, key: bytes, now: float, tokens: float = 1.0) -> bool:
        """Whether the bucket of `key` has `tokens`. Ignores the total."""
        bucket = self._buckets.get(key)
        return tokens <= self._burst if bucket is None else bucket.has(now, tokens)

    def take(self, key: bytes, now: float, tokens: float = 1.0) -> bool:
        """Consume `tokens` from the bucket of `key`, and on success from the total. Returns whether both had them."""
        bucket = self._buckets.get(key)
        if bucket is None:
            bucket = self._buckets[key] = TokenBucket(self._rate, self._burst)
            self._evict_full(now)
            if len(self._buckets) > self._max_keys:
                self._buckets.popitem(last=False)
        else:
            self._buckets.move_to_end(key)
        return bucket.take(now, tokens) and (self._total is None or self._total.take(now, tokens))

    def _evict_full(self, now: float) -> None:
        """Drop full buckets, the least recently used first. The newest one is in use, so it stays."""
        while len(self._buckets) > 1:
            key, oldest = next(iter(self._buckets.items()))
            if not oldest.is_full(now):
                return
            del self._buckets[key]

    def __len__(self) -> int:
        return len(self._buckets)
