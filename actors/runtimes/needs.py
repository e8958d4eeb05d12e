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
_HISTORIES = frozenset(kind.value for kind in (PayloadKind.REFRESH, PayloadKind.LONG_DEAD))
_STATE = frozenset(kind.value for kind in (PayloadKind.FULL_STATE, PayloadKind.STATE_PART, PayloadKind.TAKEN_NUMBERS))
_REMOVE = b'"kind":"remove"'


class Necessity(IntEnum):
    REPAIR = 0
    """A repair or a history. While two members disagree, they begin another repair."""
    NEWS = 1
    EVICTION = 2
    """Documents with an eviction, or with another remove."""
    SIGN_OF_LIFE = 3
    """A heartbeat, a ping or a pong. A newer message of the same kind makes it needless."""


def need_of(message: Gossip) -> Necessity:
    if isinstance(message, m.HeartbeatsReceived):
        return Necessity.SIGN_OF_LIFE
    kind, is_for_one_member = message.payload[:1], isinstance(message, m.SendMember)
    match message.channel:
        case m.Channel.HEARTBEAT if kind in _SIGNS_OF_LIFE:
            return Necessity.SIGN_OF_LIFE
        case m.Channel.HEARTBEAT if is_for_one_member and kind in _HISTORIES:
            return Necessity.REPAIR
        case m.Channel.MEMBERSHIP if not is_for_one_member and kind == PayloadKind.DOCUMENTS.value:
            return Necessity.EVICTION if _REMOVE in message.payload else Necessity.NEWS
        case m.Channel.MEMBERSHIP if kind not in _STATE:
            return Necessity.REPAIR
        case m.Channel.JOIN if not isinstance(message, m.SendNonMember):
            # A member introduces itself again, in case the other member has lost its record.
            return Necessity.REPAIR
    return Necessity.NEWS
