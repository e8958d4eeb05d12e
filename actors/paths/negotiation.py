"""Defines the state machine by which this node and one member negotiate a path.

`direct_paths.py` (hole punching), `detours.py` (a third peer as relay) and `tcp_fallback.py` each run an instance, and
cause its events. `core.py` combines their states into one `Agreement` for each member.
"""

from collections.abc import Mapping
from enum import Enum, auto

from smeg.model.tunnels.path_state import AgreedPath


class Event(Enum):
    ASKED_TO_DIAL = auto()
    """This node has sent `DIAL`, the request to exchange endpoints and start hole punching."""
    ASKED_FOR_DIRECT = auto()
    ASKED_FOR_RELAY = auto()
    ASKED_FOR_TCP = auto()
    ENDPOINTS_LEARNED = auto()
    """The other end has sent `DIAL`, or has agreed to this end's."""
    DIRECT_AGREED = auto()
    RELAY_AGREED = auto()
    TCP_AGREED_THERE = auto()
    """The other end has accepted this node's request for TCP."""
    TCP_AGREED_HERE = auto()
    """This node has accepted the other end's request for TCP."""
    TUNNEL_ANSWERED = auto()
    TUNNEL_FELL_SILENT = auto()
    NO_ANSWER = auto()
    ENDED = auto()


class State(Enum):
    DEFAULT = auto()
    """Packets take the default path, which every node derives from the member list."""
    DIAL_ASKED = auto()
    PROBING = auto()
    SWITCH_ASKED = auto()
    """A probe was answered, and the other end has to agree to the direct path."""
    DIRECT = auto()
    RELAY_ASKED = auto()
    DETOUR = auto()
    RETURN_ASKED = auto()
    """The tunnel answers without the third peer again, and the other end has to agree to leave that peer."""
    TCP_ASKED = auto()
    TCP_SILENT = auto()
    """This node sends over TCP, and waits for an answer on that path."""
    TCP = auto()
    TCP_RESPONDER = auto()
    """The other end has chosen TCP, and tests when UDP works again. This node only replies over TCP."""

    def after(self, event: Event) -> State:
        """An event without a transition changes nothing: messages may be repeated, late, or cross each other."""
        return State.DEFAULT if event is Event.ENDED else _TRANSITIONS[self].get(event, self)

    @property
    def agreed(self) -> AgreedPath:
        return _AGREED.get(self, AgreedPath.NOTHING)

    @property
    def sends_by_tcp(self) -> bool:
        return self in (State.TCP_SILENT, State.TCP)


_TRANSITIONS: Mapping[State, Mapping[Event, State]] = {
    State.DEFAULT: {
        Event.ASKED_TO_DIAL: State.DIAL_ASKED,
        Event.ENDPOINTS_LEARNED: State.PROBING,
        Event.ASKED_FOR_RELAY: State.RELAY_ASKED,
        Event.RELAY_AGREED: State.DETOUR,
        Event.ASKED_FOR_TCP: State.TCP_ASKED,
        Event.TCP_AGREED_HERE: State.TCP_RESPONDER,
    },
    State.DIAL_ASKED: {Event.ENDPOINTS_LEARNED: State.PROBING, Event.DIRECT_AGREED: State.DIRECT},
    State.PROBING: {Event.ASKED_FOR_DIRECT: State.SWITCH_ASKED, Event.DIRECT_AGREED: State.DIRECT},
    State.SWITCH_ASKED: {Event.DIRECT_AGREED: State.DIRECT},
    # An end that dials has lost the path, as after a boot. It needs answers to its probes again.
    State.DIRECT: {Event.ENDPOINTS_LEARNED: State.PROBING},
    State.RELAY_ASKED: {Event.RELAY_AGREED: State.DETOUR, Event.NO_ANSWER: State.DEFAULT},
    State.DETOUR: {Event.ASKED_FOR_DIRECT: State.RETURN_ASKED},
    # If the other end agrees to the return, `ENDED` ends the detour.
    State.RETURN_ASKED: {Event.RELAY_AGREED: State.DETOUR, Event.NO_ANSWER: State.DETOUR},
    State.TCP_ASKED: {
        Event.TCP_AGREED_THERE: State.TCP_SILENT,
        Event.TCP_AGREED_HERE: State.TCP_RESPONDER,
        Event.NO_ANSWER: State.DEFAULT,
    },
    State.TCP_SILENT: {
        Event.TUNNEL_ANSWERED: State.TCP,
        Event.TCP_AGREED_HERE: State.TCP_RESPONDER,
        Event.NO_ANSWER: State.DEFAULT,
    },
    State.TCP: {Event.TUNNEL_FELL_SILENT: State.TCP_SILENT, Event.TCP_AGREED_HERE: State.TCP_RESPONDER},
    State.TCP_RESPONDER: {Event.ASKED_FOR_TCP: State.TCP_ASKED},
}
_AGREED = {
    State.PROBING: AgreedPath.PROBING,
    State.SWITCH_ASKED: AgreedPath.PROBING,
    State.DIRECT: AgreedPath.DIRECT,
    State.DETOUR: AgreedPath.DETOUR,
    State.RETURN_ASKED: AgreedPath.DETOUR,
}
