"""Defines a WireGuard interface's state, marks and statistics, the operations that change it, and their backends.

An `InterfaceState` is an interface as it is (`Backend.read`) or as it should be (`smeg/paths/desired_state.py`).
`smeg/model/tunnels/operations.py` compares the two, and returns the `Operation`s that lead from one to the other.
"""

from collections.abc import Mapping
from enum import Enum
from ipaddress import IPv6Interface, IPv6Network
from typing import Protocol, runtime_checkable

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret
from smeg.errors import Problem

MAX_INTERFACE_NAME = 15
"""In bytes: Linux's IFNAMSIZ without the terminating zero."""
DIRECT_MARK = 0x53 << 24
"""The mark (`fwmark`) on WireGuard's own packets. No route of any mesh applies to packets with this mark."""
EXIT_MARK = DIRECT_MARK + 1
"""The mark on packets that have to go through an exit node, whatever other routes this host has."""
SHARED_MARK = DIRECT_MARK + 3
"""The mark on packets that may take the routes to shared subnets, whatever their source address is."""
RETURN_MARK = DIRECT_MARK + 5
"""The mark on packets from shared subnets and exit nodes, with which a reverse path filter finds the way back."""


MIN_MTU = 1280
"""The smallest MTU that IPv6 allows."""


class Table(Enum):
    """The routing table of a route. The policy routing rules in `actors/host/ipv6_rules.py` select it."""

    MAIN = "main"
    """For all packets. The longest match counts, also among the host's own routes."""
    UNMARKED = "unmarked"
    """For packets without `DIRECT_MARK`. It ranks below the host's own routes, but above the host's default route."""
    OWN = "own"
    """For packets from the interface's own addresses. These routes come before all others."""


class WgPeer(Struct, frozen=True):
    """One `[Peer]` of an interface."""

    public_key: bytes
    """32 bytes."""
    allowed_ips: tuple[IPv6Network, ...] = ()
    """Sorted. IPv4 prefixes are IPv4-mapped. Each prefix belongs to one peer, and the longest match wins."""
    endpoint: Endpoint | None = None
    keepalive: int = 0
    """In seconds; 0 is off."""
    preshared: Secret | None = None
    """The preshared key, which both ends mix into their handshakes: 32 bytes."""


class InterfaceState(Struct, frozen=True):
    public_key: bytes
    """32 bytes, or empty if the interface has no private key yet."""
    listen_port: int
    mtu: int
    up: bool
    addresses: tuple[IPv6Interface, ...]
    """Sorted, without link-local addresses, which smegmesh does not manage."""
    routes: tuple[IPv6Network, ...]
    """Sorted. The kernel routes through this interface that smegmesh adds to the main table."""
    peers: Mapping[bytes, WgPeer]
    """By public key."""
    unmarked_routes: tuple[IPv6Network, ...] = ()
    """Like `routes`, in `Table.UNMARKED`."""
    own_routes: tuple[IPv6Network, ...] = ()
    """Like `routes`, in `Table.OWN`."""
    fwmark: int = DIRECT_MARK
    has_misplaced_routes: bool = False
    """Whether the `routes` have to move to another table of the kernel. `SetInterface` moves them."""

    def routes_in(self, table: Table) -> tuple[IPv6Network, ...]:
        return {Table.MAIN: self.routes, Table.UNMARKED: self.unmarked_routes, Table.OWN: self.own_routes}[table]


INITIATION_BYTES = 148
_INITIATION_TOTALS = tuple(number * INITIATION_BYTES for number in range(4))
"""The bytes of zero to three initiations. Data packets have multiples of 16 bytes, so they never add up to these."""
SESSION_LIFETIME = 180.0
"""Seconds after a handshake for which its session may be used (REJECT_AFTER_TIME of WireGuard)."""


class PeerStats(Struct, frozen=True):
    endpoint: Endpoint | None
    age: float | None
    """Seconds since the last handshake; None if there was none."""
    received: int
    sent: int
    """Both counters are in bytes."""

    def has_answered(self, received: int) -> bool:
        """Whether the peer has sent more than handshake initiations since its counter had the value `received`. A
        peer that sends only initiations is not receiving this host's responses."""
        return self.received - received not in _INITIATION_TOTALS


def has_session(tunnel: PeerStats | None) -> bool:
    return tunnel is not None and tunnel.age is not None and tunnel.age < SESSION_LIFETIME


