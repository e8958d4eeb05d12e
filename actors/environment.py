"""The parts that differ between the daemon and the simulator: everything that touches the world.

`daemon.py` makes the environment of the daemon, and `scenarios/simulated/simulation.py` that of a simulated host.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, fields
from ipaddress import IPv4Network
from typing import Any

from actors.address import ActorKind
from actors.base import Actor
from actors.device import DeviceActor
from actors.routing_table import RoutingTableActor
from actors.store import Disk
from smeg.config.configuration import Config, defaults
from smeg.device.interface import OpenBackend
from smeg.documents.verifier import Verifier
from smeg.local.settings import Keys
from smeg.membership.ledger import Ledger
from smeg.model.route_policy import RoutePolicy
from smeg.paths.ml_kem import INSTALLED, MlKem
from smeg.tunnels.underlay import Underlay

MakeEdge = Callable[[Keys], Actor]
"""Makes an actor that touches the outside world."""


@dataclass(frozen=True, slots=True)
class OptionalActor:
    """An actor of the daemon that only runs if the configuration asks for it."""

    make: MakeEdge
    depends_on: tuple[object, ...] = ()
    """The values from the configuration that it is made with. A reload that changes one replaces the actor."""


@dataclass(frozen=True, slots=True, init=False)
class Settings(Config):
    """The configuration of a simulated host."""

    routes: RoutePolicy = field(default_factory=RoutePolicy)
    handshake_interval: float = 0.0
    fast_detection: bool = True

    def __init__(self, name: str, role: str = "peer", heartbeat_interval: float = 5.0, **keys: Any) -> None:
        usual = defaults(name, True, {})
        values = {each.name: getattr(usual, each.name, each.default) for each in fields(self)}
        values |= {"name": name, "role": role, "metered": role == "metered", "backend": "dry-run"}
        values["routes"] = RoutePolicy()
        for key, value in (values | {"heart_beat_interval": heartbeat_interval} | keys).items():
            object.__setattr__(self, key, value)

    @property
    def keepalive(self) -> int:
        return self.keep_alive_wg


def new_ledger(mesh: str) -> Ledger:
    return Ledger(mesh, Verifier())


@dataclass(frozen=True, slots=True)
class ActorEnvironment:
    config: Config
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
    optional: Mapping[ActorKind, OptionalActor] = field(default_factory=dict)
    handshake_interval: float = 0.0
    """seconds between two polls of WireGuard. 0 for a backend without handshakes."""
    fast_detection: bool = True
    """Whether members watch each other by heartbeats. This is only off in simulations, and then for all nodes."""
    routed: Callable[[], Collection[IPv4Network]] = tuple
    """Returns the IPv4 networks to which this host has routes."""
    ml_kem: MlKem | None = INSTALLED
    """For preshared keys. None if the installed `cryptography` has no ML-KEM."""
    notify_ready: Callable[[Collection[str]], None] = lambda interfaces: None
    """Tells the service manager that the daemon works, as soon as these interfaces have their addresses."""
    remove_later: Callable[[], None] = lambda: None
    """Removes the interfaces that an ending daemon leaves, after a while and unless another daemon runs by then."""
    read_config: Callable[[], Config] | None = None
    """Reads the configuration file again. Raises `LocalError`."""
    for_config: Callable[[Config], ActorEnvironment] | None = None
    """Makes the environment for a changed configuration. None in the simulator, whose configuration never changes."""
    prober: MakeEdge | None = None
    rules: MakeEdge | None = None

    def __post_init__(self) -> None:
        if isinstance(self.config, Settings):
            makers = {ActorKind.PROBER: self.prober, ActorKind.RULES: self.rules}
            object.__setattr__(self, "optional", {kind: OptionalActor(make) for kind, make in makers.items() if make})
            object.__setattr__(self, "handshake_interval", self.config.handshake_interval)
            object.__setattr__(self, "fast_detection", self.config.fast_detection)

    @property
    def settings(self) -> Settings:
        config = self.config
        return (
            config if isinstance(config, Settings) else Settings(config.name, "metered" if config.metered else "peer")
        )
