"""Defines what a runtime provides to actors: clocks, random numbers, mailboxes and logging."""

from random import Random
from typing import Protocol

from actors.runtime.address import Address, Addressable


class Runtime(Protocol):
    """The runtime of one host: `ThreadedRuntime` in the daemon, and `VirtualHost` in the simulator."""

    def now(self) -> float:
        """Monotonic seconds."""

    def wall(self) -> int:
        """Unix time in seconds. For timestamps and expiry dates, never for timeouts."""

    def random(self, name: str) -> Random:
        """A random number generator for the actor or object called `name`."""

    def entropy(self, size: int) -> bytes:
        """`size` random bytes for keys."""

    def address(self, actor: Addressable) -> Address:
        """The address of a new actor. Messages reach the actor only after `start`."""

    def start(self, actor: Addressable) -> Address:
        """Run the actor from now on. Returns its address."""

    def failed(self, name: str, failure: Exception) -> None:
        """An actor has raised an exception: log it, or fail the run."""

    def log(self, level: str, event: str, **fields: object) -> None:
        """Write one line to the log. It must not contain a secret."""
