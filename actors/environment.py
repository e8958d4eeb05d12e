"""The parts that differ between the daemon and the simulator: the settings, and everything that touches the world."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, fields, replace
from ipaddress import IPv4Network
from typing import Literal

from actors.address import ActorKind
from actors.base import Actor
from actors.device import DeviceActor
from actors.routing_table import RoutingTableActor
from actors.store import Disk
from smeg.config.configuration import Config
from smeg.config.values import PublicEndpoint
from smeg.device.interface import OpenBackend
from smeg.documents.verifier import Verifier
from smeg.local.settings import Keys
from smeg.membership.ledger import Ledger
from smeg.model.hooks import HookPolicy
from smeg.model.route_policy import RoutePolicy
from smeg.paths.ml_kem import MlKem, answer
from smeg.tunnels.underlay import Underlay

MakeEdge = Callable[[Keys], Actor]
"""Makes an actor that touches the outside world."""


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of the actors. Times are in seconds. A field gets the value of the field of `Config` that has the
    same name, unless `of` says otherwise."""

    name: str
    """The name of this node that others see."""
    role: Literal["auto", "peer", "client", "metered"] = "peer"
    """The role that this node asks for. An invitation may allow less."""
    listen: tuple[str, int] = ("*", 0)
    """The address and TCP port at which gossip listens."""
    keepalive: int = 25
    """The interval at which clients send packets to keep their NAT mapping open."""
    public_endpoints: tuple[PublicEndpoint, ...] = ()
    """The endpoints at which others reach this host. If empty, the addresses that the Gossip actor finds are used."""
    ip_discovery: Literal["outgoing", "peers"] = "outgoing"
    """Whether this host publishes only its own addresses, or before them those at which other members see it."""
    wireguard_port: int = 51820
    """The first UDP port to try for a mesh. With 0, the kernel chooses."""
    mtu: int = 1420
    forwarding: Literal["mesh", "host", "none"] = "mesh"
    """The setting that may be turned on so that this host forwards packets for others."""
    packet_filter: Literal["manage", "leave"] = "manage"
    """Whether packet filters may be changed to let these packets through."""
    preshared_keys: bool = True
    """Whether tunnels that are in use get preshared keys."""
    heartbeat_interval: float = 5.0
    suspect_after: float = 3.0
    restart_grace: float = 30.0
    fast_detection: bool = True
    """Whether members watch each other by heartbeats. This is only off in simulations. All nodes need the same setting,
    because a node that sends no heartbeats is soon accused by those that expect them."""
    repair_interval: float = 10.0
    handshake_interval: float = 5.0
    routes: RoutePolicy = field(default_factory=RoutePolicy)
    hooks: HookPolicy = field(default_factory=HookPolicy)

    @classmethod
    def of(cls, config: Config) -> Settings:
        same = {each.name: getattr(config, each.name) for each in fields(cls) if hasattr(config, each.name)}
        # `exit offer` and `share` make this host a router for members.
        is_router = config.exit.offer or config.shared.ipv6
        return replace(
            cls(**same),
            role="metered" if config.metered else config.role,
            listen=config.gossip_endpoint,
            keepalive=config.keep_alive_wg,
            public_endpoints=config.public_endpoint,
            forwarding="host" if is_router and config.forwarding == "mesh" else config.forwarding,
            heartbeat_interval=config.heart_beat_interval,
            handshake_interval=5.0 if config.has_interfaces else 0.0,
        )


def new_ledger(mesh: str) -> Ledger:
    return Ledger(mesh, Verifier())


@dataclass(frozen=True, slots=True)
class Reloaded:
    """The result of reading the configuration again."""

    environment: ActorEnvironment
    at_once: tuple[str, ...]
    """The keys whose new values apply at once."""
    restart: tuple[str, ...]
    """The keys whose new values apply after a restart."""
    replaced: tuple[ActorKind, ...]
    """The optional actors whose keys have changed. Each ends, and starts again if the new configuration wants it."""


@dataclass(frozen=True, slots=True)
class ActorEnvironment:
    settings: Settings
    open_disk: Callable[[], Disk]
    gossip: MakeEdge
    control: MakeEdge
    open_backend: OpenBackend
    underlay: Callable[[], Underlay]
    verifier: Callable[[], Verifier] = Verifier
    """Makes a verifier for each actor that verifies documents. In the simulator, all nodes share one."""
    ledger: Callable[[str], Ledger] = new_ledger
    """Makes the first ledger of a mesh from the mesh id. In the simulator, it has what all nodes of the mesh know."""
    device: type[DeviceActor] = DeviceActor
    routing: type[RoutingTableActor] = RoutingTableActor
    prober: MakeEdge | None = None
    """Tests whether this node still reaches what it offers to members. None if that is not configured."""
    port_mapping: MakeEdge | None = None
    """Asks the router to open ports. None if that is not configured."""
    dns: MakeEdge | None = None
    """Answers DNS queries. None if that is not configured."""
    hosts: MakeEdge | None = None
    """Writes names into /etc/hosts. None if that is not configured."""
    exit: MakeEdge | None = None
    """Keeps internet traffic inside the tunnel to an exit. None if there are no interfaces."""
    rules: MakeEdge | None = None
    """Enforces the rules of the meshes."""
    routed: Callable[[], Collection[IPv4Network]] = tuple
    """Returns the IPv4 networks to which this host has routes."""
    reload: Callable[[], Reloaded] | None = None
    """Reads the configuration again. Raises `LocalError`."""
    switch: Callable[[str, Mapping[str, object]], Reloaded] | None = None
    """Carries out one of `reloading.SWITCHES`, and saves the result. Raises `LocalError`."""
    metrics: MakeEdge | None = None
    """Serves metrics. None if that is not configured."""
    ml_kem: MlKem = answer
    """Does the ML-KEM calculations for preshared keys. In the daemon, this is a separate process."""
    notify_ready: Callable[[Collection[str]], None] = lambda interfaces: None
    """Tells the service manager that the daemon works, as soon as these interfaces have their addresses."""
    remove_later: Callable[[], None] = lambda: None
    """Removes the interfaces that an ending daemon leaves, after a while and unless another daemon runs by then."""

    def optional(self) -> dict[ActorKind, MakeEdge]:
        """The optional actors of the daemon that are configured."""
        found = {
            ActorKind.PROBER: self.prober,
            ActorKind.PORT_MAPPING: self.port_mapping,
            ActorKind.DNS: self.dns,
            ActorKind.METRICS: self.metrics,
            ActorKind.HOSTS: self.hosts,
            ActorKind.EXIT: self.exit,
            ActorKind.RULES: self.rules,
        }
        return {role: make for role, make in found.items() if make is not None}
