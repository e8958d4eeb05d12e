"""How much a gossip message is needed. A full queue drops the least needed messages first.

Payloads are not verified here. A member can make its messages look needed, so no need exempts them from a limit.
"""

from __future__ import annotations

from enum import IntEnum

from smeg import messages as m
from smeg.wire import PayloadKind

Outgoing = m.SendMember | m.SendNonMember | m.Spread
Gossip = Outgoing | m.Received | m.HeartbeatsReceived

_SIGNS_OF_LIFE = frozenset(kind.value for kind in (PayloadKind.BEAT, PayloadKind.PING, PayloadKind.PONG))
_HISTORIES = frozenset(kind.value for kind in (PayloadKind.REFRESH, PayloadKind.PRUNED_EPHEMERALS))
_STATE = frozenset(
    kind.value for kind in (PayloadKind.FULL_STATE, PayloadKind.STATE_PART, PayloadKind.TAKEN_HOST_NUMBERS)
)
_REMOVE = b'"kind":"remove"'


class Priority(IntEnum):
    ANTI_ENTROPY = 0
    """A repair or a history. While two members disagree, they begin another repair."""
    UPDATE = 1
    EVICTION = 2
    """Documents with an eviction, or with another remove."""
    LIVENESS = 3
    """A heartbeat, a ping or a pong. A newer message of the same kind makes it needless."""


def priority_of(message: Gossip) -> Priority:
    if isinstance(message, m.HeartbeatsReceived):
        return Priority.LIVENESS
    kind, is_for_one_member = message.payload[:1], isinstance(message, m.SendMember)
    match message.channel:
        case m.Channel.HEARTBEAT if kind in _SIGNS_OF_LIFE:
            return Priority.LIVENESS
        case m.Channel.HEARTBEAT if is_for_one_member and kind in _HISTORIES:
            return Priority.ANTI_ENTROPY
        case m.Channel.MEMBERSHIP if not is_for_one_member and kind == PayloadKind.DOCUMENTS.value:
            return Priority.EVICTION if _REMOVE in message.payload else Priority.UPDATE
        case m.Channel.MEMBERSHIP if kind not in _STATE:
            return Priority.ANTI_ENTROPY
        case m.Channel.JOIN if not isinstance(message, m.SendNonMember):
            # A member introduces itself again, in case the other member has lost its record.
            return Priority.ANTI_ENTROPY
    return Priority.UPDATE
