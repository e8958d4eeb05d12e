"""Orders the handshakes that wait for the CPU. Source addresses take turns, so a flood delays only its own source."""

from collections import OrderedDict
from collections.abc import Hashable


class HandshakeQueue[T: Hashable]:
    def __init__(self) -> None:
        self._by_source: OrderedDict[str, dict[T, None]] = OrderedDict()

    def __bool__(self) -> bool:
        return bool(self._by_source)

    def add(self, source: str, connection: T) -> None:
        """A connection that is already waiting keeps its place."""
        self._by_source.setdefault(source, {})[connection] = None

    def discard(self, source: str, connection: T) -> None:
        if (waiting := self._by_source.get(source)) is not None:
            waiting.pop(connection, None)
            if not waiting:
                del self._by_source[source]

    def take(self) -> T:
        """Remove the oldest connection of the source whose turn it is. The queue must not be empty."""
        source, waiting = next(iter(self._by_source.items()))
        connection = next(iter(waiting))
        self._by_source.move_to_end(source)
        self.discard(source, connection)
        return connection
