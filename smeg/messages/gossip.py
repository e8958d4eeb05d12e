"""Messages to other nodes, and about the connections to them."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, IntEnum

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.records import Member
from smeg.documents.tokens import Contact
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip


class Channel(bytes, Enum):
    """Decides which actor of a mesh gets a gossip message. On the wire it is the first byte after the mesh id."""

    MEMBERSHIP = b"M"
    HEARTBEAT = b"H"
    JOIN = b"J"
    """A stranger asks to be admitted. This is the only channel that a non-member may use."""
    PATHS = b"P"
    """Agreements of two members about the path between them. Release 1 drops these messages."""
    DIAL_BACK = b"D"
    """Tests whether other members can dial a member. Release 1 drops these messages."""
    TUNNEL = b"T"
    """WireGuard's own packets, if UDP does not get through. No actor gets them."""
    TWINS = b"C"
    """Two daemons with the keys of one node find each other. The Node actor gets these messages."""
    WELCOME = b"W"
    """The answer to a stranger, from the member that it dialled."""


class Received(Struct, frozen=True):
    """A gossip message that passed the transport's checks."""

    mesh: str
    channel: Channel
    sender: NodeKey | None
    """The member whose CURVE key the connection has proven; None for a stranger."""
    curve: bytes
    payload: bytes
    address: str = ""
    """The address from which the connection comes. This and `line` are only set for `DIAL_BACK`."""
    line: RoundTrip = UNKNOWN_RTT
    """The round-trip time of the connection."""
    arrived_at: float | None = None
    """For a message that has waited to be read: the latest time at which it can have arrived, in monotonic seconds."""


class SendMember(Struct, frozen=True):
    """Send a message to a member, over any connection to it. If none can be made in time, the message is dropped and
    counted."""

    mesh: str
    channel: Channel
    to: NodeKey
    payload: bytes


class Spread(Struct, frozen=True):
    """Send the same message to several members."""

    mesh: str
    channel: Channel
    to: tuple[NodeKey, ...]
    payload: bytes
    is_replaceable: bool = False
    """Whether the next such message with the same kind of payload makes this message needless, if it still waits."""


class SendNonMember(Struct, frozen=True):
    """Send a message to a CURVE key that is not a member, or not yet. Both ends use this while a node joins."""

    mesh: str
    channel: Channel
    to: bytes
    payload: bytes


class SendToKeyHolders(Struct, frozen=True):
    """Send a message on the channel `TWINS` over every connection that has proved a CURVE key. If there is no such
    connection, the endpoints are dialled."""

    mesh: str
    curve: bytes
    endpoints: tuple[Endpoint, ...]
    payload: bytes


class DuplicateCheckContacts(Struct, frozen=True):
    """The nodes through which this daemon looks for another daemon with its keys. It looks again after each change."""

    mesh: str
    contacts: tuple[Contact, ...]
    restored: int
    """The value of `StoredMesh.restored`."""
    counter: int
    """The counter of the newest record that this daemon has written."""


class DuplicatePaused(Struct, frozen=True):
    """Another daemon with the keys of this node has stopped its tunnels. Members may still have its record and its
    sessions."""

    mesh: str
    counter: int
    """The counter of the last record that the other daemon has reported."""


class DuplicateWasRestored(Struct, frozen=True):
    """Another daemon with the keys of this node runs with a state that was restored later than this daemon's."""

    mesh: str
    restored: int
    """Its value of `StoredMesh.restored`."""


class Dial(Struct, frozen=True):
    """Connect to a CURVE key. The endpoints are tried in turn until one answers."""

    mesh: str
    curve: bytes
    endpoints: tuple[Endpoint, ...]
    is_trusted: bool = True
    """False if nothing shows yet that the key belongs to the mesh. It may then answer only on the channel `WELCOME`."""


class QueryKeys(Struct, frozen=True):
    """Ask every address of a place for the CURVE key of the node there."""

    mesh: str
    place: Endpoint


class KeyQueried(Struct, frozen=True):
    """The result of `QueryKeys` for one address: a key that the host claims, or the reason why there is none."""

    mesh: str
    endpoint: Endpoint
    curve: bytes | None
    reason: str = ""


class MembersFoundAt(Struct, frozen=True):
    """The addresses at which members answered when their short codes were used. These members may not publish them."""

    mesh: str
    endpoints: Mapping[bytes, Endpoint]
    """By the CURVE key of the member."""


class DialBack(Struct, frozen=True):
    """Test whether a member can be dialled at the endpoints in its record."""

    mesh: str
    member: Member
    number: int
    """The number of the member's request."""
    address: str
    """The address from which the member's connection to this node comes."""
    secret: Secret
    """The member's WireGuard expects a handshake with this key."""
    line: RoundTrip = UNKNOWN_RTT
    """The round-trip time of the member's connection to this node."""
    pinged: str = ""
    """The member's address in the mesh, if it also wants to know whether a ping reaches it there."""


class UdpReach(IntEnum):
    """How far a node has shown that it can send UDP."""

    NONE = 0
    PRIVATE = 1
    """To private addresses only. A firewall may still block UDP to the internet."""
    INTERNET = 2