class Quality(Struct, frozen=True):
    """The quality of the path to a member, measured with echo requests."""

    round_trip: float
    """In seconds: the median of the last echo requests."""
    lost: float
    """The fraction of the last echo requests that were not answered."""
    size: int
    """The path MTU in bytes."""
    is_lossy: bool = False
    """Whether the path keeps losing packets. A single outage does not make it lossy."""
    is_silent: bool = False
    """Whether the latest requests were all lost, so that `round_trip` is old."""


class SetInterface(Struct, frozen=True):
    """Set the port, the MTU and the mark, and bring the interface up. The backend has the private key from `open`."""

    listen_port: int
    mtu: int


class AddAddress(Struct, frozen=True):
    address: IPv6Interface


class RemoveAddress(Struct, frozen=True):
    address: IPv6Interface


class AddRoute(Struct, frozen=True):
    prefix: IPv6Network
    table: Table = Table.MAIN


class RemoveRoute(Struct, frozen=True):
    prefix: IPv6Network
    table: Table = Table.MAIN


class SetPeer(Struct, frozen=True):
    """Add a peer, or change an existing one to this. If `endpoint` is None, the endpoint stays as it is."""

    peer: WgPeer
    appends_allowed_ips: bool = False
    """If False, the peer's allowed IPs are replaced."""


class RemovePeer(Struct, frozen=True):
    public_key: bytes


Operation = SetInterface | AddAddress | RemoveAddress | AddRoute | RemoveRoute | SetPeer | RemovePeer
KINDS: Mapping[type[Operation], str] = {
    SetInterface: "set-interface",
    AddAddress: "add-address",
    RemoveAddress: "remove-address",
    AddRoute: "add-route",
    RemoveRoute: "remove-route",
    SetPeer: "set-peer",
    RemovePeer: "remove-peer",
}
"""The names of the operations in metrics."""


class InterfaceSpec(Struct, frozen=True):
    """Everything that a backend needs to create an interface, or to adopt the one that the previous daemon left."""

    name: str
    private_key: Secret
    listen_port: int
    mtu: int
    replaced_key: bytes | None = None
    """The public key from before a key rotation. An interface that still has it is adopted, and gets the new key."""


@runtime_checkable
class BackendOnHost(Protocol):
    """The additional methods of a `Backend` with a real interface, on a host that other processes change, too."""

    notes: tuple[Problem, ...]
    """Remarks about the open interface, for `status`."""

    @property
    def descriptors(self) -> tuple[int, ...]:
        """File descriptors that become readable when another process has changed something."""

    def has_changed(self) -> bool:
        """Whether another process has changed something since the last call."""

    def program_version(self) -> str:
        """The version of the wireguard-go that runs the interface. Empty if there is none, or it is not known."""

    def read_link(self) -> InterfaceState:
        """A cheap `read` without the part that WireGuard reports. Raises `device-gone`."""

    def detach(self) -> None:
        """Close the backend's sockets, but leave the interface and its tunnels to the next `open`."""


@runtime_checkable
class BatchingBackend(Protocol):
    """A `Backend` whose WireGuard may send the batches that it reads from its interface as they are (UDP GSO)."""

    def limit_batches(self, packets: int | None) -> None:
        """Let a batch have at most so many packets. None removes the limit."""


class Backend(Protocol):
    """One implementation of WireGuard interfaces. Every method raises `LocalError` with code, message and hint.

    A backend has one interface. It belongs to one actor, and only one thread uses it.
    """

    kind: str
    """`kernel`, `userspace` or `dry-run`."""

    def open(self, spec: InterfaceSpec) -> None:
        """Create the interface with its key, port and MTU, or adopt an existing one of this name that is ours.

        Codes: `no-permission`, `no-backend`, `port-in-use`, `interface-taken` (a foreign interface has this name).
        """

    def read(self) -> InterfaceState:
        """Read the state of the interface. Raises `device-gone` if somebody has removed it."""

    def apply(self, operations: tuple[Operation, ...]) -> None:
        """Apply the operations in order, up to the first failure (`device-failed`). `read` shows which took effect."""

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        """The last handshake, the endpoint and the counters of each peer, by public key."""

    def limit_packet_sizes(self, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        """Set the MTU of these routes, in bytes. All other routes have the MTU of the interface."""

    def close(self) -> None:
        """Remove the interface, its routes, its process and its socket. Does nothing if they are already gone."""
