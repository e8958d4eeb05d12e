"""Gives the fake sockets of one Gossip actor their network, addresses and CPU, and a way to wake the actor."""

from collections.abc import Callable
from dataclasses import dataclass

from actors.runtime.virtual import VirtualInbox
from scenarios.simulated.network import Network, Station
from scenarios.simulated.processor import Processor
from smeg.messages import Readable

TCP_DESCRIPTOR, UDP_DESCRIPTOR, TUNNEL_DESCRIPTOR, ADDRESS_DESCRIPTOR = range(1, 5)
"""Fake file descriptors."""


@dataclass(slots=True)
class Machine:
    network: Network
    station: Station
    addresses: Callable[[], tuple[str, ...]]
    processor: Processor | None = None
    """None if work takes no time."""
    size: float = 1.0
    """The host's normal fraction of a core. Batch sizes and the datagram buffer scale with it, so that a small host
    with few clients behaves like a whole core with many."""
    inbox: VirtualInbox | None = None
    """The Gossip actor's, once that exists."""

    def wake(self, descriptor: int) -> bool:
        """Report a descriptor as readable. Returns whether the actor watches it."""
        if self.inbox is None or descriptor not in self.inbox.watched:
            return False
        self.inbox.tell(Readable(frozenset({descriptor})))
        return True

    def charge(self, seconds: float, thread: str = "") -> None:
        """Charge CPU time to the Gossip actor, or to another thread."""
        if self.processor is not None and self.inbox is not None and seconds:
            self.processor.charge(thread or self.inbox.actor, seconds)
