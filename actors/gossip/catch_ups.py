"""Decides when the Gossip actor answers a `CatchUp`. It serves the real Gossip actor and the simulated one.

The sockets of a node that is always late are never empty. But connections are read in turn, so each connection has had
its turn after as many messages as there are connections.
"""

from __future__ import annotations

from collections.abc import Container

from msgspec import Struct

from actors.gossip.send_queue import SendQueue
from smeg import messages as m
from smeg.documents.keys import NodeKey


class _Question(Struct):
    asked_at: float
    last_number: int
    """The number of the last message that was put into the send queue before the question."""
    unread: int | None = None
    """The messages that have yet to be read. None until the messages before the question were sent."""
    sent_at: float | None = None


class CatchUps:
    """The actor calls `after_send` after it has sent a slice, and `poll_replies` after it has read. It goes on with
    both while `has_pending`."""

    def __init__(self, queue: SendQueue) -> None:
        self._queue = queue
        self._questions: dict[str, _Question] = {}
        self._heard: dict[str, dict[NodeKey, float]] = {}

    @property
    def has_pending(self) -> bool:
        return bool(self._questions)

    def ask(self, message: m.CatchUp) -> None:
        self._questions[message.mesh] = _Question(message.asked_at, self._queue.last_number)

    def heard(self, mesh: str, member: NodeKey, arrived_at: float) -> None:
        """A message from this member was read from a connection."""
        self._heard.setdefault(mesh, {})[member] = arrived_at

    def after_send(self, connections: int, now: float) -> None:
        """`connections`: after so many messages, each connection has had its turn."""
        for question in self._questions.values():
            if question.unread is None and self._queue.has_sent(question.last_number):
                question.unread, question.sent_at = connections, now

    def poll_replies(self, messages: int, is_more_waiting: bool) -> list[m.CaughtUp]:
        """Returns the answers that are due. The actor passes on the waiting datagrams before it sends them."""
        answers = []
        for mesh, question in list(self._questions.items()):
            if question.unread is None:
                continue
            question.unread -= messages
            if question.unread <= 0 or not is_more_waiting:
                del self._questions[mesh]
                answers.append(m.CaughtUp(mesh, question.asked_at, self._heard.pop(mesh, {}), question.sent_at))
        return answers

    def members_changed(self, mesh: str, members: Container[NodeKey]) -> None:
        """Forget former members. In a calm mesh, the next question may be far away."""
        if heard := self._heard.get(mesh):
            self._heard[mesh] = {member: at for member, at in heard.items() if member in members}

    def mesh_stopped(self, mesh: str) -> None:
        self._questions.pop(mesh, None)
        self._heard.pop(mesh, None)
