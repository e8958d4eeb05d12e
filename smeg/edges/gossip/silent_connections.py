"""The connections on which nothing has arrived yet, by source address. If there are too many, one has to be ended.

That is the oldest one of the address that holds most. So an address that opens thousands of silent connections loses
its own, and a node that has just connected from elsewhere has time to send something.
"""

from __future__ import annotations


class SilentConnections:
    """Connections are named by their descriptors. `max_per_source` is the number that one address may hold."""

    def __init__(self, max_per_source: int) -> None:
        self._max_per_source = max_per_source
        self._sources: dict[int, str] = {}
        self._by_source: dict[str, dict[int, None]] = {}
        """The connections of each address, the oldest first."""

    def __len__(self) -> int:
        return len(self._sources)

    def add(self, descriptor: int, source: str) -> None:
        self._sources[descriptor] = source
        self._by_source.setdefault(source, {})[descriptor] = None

    def discard(self, descriptor: int) -> None:
        """Something has arrived on the connection, or it has ended."""
        source = self._sources.pop(descriptor, None)
        if source is not None:
            del self._by_source[source][descriptor]
            if not self._by_source[source]:
                del self._by_source[source]

    def surplus(self, source: str) -> int | None:
        """The connection to end if this address holds too many."""
        connections = self._by_source.get(source, {})
        return next(iter(connections)) if len(connections) > self._max_per_source else None

    def oldest_of_busiest(self) -> tuple[int, str]:
        """The connection to end if there are too many in total, and its source address. There has to be at least
        one."""
        source = max(self._by_source, key=lambda each: len(self._by_source[each]))
        return next(iter(self._by_source[source])), source
