"""Makes the actors of one mesh from what is known of the mesh.

Nothing else is made or decided here. `Node` starts and stops the actors.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from actors.address import Role
from actors.base import Actor
from actors.cast import Cast
from actors.device import DeviceActor, DeviceSettings
from actors.heartbeat import HeartbeatActor
from actors.membership import MembershipActor
from actors.mesh import MeshActor
from actors.meshes import MAX_MESHES, MeshEntry
from actors.paths import PathsActor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.config.values import PublicEndpoint
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import node_key
from smeg.liveness.core import Heartbeat
from smeg.liveness.detection import Detection
from smeg.local.core import Mesh
from smeg.local.settings import Keys, MeshSettings, Wish
from smeg.membership.core import Membership
from smeg.model.device import InterfaceSpec
from smeg.model.forwarding import Mode
from smeg.model.stored import StoredMesh
from smeg.paths.core import Paths

PORTS_TRIED = 16
DEFAULT_GOSSIP_PORT = 51800
"""The default of the configuration."""


class MeshGroup:
    """Makes the actors of meshes for one daemon, from its keys and from the port and addresses of its Gossip actor."""

    def __init__(
        self, runtime: Runtime, cast: Cast, keys: Keys, underlay: m.GossipReady, seen: tuple[str, ...] = ()
    ) -> None:
        """`seen`: the addresses at which other members see this host."""
        self._runtime = runtime
        self._cast = cast
        self._keys = keys
        self._own = node_key(keys.identity)
        self._underlay = underlay
        self._seen = seen

    def make(self, role: Role, entry: MeshEntry, others: Iterable[MeshEntry]) -> Actor:
        """Makes the actor of a mesh that has this role. `others`: meshes whose ports are taken."""
        match role:
            case Role.DEVICE:
                return self._device(entry, others)
            case Role.PATHS:
                return self._paths(entry.stored.id)
            case Role.MEMBERSHIP:
                return self._membership(entry.stored)
            case Role.HEARTBEAT:
                return self._heartbeat(entry.stored.id)
            case Role.MESH:
                return self._mesh(entry)
        raise AssertionError(f"{role} is no actor of a mesh")

    def _device(self, entry: MeshEntry, others: Iterable[MeshEntry]) -> DeviceActor:
        stored, settings, cast = entry.stored, self._cast.settings, self._cast
        configured = self._device_configured(stored)
        spec = InterfaceSpec(
            stored.interface,
            stored.wireguard,
            stored.listen_port,
            settings.mtu,
            self._gossip_ports(),
            configured.behind,
        )
        ports = self._ports(stored, others)
        # Another mesh may start before this interface has its port, and then tries a different one.
        entry.port = ports[0]
        device = DeviceSettings(ports, configured, settings.handshake_interval, stored.former, stored.worked)
        return cast.device(self._runtime, stored.id, self._own, spec, device, cast.open_backend, cast.underlay())

    def configured(self, stored: StoredMesh) -> tuple[m.SelfConfigured, m.DeviceConfigured]:
        """The new settings for a mesh whose actors were started with other ones."""
        return self.self_configured(stored.id), self._device_configured(stored)

    def self_configured(self, mesh: str) -> m.SelfConfigured:
        about = self._about()
        return m.SelfConfigured(mesh, about.name, about.gossip, about.keepalive, about.provisional, about.role)

    def _device_configured(self, stored: StoredMesh) -> m.DeviceConfigured:
        settings = self._cast.settings
        variables = {"SMEG_MESH": stored.name, "SMEG_MESH_ID": stored.id, "SMEG_NODE": settings.name}
        return m.DeviceConfigured(
            stored.id,
            settings.mtu,
            settings.keepalive,
            Mode(settings.forwarding),
            settings.routes.of(stored.id, stored.name).bridge,
            bool(settings.routes.behind),
            replace(settings.hooks.of(stored.id, stored.name), told=variables),
            tuple(sorted(settings.routes.behind)),
            settings.packet_filter == "manage",
        )

    def _membership(self, stored: StoredMesh) -> MembershipActor:
        runtime, keys, interval = self._runtime, self._keys, self._cast.settings.repair_interval
        ledger, random = self._cast.ledger(stored.id), runtime.random(f"membership@{stored.id}")
        core = Membership(
            stored.id, self._own, keys.identity, keys.curve, ledger, random, runtime.wall, interval, stored.documents
        )
        return MembershipActor(runtime, stored.id, core)

    def _heartbeat(self, mesh: str) -> HeartbeatActor:
        settings = self._cast.settings
        detection = Detection(
            settings.heartbeat_interval, settings.suspect_after, settings.restart_grace, settings.fast_detection
        )
        core = Heartbeat(mesh, self._own, detection, self._runtime.random(f"heartbeat@{mesh}"))
        return HeartbeatActor(self._runtime, mesh, core)

    def _paths(self, mesh: str) -> PathsActor:
        runtime, identity, cast = self._runtime, self._keys.identity, self._cast
        random, preshared = runtime.random(f"paths@{mesh}"), cast.settings.preshared_keys
        core = Paths(mesh, self._own, identity, random, runtime.wall, runtime.entropy, preshared, cast.ml_kem)
        return PathsActor(runtime, mesh, core)

    def _mesh(self, entry: MeshEntry) -> MeshActor:
        runtime, stored = self._runtime, entry.stored
        verifier, random = self._cast.verifier(), runtime.random(f"mesh@{stored.id}")
        core = Mesh(
            stored,
            entry.origin,
            self._keys,
            self._about(),
            verifier,
            random,
            runtime.entropy,
            runtime.wall,
            entry.token,
        )
        return MeshActor(runtime, stored.id, core)

    def _about(self) -> MeshSettings:
        settings = self._cast.settings
        asks = settings.ip_discovery == "peers" and not settings.public_endpoints
        found = tuple(PublicEndpoint(each) for each in (*(self._seen if asks else ()), *self._underlay.addresses))
        public = settings.public_endpoints or found
        gossip = tuple(Endpoint(each.host, each.port or self._underlay.port) for each in public)
        # Either no other member has said where it sees this host, or the router may still open ports.
        provisional = (asks and not self._seen) or self._cast.port_mapping is not None
        role = Wish(settings.role)
        if role is Wish.AUTO and settings.routes.leads_on:
            # A client forwards nothing, but this node is configured to forward packets.
            role = Wish.PEER
        return MeshSettings(settings.name, role, gossip, settings.keepalive, provisional)

    def _gossip_ports(self) -> tuple[int, ...]:
        """The gossip port of this node, and the default port, which members have that did not choose one."""
        return tuple(sorted({self._underlay.port, DEFAULT_GOSSIP_PORT} - {0}))

    def _ports(self, stored: StoredMesh, others: Iterable[MeshEntry]) -> tuple[int, ...]:
        """The ports to try until one is free. A known mesh has a port of its own, and takes another only while that is
        in use."""
        former = _former_port(stored)
        own = (stored.listen_port,) if stored.listen_port not in (0, former) else ()
        base = self._cast.settings.wireguard_port
        taken = {former, *own}
        for other in others:
            if other.stored.id != stored.id:
                taken |= {other.port, other.stored.listen_port, _former_port(other.stored)}
        found = [port for port in range(base, min(base + MAX_MESHES + PORTS_TRIED, 65536)) if port not in taken]
        return (*own, *found[:PORTS_TRIED]) if base else (*own, 0)


def _former_port(stored: StoredMesh) -> int:
    """The UDP port on which the interface with the mesh's previous key still listens; 0 for none."""
    return stored.former.port if stored.former is not None else 0
