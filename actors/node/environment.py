"""Declares the dependencies that are injected into the Node actor: everything that does I/O.

`actors/daemon.py` builds the real environment, and `scenarios/simulated/simulation.py` that of a simulated host.
"""

from collections.abc import Callable, Collection, Mapping
from ipaddress import IPv4Network

from msgspec import Struct, field

from actors.paths.edges.installed_ml_kem import INSTALLED
from actors.paths.ml_kem import MlKem
from actors.runtime.address import ActorKind
from actors.runtime.base import AnyActor
from actors.store.actor import Disk
from actors.wireguard_device.actor import WireGuardDeviceActor
from actors.wireguard_device.interface import OpenBackend
from actors.wireguard_device.underlay import Underlay
from smeg.config.configuration import Config
from smeg.crdt.document_store import DocumentStore
from smeg.documents.verifier import Verifier
from smeg.edges.disk.configured_token import NoRejoinMarkers
from smeg.model.membership.startup import Keys
from smeg.model.tunnels.port import WireGuardPort
from smeg.wire.versions import VERSION

MakeIoActor = Callable[[Keys], AnyActor]


class OptionalActor(Struct, frozen=True):
    """An actor of the daemon that only runs if the configuration asks for it."""

    make: MakeIoActor
    depends_on: tuple[object, ...] = ()
    """The configuration values that the actor is created with. A reload that changes one restarts the actor."""


class ActorForDevices(OptionalActor, frozen=True, kw_only=True):
    """An optional actor that runs only while this node serves devices. Both functions raise `LocalError`."""

    load_code: Callable[[], None]
    check_interface: Callable[[str], None]
    """Tests whether the actor could listen at the interface with this name."""


class ResolvedFallbackActor(OptionalActor, frozen=True, kw_only=True):
    """An optional actor that runs only while the DNS actor cannot use systemd-resolved (`ResolvedAvoided`)."""

    has_leftovers: bool
    """Whether it ran in an earlier daemon. Then it also runs until the first report, to clean up when it stops."""


class ActorOnDemand(OptionalActor, frozen=True, kw_only=True):
    """An optional actor that a command or a mesh starts. `make` raises `LocalError` if its code cannot be loaded."""

    is_in_use: bool
    """Whether it runs without that demand, because the configuration or an earlier command asks for it."""


def new_document_store(mesh: str) -> DocumentStore:
    return DocumentStore(mesh, Verifier())


class ActorEnvironment(Struct, frozen=True):
    config: Config
    open_disk: Callable[[], Disk]
    gossip: MakeIoActor
    control: MakeIoActor
    open_backend: OpenBackend
    underlay: Callable[[], Underlay]
    verifier: Callable[[], Verifier] = Verifier
    """Creates a signature verifier for an actor. In the simulator, all nodes share one."""
    document_store: Callable[[str], DocumentStore] = new_document_store
    """Creates the in-memory document store for a mesh id. The simulator preloads it."""
    device: type[WireGuardDeviceActor] = WireGuardDeviceActor
    optional: Mapping[ActorKind, OptionalActor] = field(default_factory=dict)
    handshake_interval: float = 0.0
    """Seconds between two polls of WireGuard. 0 for a backend without handshakes."""
    fast_detection: bool = True
    """Whether members monitor each other by heartbeats. This is only off in simulations, and then for all nodes."""
    protocol: int = VERSION
    """The gossip protocol version to publish. Only simulations of unsupported members set another."""
    routed: Callable[[], Collection[IPv4Network]] = tuple
    """Returns the IPv4 networks that this host reaches, and that a new mesh therefore avoids."""
    ml_kem: MlKem | None = INSTALLED
    """For preshared keys. None if the installed `cryptography` has no ML-KEM."""
    notify_ready: Callable[[], None] = lambda: None
    """Reports readiness to the service manager."""
    remove_later: Callable[[], None] = lambda: None
    """Schedules the removal of the interfaces that an exiting daemon leaves, unless a successor adopts them."""
    read_config: Callable[[], Config] | None = None
    """Reads the configuration file again. Raises `LocalError`."""
    for_config: Callable[[Config], ActorEnvironment] | None = None
    """Builds the environment for a changed configuration, and reconfigures logging. Raises `LocalError`. None in the
    simulator, whose configuration never changes."""
    no_rejoin_markers: NoRejoinMarkers | None = None
    """The meshes that a configured token must not join again. None in the simulator."""
    check_exit_use: Callable[[], None] = lambda: None
    """Raises `LocalError` if this host cannot use an exit node, because another VPN carries its traffic."""
    read_overrides: Callable[[], Config] | None = None
    """Reads the runtime overrides again, but not the configuration file. Raises `LocalError`."""
    remove_interfaces: Callable[[Collection[str], Collection[str]], frozenset[str]] = lambda meshes, keep: frozenset()
    """Removes the interfaces of these meshes, except those to keep, and returns their names. Raises `LocalError`."""
    open_relay_port: Callable[[int], WireGuardPort] | None = None
    """Opens the Relay actor's sockets on a UDP port. None in a simulation without WireGuard handshakes."""

    @property
    def is_simulated(self) -> bool:
        return self.for_config is None
