"""The settings that a host needs beside its WireGuard interfaces: IPv4 addresses and routes, the packet filter for the
use of an exit, and the one for the networks that it offers to members."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Network

from smeg.errors import Problem
from smeg.model.shares import Share

Network = IPv4Network | IPv6Network


@dataclass(frozen=True, slots=True)
class Attachment:
    """This host's IPv4 address in one mesh, and the IPv4 networks that it reaches through that mesh."""

    interface: str
    address: IPv4Address
    network: IPv4Network
    """The IPv4 network of the mesh."""
    overlay: IPv6Network
    """The IPv6 network of the mesh."""
    has_exit: bool = False
    """Whether an exit of the mesh carries this host's IPv4 traffic now."""
    shared: tuple[IPv4Network, ...] = ()
    """The networks that other members share."""
    static_clients: IPv4Network | None = None
    """The network of the static clients that connect to this host."""


@dataclass(frozen=True, slots=True)
class GuardSettings:
    """Which packets have to take the exit."""

    ipv4: bool = False
    """Whether IPv4 and DNS take the exit, too."""
    or_direct: bool = False
    """Whether packets may leave directly while there is no exit."""
    offered: frozenset[Network] = frozenset()
    """The networks that this host offers to members. They are reached directly."""


@dataclass(frozen=True, slots=True)
class Offered:
    """The networks that members reach through this host."""

    is_exit: bool = False
    """Whether members reach the internet."""
    behind: frozenset[IPv6Network] = frozenset()
    """The IPv6 networks."""
    translated: frozenset[IPv6Network] = frozenset()
    """The IPv6 networks in which members appear with an address of this host."""
    shares: tuple[Share, ...] = ()
    """The IPv4 networks."""
    static_clients: tuple[IPv4Network, ...] = ()
    """The networks of the static clients that reach others over IPv4 through this host."""
    ranges: Mapping[IPv4Network, IPv4Network] = field(default_factory=dict)
    """The shared network that each range stands for."""

    @property
    def networks(self) -> list[Network]:
        """The networks of both families."""
        return [*self.behind, *(share.network for share in self.shares)]


@dataclass(frozen=True, slots=True)
class HostPlan:
    attachments: tuple[Attachment, ...]
    """The meshes in which this host has IPv4. A mesh with an exit comes first."""
    detached: frozenset[str]
    """The interfaces of the other meshes."""
    guard: GuardSettings | None
    """None if internet traffic leaves directly."""
    offered: Offered | None
    """None if this host needs no filter for packets of members."""
    clash: Problem | None
    """Set if this host has no IPv4 in a mesh, because another of its networks overlaps."""
