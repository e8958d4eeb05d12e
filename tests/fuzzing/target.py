"""The base class of everything that is fuzzed."""

from abc import ABC, abstractmethod
from collections.abc import Iterable


class Target(ABC):
    @abstractmethod
    def examples(self) -> Iterable[bytes]:
        """Valid inputs, from which the fuzzer makes others."""

    @abstractmethod
    def feed(self, data: bytes) -> bool:
        """Returns whether the input has passed the parser's checks. Any exception is a fault."""

    def close(self) -> None:  # noqa: B027
        """Release what the target holds."""


def choose(choices, data: bytes):
    """The choice that the first byte of an input selects, and the other bytes."""
    listed = list(choices)
    return listed[int.from_bytes(data[:1]) % len(listed)], data[1:]


def choosing(choices, choice, data: bytes) -> bytes:
    """The inverse of `choose`."""
    return bytes([list(choices).index(choice)]) + data


def steps_of(choices, data: bytes):
    """Each step of an input has a byte that chooses, a byte with a length, and so many bytes."""
    while len(data) >= 2:
        choice, rest = choose(choices, data)
        yield choice, rest[1 : 1 + rest[0]]
        data = rest[1 + rest[0] :]


def as_steps(choices, *steps) -> bytes:
    """The inverse of `steps_of`."""
    return b"".join(choosing(choices, choice, bytes([len(content)]) + content) for choice, content in steps)
