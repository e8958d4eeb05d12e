"""Lets several parts of one actor wait for their own descriptors. The actor's inbox waits for all of them together."""

from __future__ import annotations

from collections.abc import Callable

Watch = Callable[[tuple[int, ...]], None]
"""Sets the descriptors to wait for. The actor gets a `Readable` when one of them can be read. This is called again
whenever the set changes."""


class Descriptors:
    def __init__(self, watch: Watch) -> None:
        self._watch = watch
        self._parts: dict[int, tuple[int, ...]] = {}

    def part(self) -> Watch:
        """Returns the function for one part of the actor. It does not change what the other parts wait for."""
        number = len(self._parts)
        self._parts[number] = ()

        def watch(descriptors: tuple[int, ...]) -> None:
            if descriptors == self._parts[number]:
                return
            self._parts[number] = descriptors
            self._watch(tuple(each for part in self._parts.values() for each in part))

        return watch
