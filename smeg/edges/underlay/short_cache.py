"""Caches lookups of the host's routes and addresses, which are too slow to repeat for each packet."""

import time
from collections.abc import Callable, Hashable
from functools import lru_cache

MAX_ENTRIES = 1024


def cached_for_a_second[R](function: Callable[..., R], clock: Callable[[], float] = time.monotonic) -> Callable[..., R]:
    """Each second gets a new LRU cache, which replaces the last one. So expired results take no memory."""

    @lru_cache(maxsize=1)
    def cache_for(_second: int) -> Callable[..., R]:
        return lru_cache(MAX_ENTRIES)(function)

    def cached(*arguments: Hashable) -> R:
        return cache_for(int(clock()))(*arguments)

    return cached
