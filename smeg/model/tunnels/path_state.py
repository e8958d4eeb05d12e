"""Defines the state of the path to one member: what was negotiated with it, and the evidence from its tunnel.

`smeg/paths/choice.py` chooses the path from this state. A working default path has `DEFAULT_STATE`.
"""

from enum import Enum, auto

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey

LOCALHOST = "127.0.0.1"
"""The host of the local proxy endpoints through which WireGuard reaches members over TCP."""
LOOPBACK_SYSCTLS = ("ipv4/conf/lo/route_localnet", "ipv4/conf/lo/accept_local")
"""Both must be 1 for the kernel to relay to such a proxy. Otherwise it drops the packets as martians."""


def is_by_tcp(endpoint: Endpoint | None) -> bool:
    return endpoint is not None and endpoint.host == LOCALHOST


class AgreedPath(Enum):
    """The UDP path on which the two ends have agreed (`actors/paths/negotiation.py`)."""

    NOTHING = auto()
    """Packets take the default path, which every node derives from the member list."""
    PROBING = auto()
    """Both ends send hole-punching probes for a direct path. Packets do not take that path yet."""
    DIRECT = auto()
    DETOUR = auto()
    """A third peer relays between two peers."""


class Agreement(Struct, frozen=True):
    udp: AgreedPath = AgreedPath.NOTHING
    endpoints: tuple[Endpoint, ...] = ()
    """The candidate endpoints of the other end, according to itself and to relays."""
    third_peer: NodeKey | None = None
    initiates_tcp: bool = False
    is_udp_mtu_low: bool = False
    """Whether either end has initiated TCP because only small packets get through by UDP."""
    accepts_tcp: bool = False
    """Whether the other end has asked for TCP, and this node has agreed."""

    @property
    def has_candidates(self) -> bool:
        """Whether only the `endpoints` of this agreement are tried."""
        return self.udp in (AgreedPath.PROBING, AgreedPath.DIRECT)

    def hop_to(self, member: NodeKey) -> NodeKey | None:
        """The agreed next hop for the packets to the other end. None for the default path."""
        return member if self.udp is AgreedPath.DIRECT else self.third_peer


class Silence(Struct, frozen=True):
    """Since when (in monotonic seconds) a tunnel has not answered."""

    since: float
    tried: tuple[Endpoint, ...]
    """Endpoints to which handshakes were sent since then, the latest last."""


class Cause(Enum):
    """The causes that a test handshake can show for a tunnel that does not answer. The most specific come first."""

    PORT_CLOSED = auto()
    """This node's packets do not arrive at a peer, although they reach another member."""
    NOT_ARRIVING = auto()
    """This node's packets do not arrive, and the obstacle may be at either end."""
    NO_ENDPOINT = auto()
    """No endpoint is known in an address family of this host."""
    LOST_NEAR_RELAY = auto()
    """This node's relayed packets do not arrive. They may be lost on either side of the relay."""
    ANSWERS_LOST = auto()
    UNKNOWN_KEY = auto()
    """The member has no tunnel for this node's WireGuard key."""
    CLOCK_BEHIND = auto()
    """The member refuses the handshake, and this host's clock is behind the member's."""
    REFUSED = auto()
    """WireGuard does not accept the handshake, although the clocks agree."""
    ANSWERED = auto()  # The test handshake has succeeded.
    UNWATCHED = auto()
    """One end cannot see arriving packets, because it lacks the capability NET_RAW."""
    NO_REPORT = auto()
    """The member has not reported its side of the test by gossip."""


class Diagnosis(Struct, frozen=True):
    cause: Cause
    seconds_behind: int = 0  # The clock offset, for `CLOCK_BEHIND`.


NO_AGREEMENT = Agreement()


class PathState(Struct, frozen=True):
    agreement: Agreement = NO_AGREEMENT
    initiated_tcp: Endpoint | None = None
    """The local endpoint of the tunnel over TCP that this node has initiated."""
    accepted_tcp: Endpoint | None = None
    """The local endpoint of the tunnel over TCP that the member has initiated."""
    silence: Silence | None = None
    """Set while the direct (unrelayed) tunnel to the member does not answer."""
    is_silent_through_relay: bool = False
    roamed_to: Endpoint | None = None
    """If the member is a relay: the endpoint to which WireGuard has roamed from the configured one."""
    diagnosis: Diagnosis | None = None

    @property
    def chosen_tcp(self) -> Endpoint | None:
        """The initiator's proxy endpoint, once the ends have agreed. The acceptor follows the observed endpoint."""
        return self.initiated_tcp if self.agreement.initiates_tcp else None

    @property
    def tcp(self) -> Endpoint | None:
        return self.initiated_tcp or self.accepted_tcp


DEFAULT_STATE = PathState()
