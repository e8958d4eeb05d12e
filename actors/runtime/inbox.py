"""Implements an actor's bounded inbox, which coalesces state messages. Both runtimes use it.

A state (`STATES`) is never dropped. A newer one replaces a waiting one of the same kind, unless a non-state message
lies between them: that message may depend on the older state, as a `Reply` does, or undo it, as `MeshStopped` does.
So each non-state message is handled with exactly the states that were sent before it.
"""

from collections import deque

from actors.runtime.gossip_priority import Gossip
from actors.runtime.inbox_gossip import WaitingGossip
from actors.runtime.wiring import STATES, ActorRegistry, StateKey, state_key
from smeg import messages as m
from smeg.util.replacing import replace

MAX_INBOX_MESSAGES = 20_000
"""Further messages are dropped and counted, except states and `NEVER_DROPPED`. `inbox_gossip.py` limits gossip."""
_ACTOR_EVENTS = (ActorRegistry, m.Readable, m.Tick, m.Release, m.Stop, m.Shutdown, m.ActorFailed, m.ActorStopped)
_MESH_EVENTS = (m.MeshAnnounced, m.MeshStopped, m.MeshRekeyed, m.SleptOrMoved)
_CONFIG_CHANGES = (m.Reconfigured, m.SelfConfigured, m.InterfaceConfigured, m.HostConfigured, m.ListenAt)
_STORE_REQUESTS = (m.SaveOwn, m.SaveMesh, m.LoadMesh, m.ForgetMesh, m.SetStateAside)
_STORE_REPLIES = (m.Loaded, m.Saved, m.SaveFailed, m.MeshLoaded, m.MeshForgotten, m.StateSetAside, m.DiskFailed)
_PUBLISHING = (m.Publish, m.Published, m.ResignationAnswered)
_REQUESTS_AND_REPLIES = (*_PUBLISHING, m.CaughtUp, m.Reply, *_STORE_REQUESTS, *_STORE_REPLIES)
_RELAYING = (m.PortOpened, m.EndpointsNeeded, m.EndpointsRead)
NEVER_DROPPED = _ACTOR_EVENTS + _MESH_EVENTS + _CONFIG_CHANGES + _REQUESTS_AND_REPLIES + _RELAYING
"""These would not be sent again. A user's command may be dropped, because it then times out."""
_WithDepartures = m.MembersChanged | m.FactsChanged


class WaitingMessages:
    """Not thread-safe."""

    __slots__ = ("_gossip", "_newest_states", "_queue", "dropped")

    def __init__(self) -> None:
        self._queue: deque[object] = deque()
        self._newest_states: dict[StateKey, object] = {}
        """The states that came after everything in `_queue`, in order. Only these can still be replaced."""
        self._gossip = WaitingGossip()
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._queue) + len(self._newest_states)

    def put(self, message: object) -> bool:
        """Returns whether the message was added, and neither dropped nor coalesced."""
        if type(message) in STATES:
            key = state_key(message)
            older = self._newest_states.pop(key, None)
            self._newest_states[key] = message if older is None else _coalesce(older, message)
            return older is None
        if isinstance(message, Gossip):
            has_room = self._gossip.try_admit(message)
        else:
            has_room = len(self) - self._gossip.messages < MAX_INBOX_MESSAGES or isinstance(message, NEVER_DROPPED)
        if not has_room:
            self.dropped += 1
            return False
        if self._newest_states:
            self._queue.extend(self._newest_states.values())
            self._newest_states.clear()
        self._queue.append(message)
        if self._gossip.is_over_limit:
            kept = self._gossip.shed_lowest_priority(self._queue)
            self.dropped += len(self._queue) - len(kept)
            self._queue = kept
        return True

    def take(self) -> object:
        """Dequeue the next message. The inbox must not be empty."""
        if not self._queue:
            return self._newest_states.pop(next(iter(self._newest_states)))
        message = self._queue.popleft()
        if isinstance(message, Gossip):
            self._gossip.release(message)
        return message

    def clear(self) -> None:
        self._queue.clear()
        self._gossip = WaitingGossip()
        self._newest_states.clear()


def _coalesce(older: object, newer: object) -> object:
    """The state that replaces `older`. The lists of departed members (`gone`) are deltas, so they are merged."""
    if isinstance(newer, _WithDepartures) and isinstance(older, _WithDepartures) and older.gone:
        return replace(newer, gone=tuple(dict((*older.gone, *newer.gone)).items()))
    return newer
