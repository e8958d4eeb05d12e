"""The state of the path to one member: the agreement with that member, and the evidence from its tunnel.

`smeg/paths/choice.py` chooses the path from this state. A member at rest has no state.
"""

from __future__ import annotations

from enum import Enum, auto

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey

LOCALHOST = "127.0.0.1"
"""The address at which this host's WireGuard finds members whose packets go over TCP."""


def is_by_tcp(endpoint: Endpoint | None) -> bool:
    return endpoint is not None and endpoint.host == LOCALHOST


class AgreedPath(Enum):
    """The UDP path on which the two ends have agreed. `smeg/paths/agreements/negotiation.py` has the steps between
    these."""

    NOTHING = auto()
    """Packets take the path that every node derives."""
    PROBING = auto()
    """Both ends send probes for a direct path through NAT. Packets do not take that path yet."""
    DIRECT = auto()
    DETOUR = auto()
    """A third peer relays between two peers."""


class Agreement(Struct, frozen=True):
    udp: AgreedPath = AgreedPath.NOTHING
    endpoints: tuple[Endpoint, ...] = ()
    """The endpoints at which the other end may be, according to itself and to relays."""
    third_peer: NodeKey | None = None
    initiates_tcp: bool = False
    """Whether this node sends by TCP. The other end only answers that way."""
    is_udp_mtu_low: bool = False
    """Whether either end has begun TCP because only small packets get through by UDP."""
    accepts_tcp: bool = False
    """Whether the other end has asked for TCP, and this node has agreed."""

    @property
    def has_candidates(self) -> bool:
        """Whether only the `endpoints` of this agreement are tried."""
        return self.udp in (AgreedPath.PROBING, AgreedPath.DIRECT)

    def hop_to(self, member: NodeKey) -> NodeKey | None:
        """The neighbour that gets the packets for the other end. None for the neighbour that every node derives."""
        return member if self.udp is AgreedPath.DIRECT else self.third_peer


class Silence(Struct, frozen=True):
    """A tunnel that does not answer."""

    since: float
    tried: tuple[Endpoint, ...]
    """Endpoints to which handshakes were sent since then, the latest last."""


class Cause(Enum):
    """What a test handshake has shown about a silent tunnel (`smeg/paths/diagnosis`). The most telling come first."""

    PORT_CLOSED = auto()
    """This node's packets do not arrive at a peer, although they reach another member."""
    NOT_ARRIVING = auto()
    """They do not arrive, and the obstacle may be at either end."""
    NO_ENDPOINT = auto()
    """No endpoint is known in an address family of this host."""
    LOST_NEAR_RELAY = auto()
    ANSWERS_LOST = auto()
    UNKNOWN_KEY = auto()
    CLOCK_BEHIND = auto()
    REFUSED = auto()
    """WireGuard does not accept the handshake, although the clocks agree."""
    ANSWERED = auto()
    UNWATCHED = auto()
    """One end lacks the capability NET_RAW."""
    NO_REPORT = auto()


class Diagnosis(Struct, frozen=True):
    cause: Cause
    seconds_behind: int = 0


NO_AGREEMENT = Agreement()


class PathState(Struct, frozen=True):
    agreement: Agreement = NO_AGREEMENT
    own_tcp: Endpoint | None = None
    """The local endpoint of the tunnel by TCP that this node has begun."""
    served_tcp: Endpoint | None = None
    """The local endpoint of the tunnel by TCP that the member has begun."""
    silence: Silence | None = None
    """Set while the member does not answer without a relay."""
    is_silent_through_relay: bool = False
    roamed_to: Endpoint | None = None
    """For a relay: the endpoint of its own tunnel, if WireGuard has followed the relay away from the planned one."""
    diagnosis: Diagnosis | None = None

    @property
    def chosen_tcp(self) -> Endpoint | None:
        """A tunnel takes TCP once the two ends have agreed on it, and the Gossip actor has opened a local port."""
        return self.own_tcp if self.agreement.initiates_tcp else None

    @property
    def tcp(self) -> Endpoint | None:
        return self.own_tcp or self.served_tcp


AT_REST = PathState()
