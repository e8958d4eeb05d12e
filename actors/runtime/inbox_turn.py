"""Keeps a full inbox from starving an actor's other work: timers, sockets and reports.

One turn of the inbox covers exactly the messages that wait at its start. A shorter turn would let an overloaded Gossip
actor read requests faster than it sends the responses, which come through its inbox.
"""

from actors.runtime.address import Address


class InboxTurn:
    def __init__(self, inbox: Address) -> None:
        self._inbox = inbox
        self._messages_left: int | None = None

    def end(self) -> None:
        self._messages_left = None

    def count_message(self) -> bool:
        """Count a handled message. Returns whether the turn is used up although more messages wait."""
        self._messages_left = self._inbox.waiting if self._messages_left is None else self._messages_left - 1
        return self._messages_left <= 0 and self._inbox.waiting > 0
