"""Messages to and from the actor that sets up the host: its tables of nftables, routing rules and forwarding."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Network, IPv6Network

from msgspec import Struct

from smeg.errors import Problem
from smeg.model.host_setup.host_plan import Filter, HostSettings
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.settings.enforced_rules import FallbackPolicy


class HostConfigured(Struct, frozen=True):
    """The settings for exits, shares and forwarding have changed."""

    settings: HostSettings


class StaleInterfacesFound(Struct, frozen=True):
    """The interfaces of an earlier daemon, whose tables are to be removed with them."""

    names: frozenset[str]


class ForwardingNeeded(Struct, frozen=True):
    """Whether this node forwards IPv6 packets between members: as a bridge, for static clients, or as a relay that
    decrypts."""

    mesh: str
    between_members: bool
    bridges: bool = False
    """Whether the members of this mesh may reach the other meshes that this node bridges."""


class FilterWanted(Struct, frozen=True):
    """The table that enforces the rules of a mesh."""

    mesh: str
    interface: str
    filter: Filter | None
    """None while the rules are not known. Then no connection may begin, unless an earlier daemon has left a table."""
    number: int = 0
    """It differs for each of these messages."""
    version: int = 0
    """The version of the rules; 0 if the mesh has none."""
    former_interface: str = ""
    """The interface with this node's former key, if there is one. The filter is for both."""


class FilterLoaded(Struct, frozen=True):
    """The result of loading the `FilterWanted` with this number and version."""

    mesh: str
    number: int
    version: int
    error: str = ""
    instead: FallbackPolicy = FallbackPolicy.OPEN
    """The way the host filters after the error."""


class InterfaceFirewalled(Struct, frozen=True):
    """The Host actor has loaded the first table for this interface, or has tried and failed."""

    mesh: str
    interface: str


class AdvertisementsChecked(Struct, frozen=True):
    """The networks that this host was to set up for the members of a mesh, and those for which that has failed. IPv4
    networks are mapped prefixes, and `::/0` stands for the exit."""

    mesh: str
    checked: frozenset[IPv6Network]
    failed: frozenset[IPv6Network] = frozenset()
    reason: str = ""
    """Why they have failed, in words for the other members."""


class Ipv4Routed(Struct, frozen=True):
    """The IPv4 networks that this host routes into its meshes, by mesh id. A mesh is missing if this host has no IPv4
    address there, for example because its network clashes with another network of the host."""

    networks: Mapping[str, IPv4Network]


class DeviceServices(Struct, frozen=True):
    """The service that this host gives the devices of a mesh, or would give a new one."""

    mesh: str
    exit_interface: str = ""
    """The interface that leads to the exit which this host uses now."""
    is_direct: bool = False
    """Whether the internet traffic of devices leaves directly. If it has neither way, it is blocked."""
    may_be_exit: bool = True
    """False if this node offers an exit that its certificate or `exportRoutes` do not allow here."""
    problem: Problem | None = None
    """Why devices find no names."""
    forwards_ipv6: bool = True
    """False if forwarding is off, and the configuration does not allow to turn it on."""


class ExitDnsServed(Struct, frozen=True):
    """The interfaces at which the daemon answers the DNS queries of an exit's users and of devices."""

    interfaces: frozenset[str]
    problem: Problem | None = None
    """Set if it cannot listen at another one."""


class ContainerBridges(Struct, frozen=True):
    """The names of the Linux bridges that connect only containers and virtual machines."""

    by_index: Mapping[int, str]


class DnsDeniedNetworks(Struct, frozen=True):
    """The networks in which the daemon asks no DNS server for the users of its exit. The server would take them for
    this host."""

    networks: tuple[Network, ...]
