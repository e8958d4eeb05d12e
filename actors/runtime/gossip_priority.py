"""Assigns a priority to each gossip message, for load shedding. A full queue drops the lowest priority first.

Payloads are not verified here. A member can forge a high priority, so no priority is exempt from the limits.
"""

from enum import IntEnum

from smeg import messages as m
from smeg.wire.payloads import PayloadKind
from smeg.wire.sealed import is_sealed

Outgoing = m.SendMember | m.SendNonMember | m.Spread  # `Spread` goes to several members.
Gossip = Outgoing | m.Received | m.HeartbeatsReceived

_LIVENESS = frozenset(kind.value for kind in (PayloadKind.BEAT, PayloadKind.PING, PayloadKind.PONG))
_LIVENESS_SYNC = frozenset(kind.value for kind in (PayloadKind.REFRESH, PayloadKind.PRUNED_EPHEMERALS))
_STATE_TRANSFER = frozenset(kind.value for kind in (PayloadKind.STATE_PART, PayloadKind.TAKEN_HOST_NUMBERS))
_REMOVE = b'"kind":"remove"'  # Recognises such a document in a payload without parsing its JSON.


class Priority(IntEnum):
    QUESTION = 0
    """A sealed message between an admin and a member. The admin asks again."""
    ANTI_ENTROPY = 1
    """Safe to drop, because members that still disagree start another round."""
    UPDATE = 2
    EVICTION = 3
    """Documents of the type REMOVE: evictions, leaves and other changes that admins sign."""
    LIVENESS = 4
    """A heartbeat, a ping or a pong. A newer message of the same kind supersedes it."""


def priority_of(message: Gossip) -> Priority:
    if isinstance(message, m.HeartbeatsReceived):
        return Priority.LIVENESS
    kind = message.payload[:1]
    to_one_member = isinstance(message, m.SendMember)
    match message.channel:
        case m.Channel.HEARTBEAT if kind in _LIVENESS:
            return Priority.LIVENESS
        case m.Channel.HEARTBEAT if to_one_member and kind in _LIVENESS_SYNC:
            return Priority.ANTI_ENTROPY
        case m.Channel.MEMBERSHIP if not to_one_member and kind == PayloadKind.DOCUMENTS.value:
            return Priority.EVICTION if _REMOVE in message.payload else Priority.UPDATE
        case m.Channel.MEMBERSHIP if kind not in _STATE_TRANSFER:
            return Priority.ANTI_ENTROPY
        case m.Channel.PATHS if is_sealed(message.payload):
            return Priority.QUESTION
        case m.Channel.JOIN if not isinstance(message, m.SendNonMember):
            # A member introduces itself again, in case the other member has lost its record.
            return Priority.ANTI_ENTROPY
    return Priority.UPDATE