class DialBackResult(Struct, frozen=True):
    """The protocols by which a member was reached."""

    tcp: bool
    udp: bool
    outside: bool
    """Whether the member was reached from outside its own network."""
    unpublished: str = ""
    """The address at which it was reached, if it does not publish it."""


class DialledBack(Struct, frozen=True):
    """The result of a `DialBack`."""

    mesh: str
    member: NodeKey
    number: int
    found: DialBackResult | None
    """None if the test was not possible, because the member has not proven that it is where its record says."""
    ping_answered: bool = False
    """Whether the member has answered a ping through the mesh."""
    address: str = ""
    """The address from which the member's connection to this node comes."""


class HostsReached(Struct, frozen=True):
    """The addresses at which this node has reached others of a mesh."""

    mesh: str
    hosts: frozenset[str]


class RttsMeasured(Struct, frozen=True):
    """The round-trip times of slow links."""

    mesh: str
    members: Mapping[NodeKey, RoundTrip]
    """By member."""
    tunnels: Mapping[bytes, RoundTrip]
    """The same times by WireGuard key."""
    least: RoundTrip
    """The round-trip time of this host's fastest link, if all of them are slow. New links will hardly be faster."""


class LinkFailed(Struct, frozen=True):
    """An endpoint that was dialled for a mesh did not answer. The next one is tried."""

    mesh: str
    curve: bytes
    endpoint: Endpoint
    reason: str
    silent: bool = False
    """Whether there was no answer in time. The endpoint is tried again with more time, because the link may be slow."""
    handshake_timed_out: bool = False
    """Whether a node listens there, but did not finish the handshake or answer the hello."""


class DialResult(Enum):
    """The result of dialling one endpoint of a peer. The earlier a result is listed, the more it says about the cause.
    The values are words for a person."""

    SILENT = "connected, but nothing arrives"
    REFUSED = "refused"
    OTHER_NODE = "another node or program answered"
    NO_HANDSHAKE = "accepted, but no handshake"
    NO_ANSWER = "no answer"
    NAME_NOT_FOUND = "name not found"
    OTHER_NETWORK = "no answer at this private address of another network"
    NO_ROUTE = "no route"


class DialledEndpoint(Struct, frozen=True):
    """The last result at an endpoint that a peer has published."""

    peer: NodeKey
    endpoint: Endpoint
    result: DialResult
    address: str = ""
    """The address that was dialled, if the endpoint has a host name or is reached through a NAT64."""


class PeersDialled(Struct, frozen=True):
    """The results of dialling peers while this node hears no member. Empty at all other times."""

    mesh: str
    endpoints: tuple[DialledEndpoint, ...]


class LinkAccepted(Struct, frozen=True):
    """A host that was dialled for a mesh, and does not belong to a member, has accepted a connection. So the round-trip
    time of the link is now known."""

    mesh: str
    curve: bytes
    line: RoundTrip


class ContactReached(Struct, frozen=True):
    """The answer to `Dial` if there is a connection already. Its handshake has proved the key `curve`."""

    mesh: str
    curve: bytes


class MonitoredMembers(Struct, frozen=True):
    """The members whose connections this node watches. If one ends, the member is dialled again at once to find out
    why."""

    mesh: str
    members: tuple[NodeKey, ...]


class LinkRefused(Struct, frozen=True):
    """The host of a watched member refuses connections to the member's port. So its daemon is down, but the host is
    up."""

    mesh: str
    member: NodeKey


class LinkSilent(Struct, frozen=True):
    """The host of a watched member does not answer at all."""

    mesh: str
    member: NodeKey


class LinkRestored(Struct, frozen=True):
    """This node is connected to a watched member again after the connection had ended. The network between them may
    have changed."""

    mesh: str
    member: NodeKey


class ListenAt(Struct, frozen=True):
    """The address and port at which this node accepts gossip connections from now on."""

    address: str
    """An IP address, or `*`."""
    port: int
    """0 for any free port."""


class ControlReady(Struct, frozen=True):
    """This daemon has the socket of the command line. No other daemon of the same user can have it now."""


class GossipReady(Struct, frozen=True):
    """The bound socket accepts connections."""

    port: int
    addresses: tuple[str, ...]
    """The IP addresses at which others can probably reach this host."""


class AddressesFound(Struct, frozen=True):
    """The addresses at which others can probably reach this host have changed."""

    local: tuple[str, ...]
    """The host's own addresses, as in `GossipReady`."""
    seen: tuple[str, ...]
    """The addresses that other members see, if enough of them agree."""


class PortsMapped(Struct, frozen=True):
    """The endpoints at which a router forwards packets to this node."""

    mesh: str
    endpoints: tuple[Endpoint, Endpoint] | None
    """For gossip and for WireGuard; None if the router forwards nothing."""


class GossipCounted(Struct, frozen=True):
    """Counters of everything that the transport has moved and dropped since it started."""

    counters: Mapping[str, int]


WitnessesChosen = DuplicateCheckContacts


SendToHolders = SendToKeyHolders


SendStranger = SendNonMember


Watched = MonitoredMembers
