"""Implements a flush barrier: before the failure detector suspects a member, it sends `CatchUp`, and the Gossip actor
replies `CaughtUp` once it has sent its backlog and read from every connection.

The sockets of an overloaded node are never empty. But reading is round-robin, so N reads cover N connections.
"""

from collections.abc import Container

from msgspec import Struct

from actors.gossip.edges.send_queue import SendQueue
from smeg import messages as m
from smeg.documents.keys import NodeKey


class _Barrier(Struct):
    asked_at: float
    last_number: int
    """The sequence number of the last message that entered the send queue before the barrier."""
    unread: int | None = None
    """The number of reads that remain. None until the backlog is sent."""
    sent_at: float | None = None


class FlushBarriers:
    """The actor calls `after_send` and `poll_replies` after each batch, and keeps going while `has_pending`."""

    def __init__(self, queue: SendQueue) -> None:
        self._queue = queue
        self._barriers: dict[str, _Barrier] = {}
        self._last_heard: dict[str, dict[NodeKey, float]] = {}  # By mesh: arrival times for the next `CaughtUp`.

    @property
    def has_pending(self) -> bool:
        return bool(self._barriers)

    def add_barrier(self, message: m.CatchUp) -> None:
        self._barriers[message.mesh] = _Barrier(message.asked_at, self._queue.last_number)

    def note_heard(self, mesh: str, member: NodeKey, arrived_at: float) -> None:
        self._last_heard.setdefault(mesh, {})[member] = arrived_at

    def after_send(self, connections: int, now: float) -> None:
        """Start counting reads for the barriers whose backlog is sent. Each then needs `connections` reads."""
        for barrier in self._barriers.values():
            if barrier.unread is None and self._queue.has_sent(barrier.last_number):
                barrier.unread = connections
                barrier.sent_at = now

    def poll_replies(self, read_count: int, is_more_waiting: bool) -> list[m.CaughtUp]:
        """Remove and answer the completed barriers. The caller must deliver waiting datagrams before the replies."""
        replies = []
        for mesh, barrier in list(self._barriers.items()):
            if barrier.unread is None:
                continue
            barrier.unread -= read_count
            if barrier.unread <= 0 or not is_more_waiting:
                del self._barriers[mesh]
                replies.append(m.CaughtUp(mesh, barrier.asked_at, self._last_heard.pop(mesh, {}), barrier.sent_at))
        return replies

    def members_changed(self, mesh: str, members: Container[NodeKey]) -> None:
        """Forget former members. In an idle mesh, the next barrier may be far away."""
        if last_heard := self._last_heard.get(mesh):
            self._last_heard[mesh] = {member: at for member, at in last_heard.items() if member in members}

    def mesh_stopped(self, mesh: str) -> None:
        self._barriers.pop(mesh, None)
        self._last_heard.pop(mesh, None)
