"""Lets several parts of one actor poll their own file descriptors. The actor's inbox polls the union of them."""

from collections.abc import Callable

SetDescriptors = Callable[[tuple[int, ...]], None]
"""Sets the descriptors to wait for, in place of the earlier ones. The actor gets a `Readable` when one can be read."""


class Descriptors:
    def __init__(self, set_all: SetDescriptors) -> None:
        self._set_all = set_all
        self._parts: list[tuple[int, ...]] = []
        self._is_closed = False

    def part(self) -> SetDescriptors:
        """Register another part of the actor, and return the function that sets its descriptors."""
        index = len(self._parts)
        self._parts.append(())

        def set_descriptors(descriptors: tuple[int, ...]) -> None:
            if descriptors != self._parts[index] and not self._is_closed:
                self._parts[index] = descriptors
                self._set_all(tuple(each for part in self._parts for each in part))

        return set_descriptors

    def close(self) -> None:
        """Stop polling, and ignore later changes."""
        if not self._is_closed and any(self._parts):
            self._set_all(())
        self._is_closed = True
