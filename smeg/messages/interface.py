"""Messages about the WireGuard interface of a mesh."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field

from smeg.documents.endpoints import Endpoint
from smeg.errors import Problem
from smeg.model.devices.static_clients import StaticClient
from smeg.model.tunnels.interface import InterfaceState, PeerStats


class DevicesServed(Struct, frozen=True):
    """The static clients, such as phones, that may have their tunnel with this node, also as their spare."""

    mesh: str
    clients: tuple[StaticClient, ...]
    standby: Mapping[bytes, int] = field(default_factory=dict)
    """The keys of those that their other peer serves now, each with the turn of that peer."""


class DevicesSeen(Struct, frozen=True):
    """The state of the tunnels with static clients, by their keys."""

    mesh: str
    handshakes: Mapping[bytes, int]
    """The time of the last handshake, in seconds since 1970."""
    calling: Mapping[bytes, int]
    """The part of `DevicesServed.standby` that has connected to this node since that turn began."""


class DialBacksExpected(Struct, frozen=True):
    """WireGuard keys with which other members will try one handshake, to find out whether they reach this node."""

    mesh: str
    keys: tuple[bytes, ...]


class HostnameResolved(Struct, frozen=True):
    """The address of a host name in the underlay is now known."""


class InterfaceReady(Struct, frozen=True):
    """The interface exists and is up."""

    mesh: str
    interface: str
    backend: str
    listen_port: int
    occupied_port: int = 0
    """The port that was wanted but is in use by another program; 0 if the interface has the wanted port."""
    relays: bool = True
    """Whether this host can pass on encrypted packets between other members."""
    former_interface: str = ""
    """The interface with this node's former key, if there is one."""
    program_version: str = ""
    """The version of the wireguard-go that runs the interface, if it is known."""


class InterfaceApplied(Struct, frozen=True):
    """The interface is now as planned."""

    mesh: str
    plan: InterfaceState
    """The state of the interface."""
    operations: Mapping[str, int] = field(default_factory=dict)
    """How many operations of each kind were carried out since the actor started."""


class InterfaceFailed(Struct, frozen=True):
    """The interface could not be changed as planned. The actor will try again."""

    mesh: str
    problem: Problem


class EndpointsWorked(Struct, frozen=True):
    """Endpoints at which WireGuard answered after other endpoints had not, the latest first. The Store keeps them."""

    mesh: str
    endpoints: tuple[Endpoint, ...]


class PeerStatsNeeded(Struct, frozen=True):
    """Another actor needs to know now from which endpoint a member's packets come. So WireGuard is polled at once."""

    mesh: str


class PeerStatsRead(Struct, frozen=True):
    """The state of all tunnels, by WireGuard public key."""

    mesh: str
    stats: Mapping[bytes, PeerStats]


Resolved = HostnameResolved
