"""Makes the actors of a daemon and of its meshes, and the messages with their settings. `Node` starts and stops
them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from actors.address import ActorKind
from actors.base import Actor, CoreActor
from actors.device import DeviceActor, DeviceSettings
from actors.environment import ActorEnvironment
from actors.paths import PathsActor
from actors.runtime import Runtime
from actors.store import StoreActor
from smeg import messages as m
from smeg.config.keys import DEFAULT_GOSSIP_PORT
from smeg.config.values import PublicEndpoint
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, node_key
from smeg.documents.tokens import Token
from smeg.liveness.core import Heartbeat
from smeg.liveness.detection import Detection
from smeg.local.core import Mesh
from smeg.local.settings import Keys, MeshSettings, Origin, RoleSetting
from smeg.membership.core import Membership
from smeg.model.device import InterfaceSpec
from smeg.model.forwarding import Mode
from smeg.model.stored import StoredMesh
from smeg.paths.core import Paths
from smeg.routing.core import RoutingTable


class ActorFactory:
    """`Node` fills in the attributes as it learns them."""

    def __init__(self, runtime: Runtime, environment: ActorEnvironment) -> None:
        self._runtime = runtime
        self.environment = environment
        self.keys: Keys | None = None
        """None until the store has read the keys."""
        self.gossip: m.GossipReady | None = None
        """The port and addresses of the Gossip actor. None until that actor has started."""
        self.seen: tuple[str, ...] = ()
        """The addresses at which other members see this host."""

    @property
    def _keys(self) -> Keys:
        assert self.keys is not None, "all other actors start after the store"
        return self.keys

    @property
    def _own(self) -> NodeKey:
        return node_key(self._keys.identity)

    @property
    def _gossip(self) -> m.GossipReady:
        # Before Gossip has started, no mesh is started, but interfaces of an earlier daemon are still removed.
        return self.gossip or m.GossipReady(0, ())

    def make_daemon_actor(self, role: ActorKind) -> Actor:
        runtime, environment = self._runtime, self.environment
        if role is ActorKind.STORE:
            return StoreActor(runtime, environment.open_disk)
        if role is ActorKind.ROUTING:
            return environment.routing(
                runtime, "", RoutingTable(self._own, environment.settings.routes, runtime.wall, environment.verifier())
            )
        makers = {
            ActorKind.GOSSIP: environment.gossip,
            ActorKind.CONTROL: environment.control,
            **environment.optional(),
        }
        return makers[role](self._keys)

    def make_cores(self, stored: StoredMesh, origin: Origin, token: Token | None) -> Iterator[Actor]:
        """All actors of a mesh but its Device actor."""
        runtime, mesh = self._runtime, stored.id
        yield self._paths(mesh)
        yield CoreActor(runtime, mesh, self._membership(stored), ActorKind.MEMBERSHIP)
        yield CoreActor(runtime, mesh, self._heartbeat(mesh), ActorKind.HEARTBEAT)
        yield CoreActor(runtime, mesh, self._mesh(stored, origin, token), ActorKind.MESH)

    def make_device(self, stored: StoredMesh, ports: tuple[int, ...]) -> DeviceActor:
        """`ports`: the UDP ports to try in turn."""
        settings, environment = self.environment.settings, self.environment
        configured = self._device_configured(stored)
        spec = InterfaceSpec(
            stored.interface,
            stored.wireguard,
            stored.listen_port,
            settings.mtu,
            self._gossip_ports(),
            configured.behind,
        )
        device = DeviceSettings(ports, configured, settings.handshake_interval, stored.former, stored.worked)
        return environment.device(
            self._runtime, stored.id, self._own, spec, device, environment.open_backend, environment.underlay()
        )

    def configured(self, stored: StoredMesh) -> tuple[m.SelfConfigured, m.DeviceConfigured]:
        """The new settings for a mesh whose actors were started with other ones."""
        return self.self_configured(stored.id), self._device_configured(stored)

    def self_configured(self, mesh: str) -> m.SelfConfigured:
        own = self._mesh_settings()
        return m.SelfConfigured(mesh, own.name, own.gossip, own.keepalive, own.provisional, own.role)

    def _device_configured(self, stored: StoredMesh) -> m.DeviceConfigured:
        settings = self.environment.settings
        variables = {"SMEG_MESH": stored.name, "SMEG_MESH_ID": stored.id, "SMEG_NODE": settings.name}
        return m.DeviceConfigured(
            stored.id,
            settings.mtu,
            settings.keepalive,
            Mode(settings.forwarding),
            settings.routes.of(stored.id, stored.name).bridge,
            bool(settings.routes.behind),
            replace(settings.hooks.of(stored.id, stored.name), variables=variables),
            tuple(sorted(settings.routes.behind)),
            settings.packet_filter == "manage",
        )

    def _membership(self, stored: StoredMesh) -> Membership:
        runtime, keys, interval = self._runtime, self._keys, self.environment.settings.repair_interval
        ledger, random = self.environment.ledger(stored.id), runtime.random(f"membership@{stored.id}")
        return Membership(
            stored.id, self._own, keys.identity, keys.curve, ledger, random, runtime.wall, interval, stored.documents
        )

    def _heartbeat(self, mesh: str) -> Heartbeat:
        settings = self.environment.settings
        detection = Detection(
            settings.heartbeat_interval, settings.suspect_after, settings.restart_grace, settings.fast_detection
        )
        return Heartbeat(mesh, self._own, detection, self._runtime.random(f"heartbeat@{mesh}"))

    def _paths(self, mesh: str) -> PathsActor:
        runtime, identity, environment = self._runtime, self._keys.identity, self.environment
        random, preshared = runtime.random(f"paths@{mesh}"), environment.settings.preshared_keys
        core = Paths(mesh, self._own, identity, random, runtime.wall, runtime.entropy, preshared, environment.ml_kem)
        return PathsActor(runtime, mesh, core)

    def _mesh(self, stored: StoredMesh, origin: Origin, token: Token | None) -> Mesh:
        runtime = self._runtime
        verifier, random = self.environment.verifier(), runtime.random(f"mesh@{stored.id}")
        return Mesh(
            stored, origin, self._keys, self._mesh_settings(), verifier, random, runtime.entropy, runtime.wall, token
        )

    def _mesh_settings(self) -> MeshSettings:
        settings = self.environment.settings
        asks = settings.ip_discovery == "peers" and not settings.public_endpoints
        found = tuple(PublicEndpoint(each) for each in (*(self.seen if asks else ()), *self._gossip.addresses))
        public = settings.public_endpoints or found
        gossip = tuple(Endpoint(each.host, each.port or self._gossip.port) for each in public)
        # Either no other member has said where it sees this host, or the router may still open ports.
        provisional = (asks and not self.seen) or self.environment.port_mapping is not None
        role = RoleSetting(settings.role)
        if role is RoleSetting.AUTO and settings.routes.leads_on:
            # A client forwards nothing, but this node is configured to forward packets.
            role = RoleSetting.PEER
        return MeshSettings(settings.name, role, gossip, settings.keepalive, provisional)

    def _gossip_ports(self) -> tuple[int, ...]:
        """The gossip port of this node, and the default port, which members have that did not choose one."""
        return tuple(sorted({self._gossip.port, DEFAULT_GOSSIP_PORT} - {0}))
