"""Chooses the path to a member: which endpoint its tunnel uses, and why.

The interface's planner and the commands `why` and `status` all call `choose_path`. The first row that applies decides:

| If | The path is | WireGuard is given |
|---|---|---|
| the member is pruned, or a client has no live relay | `NONE` | still an endpoint, if one is known |
| two peers have agreed that a third one relays | `THIRD_PEER` | that peer's endpoint |
| one end is a client, and the two have no direct tunnel (`derived_paths.py`) | `RELAY` | the relay's endpoint |
| this node has initiated WireGuard over TCP | `TCP` | a local port |
| the member has initiated it, and WireGuard replies that way | `TCP` | its UDP endpoint |
| both ends have agreed on a hole-punched path | `THROUGH_NAT` | an endpoint from the agreement |
| otherwise | `PUBLISHED` | an endpoint from the member's record |

WireGuard roams: it replies to where the last packet came from. If it was observed at another endpoint than it was
given, the observed one decides. A TCP tunnel has a local port (`tcp`), which is `chosen_tcp` if this node initiated it.
Relays forward encrypted packets (`hops.relayed`), or without `NET_RAW` decrypt and route them (`hops.via`).
"""

from collections.abc import Callable
from enum import Enum, auto

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.path_state import AgreedPath, Cause, Diagnosis
from smeg.paths.hops import Hops
from smeg.paths.view import View

ObservedEndpoint = Callable[[NodeKey], Endpoint | None]
"""Returns the endpoint at which WireGuard has reached a member."""


class PathType(Enum):
    PUBLISHED = auto()
    THROUGH_NAT = auto()
    RELAY = auto()
    THIRD_PEER = auto()
    TCP = auto()
    NONE = auto()


class Reason(Enum):
    """Why a path is not direct, or does not work. *Silent* means that a tunnel does not answer.

    The values are the codes in a member's report to an admin."""

    OWN_IS_CLIENT = "own-is-client"
    MEMBER_IS_CLIENT = "member-is-client"
    NO_DIRECT_ANSWER = "no-direct-answer"
    NO_ANSWER_BY_UDP = "no-answer-by-udp"
    UDP_MTU_LOW = "udp-mtu-low"
    NEXT_HOP_SILENT = "next-hop-silent"
    SILENT_THROUGH_RELAY = "silent-through-relay"
    DEAD = "dead"
    NO_RELAY = "no-relay"


class ChosenPath(Struct, frozen=True):
    kind: PathType
    reason: Reason | None
    """None for a direct path that works."""
    next_hop: NodeKey | None = None
    """The member to which the packets are sent: the destination itself or a relay."""
    endpoint: Endpoint | None = None
    """The endpoint that WireGuard is given."""
    observed: Endpoint | None = None

    @property
    def works(self) -> bool:
        """Whether nothing shows that packets are lost."""
        is_silent = self.reason in (Reason.NEXT_HOP_SILENT, Reason.SILENT_THROUGH_RELAY)
        return self.kind is not PathType.NONE and not is_silent


def choose_path(
    member: NodeKey, view: View, hops: Hops, candidate: Endpoint | None, observed: ObservedEndpoint = lambda _: None
) -> ChosenPath:
    """`candidate` is the UDP endpoint that `member_endpoints.py` has picked for the member, or for its relay."""
    # A direct tunnel roams by itself. A relayed one has to be given the endpoint to which its relay has roamed.
    hop_state = view.state_of(hops.relayed.get(member, member))
    relay_roamed_to = hop_state.roamed_to if member in hops.relayed else None
    endpoint = hop_state.chosen_tcp or relay_roamed_to or candidate

    next_hop = _next_hop(member, view, hops, observed)
    observed_at = observed(member)
    if next_hop is None or member in view.pruned:
        why_none = Reason.DEAD if member in view.pruned else Reason.NO_RELAY
        return ChosenPath(PathType.NONE, why_none, endpoint=endpoint, observed=observed_at)

    kind, reason = _unrelayed_kind(member, view, observed_at) if next_hop == member else _relayed_kind(member, view)
    if view.state_of(next_hop).silence is not None:
        reason = Reason.NEXT_HOP_SILENT
    elif next_hop != member and view.state_of(member).is_silent_through_relay:
        reason = Reason.SILENT_THROUGH_RELAY
    return ChosenPath(kind, reason, next_hop, endpoint, observed_at)


def _next_hop(member: NodeKey, view: View, hops: Hops, observed: ObservedEndpoint) -> NodeKey | None:
    """The planned next hop (the member or its relay), unless WireGuard has roamed to another one."""
    planned = hops.first_hop(member)
    observed_at = observed(member)
    has_own_tunnel = hops.via(member) == member  # Otherwise a relay decrypts the packets.
    if observed_at is None or planned is None or not has_own_tunnel:
        return planned
    if planned != member and observed_at == observed(planned):
        return planned

    state = view.state_of(member)
    if observed_at in view.members[member].direct_endpoints or observed_at == state.tcp:
        return member
    # An unknown endpoint counts as the member's own, unless its direct tunnel is known not to answer.
    hop_if_unknown = member if state.silence is None else planned
    return view.relays_by_endpoint.get(observed_at, hop_if_unknown)


def _unrelayed_kind(member: NodeKey, view: View, observed_at: Endpoint | None) -> tuple[PathType, Reason | None]:
    state = view.state_of(member)
    if state.tcp is not None and (observed_at or state.chosen_tcp) == state.tcp:
        answers_small_packets = state.agreement.is_udp_mtu_low or state.diagnosis == Diagnosis(Cause.ANSWERED)
        reason = Reason.UDP_MTU_LOW if answers_small_packets else Reason.NO_ANSWER_BY_UDP
        return PathType.TCP, reason
    if state.agreement.udp is AgreedPath.DIRECT:
        return PathType.THROUGH_NAT, None
    return PathType.PUBLISHED, None


def _relayed_kind(member: NodeKey, view: View) -> tuple[PathType, Reason]:
    if view.is_client:
        return PathType.RELAY, Reason.OWN_IS_CLIENT
    if view.members.is_peer(member):
        return PathType.THIRD_PEER, Reason.NO_DIRECT_ANSWER
    return PathType.RELAY, Reason.MEMBER_IS_CLIENT
