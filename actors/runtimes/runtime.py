"""The interface between actors and the runtime that runs them: clocks, random numbers, addresses, and starting actors.

There are two runtimes. `threads.ThreadedRuntime` runs each actor on a thread. `virtual.VirtualRuntime` runs all of them
on one thread in virtual time. The same actor classes run in both.
"""

from __future__ import annotations

from random import Random
from typing import Protocol

from actors.runtimes.address import Address, Addressable
from actors.runtimes.wiring import ActorRegistry
from smeg import messages as m

MAX_INBOX_MESSAGES = 20_000
"""Further messages for an actor are dropped and counted, unless they are states or `NEVER_DROPPED`. Gossip is counted
apart: see `inbox_gossip.py`."""
NEVER_DROPPED = (
    *(ActorRegistry, m.Readable, m.Tick, m.Release, m.Stop, m.Shutdown, m.ActorFailed, m.ActorStopped),
    *(m.MeshAnnounced, m.MeshStopped, m.MeshRekeyed, m.SleptOrMoved),
    *(m.Reconfigured, m.SelfConfigured, m.InterfaceConfigured, m.HostConfigured, m.ListenAt),
    *(m.Publish, m.Published, m.CaughtUp, m.Reply),
)
"""The messages that run an actor, begin and end a mesh, report a sleep or a move, change the configuration, publish
this node's documents, or answer a `CatchUp` or a command. They are few, and nobody would send them again."""


class Runtime(Protocol):
    """The runtime as the actors of one host see it."""

    def now(self) -> float:
        """Monotonic seconds."""

    def wall(self) -> int:
        """Seconds since 1970: for the expiry and the serials of certificates, and nothing else."""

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
