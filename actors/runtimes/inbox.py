"""The messages that wait for one actor. Both runtimes keep them here.

A state (`STATES` in `wiring.py`) is never dropped. A newer one replaces an older one of the same kind, unless another
sort of message lies between the two. That message may depend on the older state, as a `Reply` does, or undo it, as
`MeshStopped` does. So an actor gets its messages in the order in which they were sent, and handles each message that is
no state with exactly the states that were sent before it.
"""

from __future__ import annotations

from collections import deque

from actors.runtimes.inbox_gossip import GOSSIP_TYPES, WaitingGossip
from actors.runtimes.runtime import MAX_INBOX_MESSAGES, NEVER_DROPPED
from actors.runtimes.wiring import STATES, StateKey, state_key
from smeg.core import Message
from smeg.messages import FactsChanged, MembersChanged
from smeg.replacing import replace


class WaitingMessages:
    """It has no lock of its own."""

    __slots__ = ("_gossip", "_newest_states", "_queue", "dropped")

    def __init__(self) -> None:
        self._queue: deque[Message] = deque()
        self._newest_states: dict[StateKey, Message] = {}
        """The states that came after everything in the queue, in their order. Only these can still be replaced."""
        self._gossip = WaitingGossip()
        self.dropped = 0
        """The number of messages for which there was no room."""

    def __len__(self) -> int:
        return len(self._queue) + len(self._newest_states)

    def put(self, message: Message) -> bool:
        """Returns False if the message was dropped, or has replaced another."""
        if type(message) in STATES:
            key = state_key(message)
            older = self._newest_states.pop(key, None)
            self._newest_states[key] = message if older is None else _in_place_of(older, message)
            return older is None
        if type(message) in GOSSIP_TYPES:
            has_room = self._gossip.admit(message)
        else:
            has_room = len(self) - self._gossip.messages < MAX_INBOX_MESSAGES or isinstance(message, NEVER_DROPPED)
        if not has_room:
            self.dropped += 1
            return False
        if self._newest_states:
            self._queue.extend(self._newest_states.values())
            self._newest_states.clear()
        self._queue.append(message)
        if self._gossip.is_too_much:
            kept = self._gossip.shed_lowest_priority(self._queue)
            self.dropped += len(self._queue) - len(kept)
            self._queue = kept
        return True

    def take(self) -> Message:
        """Remove the next message, and return it. There has to be one."""
        if not self._queue:
            return self._newest_states.pop(next(iter(self._newest_states)))
        message = self._queue.popleft()
        if type(message) in GOSSIP_TYPES:
            self._gossip.release(message)
        return message

    def clear(self) -> None:
        self._queue.clear()
        self._gossip = WaitingGossip()
        self._newest_states.clear()


def _in_place_of(older: Message, newer: Message) -> Message:
    """The state that replaces `older`. The receiver still has to learn why the members in that one are gone."""
    if isinstance(newer, MembersChanged | FactsChanged) and older.gone:
        return replace(newer, gone=tuple(dict((*older.gone, *newer.gone)).items()))
    return newer
