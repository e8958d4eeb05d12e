"""Defines the publish-subscribe table that routes each message type to the actors that listen to it.

An actor emits a message without knowing the receivers. An `ActorRegistry` has the addresses of all running actors. The
Node actor broadcasts a new one whenever an actor starts, fails or is told to stop.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from actors.runtimes.address import ActorKind, Address
from smeg import messages as m
from smeg.core import Message

Slot = tuple[ActorKind, str]
"""An actor's identity across restarts: its kind, and its mesh id, which is empty for daemon-wide actors."""

MESH_ACTORS = (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.MEMBERSHIP, ActorKind.HEARTBEAT, ActorKind.MESH)
"""The actors that every mesh has, in the order in which they are started."""

_ZONE_LISTENERS = (ActorKind.DNS, ActorKind.HOSTS, ActorKind.EXIT_DNS, ActorKind.CONTAINER_DNS)
"""The actors that keep a copy of the meshes' DNS zone."""
NAME_SERVICES = (ActorKind.DNS, ActorKind.HOSTS)
"""The actors that provide name resolution to this host."""

LISTENERS: Mapping[type[Message], tuple[ActorKind, ...]] = {
    m.SendMember: (ActorKind.GOSSIP,),
    m.Spread: (ActorKind.GOSSIP,),
    m.CatchUp: (ActorKind.GOSSIP,),
    m.OverloadChanged: (ActorKind.CONTROL, ActorKind.MEMBERSHIP),
    m.PeerLagChanged: (ActorKind.MESH, ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS),
    m.CaughtUp: (ActorKind.HEARTBEAT,),
    m.HeartbeatsReceived: (ActorKind.HEARTBEAT,),
    m.SendNonMember: (ActorKind.GOSSIP,),
    m.SendToKeyHolders: (ActorKind.GOSSIP,),
    m.DuplicateCheckContacts: (ActorKind.NODE,),
    m.DuplicatePaused: (ActorKind.MESH, ActorKind.WIREGUARD_DEVICE),
    m.DuplicateWasRestored: (ActorKind.MESH,),
    m.Dial: (ActorKind.GOSSIP,),
    m.QueryKeys: (ActorKind.GOSSIP,),
    m.KeyQueried: (ActorKind.MESH,),
    m.ListenAt: (ActorKind.GOSSIP,),
    m.MembersFoundAt: (ActorKind.GOSSIP, ActorKind.WIREGUARD_DEVICE, ActorKind.CONTROL),
    m.DialBack: (ActorKind.GOSSIP,),
    m.DialledBack: (ActorKind.MESH,),
    m.PortsMapped: (ActorKind.MESH,),
    m.DialBacksExpected: (ActorKind.WIREGUARD_DEVICE,),
    m.MembersChanged: (ActorKind.HEARTBEAT, ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.GOSSIP),
    m.FactsChanged: (
        ActorKind.ROUTING,
        # Control comes before Mesh, whose answer to `new-mesh` or `join-mesh` must not overtake the members.
        ActorKind.CONTROL,
        ActorKind.MESH,
        ActorKind.HOST,
        ActorKind.RULES,
        *_ZONE_LISTENERS,
    ),
    m.LivenessChanged: (
        ActorKind.MEMBERSHIP,
        ActorKind.ROUTING,
        ActorKind.WIREGUARD_DEVICE,
        ActorKind.PATHS,
        ActorKind.MESH,
        ActorKind.CONTROL,
        *_ZONE_LISTENERS,
    ),
    m.TunnelsPolled: (ActorKind.PATHS, ActorKind.MESH, ActorKind.ROUTING),
    m.PathStates: (ActorKind.CONTROL,),
    m.PathsChanged: (ActorKind.WIREGUARD_DEVICE, ActorKind.MESH, ActorKind.GOSSIP),
    m.TcpTunnels: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS),
    m.PairLeftRelay: (ActorKind.WIREGUARD_DEVICE,),
    m.DeadSinceChanged: (ActorKind.CONTROL,),
    m.IsolationChanged: (ActorKind.CONTROL, ActorKind.GOSSIP, ActorKind.PATHS),
    m.PeersDialled: (ActorKind.CONTROL,),
    m.FirstContact: (ActorKind.CONTROL, ActorKind.MESH),
    m.EpochSeen: (ActorKind.CONTROL,),
    m.ReplicasCompared: (ActorKind.CONTROL,),
    m.DetectionTimes: (ActorKind.CONTROL,),
    m.MonitoredMembers: (ActorKind.GOSSIP, ActorKind.MESH),
    m.LinkRefused: (ActorKind.HEARTBEAT,),
    m.LinkSilent: (ActorKind.HEARTBEAT,),
    m.LinkRestored: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.MESH, ActorKind.NODE),
    m.DigestChanged: (ActorKind.HEARTBEAT, ActorKind.CONTROL),
    m.RoleReason: (ActorKind.CONTROL,),
    m.RecordUpkeep: (ActorKind.MESH,),
    m.DateChanged: (ActorKind.MESH,),
    m.DigestDiffers: (ActorKind.MEMBERSHIP,),
    m.DevicesServed: (ActorKind.NODE, ActorKind.EXIT_DNS, ActorKind.WIREGUARD_DEVICE, ActorKind.HOST),
    m.DevicesSeen: (ActorKind.MESH,),
    m.AdvertisementsChanged: (ActorKind.MESH, ActorKind.CONTROL, ActorKind.EXIT_DNS),
    m.OwnCertificates: (ActorKind.ROUTING, ActorKind.CONTROL),
    m.Reconfigured: (ActorKind.ROUTING, ActorKind.CONTROL),
    m.SelfConfigured: (ActorKind.MESH,),
    m.RulesEnforced: (ActorKind.MESH,),
    m.HistoryAsked: (ActorKind.MEMBERSHIP,),
    m.DocumentsLost: (ActorKind.MEMBERSHIP,),
    m.HistoryKnown: (ActorKind.MESH,),
    m.InterfaceConfigured: (ActorKind.WIREGUARD_DEVICE,),
    m.RoutesChanged: (ActorKind.WIREGUARD_DEVICE, ActorKind.MESH, ActorKind.CONTROL, ActorKind.HOST, *_ZONE_LISTENERS),
    m.ForwardingNeeded: (ActorKind.HOST,),
    m.FilterWanted: (ActorKind.HOST,),
    m.FilterLoaded: (ActorKind.RULES,),
    m.InterfaceFirewalled: (ActorKind.WIREGUARD_DEVICE,),
    m.AdvertisementsChecked: (ActorKind.ROUTING,),
    m.ExitDegraded: (ActorKind.ROUTING,),
    m.DnsDeniedNetworks: (ActorKind.EXIT_DNS,),
    m.ExitDnsServed: (ActorKind.HOST,),
    m.Ipv4Routed: (ActorKind.DNS, ActorKind.CONTAINER_DNS),
    m.DeviceServices: (ActorKind.NODE, ActorKind.EXIT_DNS),
    m.ContainerBridges: (ActorKind.CONTAINER_DNS,),
    m.UplinkChanged: (ActorKind.ROUTING, ActorKind.CONTROL),
    m.NetworksLost: (ActorKind.ROUTING, ActorKind.CONTROL),
    m.DomainsAccepted: (ActorKind.CONTROL, *_ZONE_LISTENERS),
    m.DomainsApplied: (ActorKind.CONTROL,),
    m.DnsRecordsApplied: (ActorKind.CONTROL,),
    m.DnsServed: (ActorKind.CONTROL,),
    m.ResolvedAvoided: (ActorKind.NODE, ActorKind.CONTROL),
    m.ShortNamesDecided: (ActorKind.CONTROL, ActorKind.CONTAINER_DNS),
    m.MetricsServed: (ActorKind.CONTROL,),
    m.MetricsAsked: (ActorKind.CONTROL,),
    m.MetricsPage: (ActorKind.METRICS,),
    m.InterfaceReady: (
        ActorKind.NODE,
        ActorKind.MESH,
        ActorKind.GOSSIP,
        ActorKind.CONTROL,
        ActorKind.PORT_MAPPING,
        ActorKind.HOST,
        ActorKind.EXIT_DNS,
        ActorKind.RULES,
    ),
    m.InterfaceApplied: (ActorKind.PATHS, ActorKind.CONTROL),
    m.InterfaceFailed: (ActorKind.MESH, ActorKind.CONTROL),
    m.EndpointsWorked: (ActorKind.STORE,),
    m.PeerStatsNeeded: (ActorKind.WIREGUARD_DEVICE,),
    m.HostProbeNeeded: (ActorKind.WIREGUARD_DEVICE,),
    m.PeerHeartbeatMissed: (ActorKind.WIREGUARD_DEVICE,),
    m.HostProbeAnswered: (ActorKind.HEARTBEAT,),
    m.PeerStatsRead: (ActorKind.PATHS, ActorKind.CONTROL),
    m.TunnelsUsed: (ActorKind.PATHS,),
    m.PathsInherited: (ActorKind.PATHS,),
    m.PathsMeasured: (ActorKind.PATHS, ActorKind.CONTROL),
    m.Ipv4MtusChanged: (ActorKind.HOST,),
    m.PresharedWanted: (ActorKind.WIREGUARD_DEVICE,),
    m.PresharedApplied: (ActorKind.PATHS,),
    m.PresharedKeys: (ActorKind.CONTROL,),
    m.SendTestStep: (ActorKind.PATHS,),
    m.TestStepReceived: (ActorKind.WIREGUARD_DEVICE,),
    m.TunnelSuspected: (ActorKind.WIREGUARD_DEVICE,),
    m.RestartTunnel: (ActorKind.WIREGUARD_DEVICE,),
    m.ProblemsChanged: (ActorKind.CONTROL,),
    m.DocumentsLearned: (ActorKind.STORE,),
    m.SaveMesh: (ActorKind.STORE,),
    m.SaveOwn: (ActorKind.STORE,),
    m.SaveManifest: (ActorKind.STORE,),
    m.ForgetMesh: (ActorKind.STORE,),
    m.LoadMesh: (ActorKind.STORE,),
    m.SetStateAside: (ActorKind.STORE,),
    m.StateSetAside: (ActorKind.NODE,),
    m.TakeBackup: (ActorKind.STORE,),
    m.NoteBackup: (ActorKind.STORE,),
    m.NoteExport: (ActorKind.STORE,),
    m.KeysWithoutBackup: (ActorKind.CONTROL,),
    m.Loaded: (ActorKind.NODE,),
    m.MeshLoaded: (ActorKind.NODE,),
    m.MeshForgotten: (ActorKind.NODE,),
    m.DiskFailed: (ActorKind.NODE,),
    m.Saved: (ActorKind.MESH,),
    m.SaveFailed: (ActorKind.MESH,),
    m.Publish: (ActorKind.MEMBERSHIP,),
    m.Published: (ActorKind.MESH,),
    m.MayAdmit: (ActorKind.MEMBERSHIP,),
    m.MeshStarted: (
        ActorKind.NODE,
        ActorKind.CONTROL,
        ActorKind.ROUTING,
        ActorKind.RULES,
        ActorKind.HOST,
        *_ZONE_LISTENERS,
    ),
    m.MeshStopped: (
        ActorKind.NODE,
        ActorKind.CONTROL,
        ActorKind.ROUTING,
        ActorKind.GOSSIP,
        ActorKind.PORT_MAPPING,
        ActorKind.HOST,
        ActorKind.EXIT_DNS,
        ActorKind.CONTAINER_DNS,
        ActorKind.RULES,
        *NAME_SERVICES,
    ),
    m.MeshAnnounced: (ActorKind.CONTROL,),
    m.MeshRekeyed: (ActorKind.NODE,),
    m.Request: (ActorKind.NODE,),
    m.Reply: (ActorKind.CONTROL,),
    m.SupervisorReport: (ActorKind.CONTROL,),
    m.GossipReady: (ActorKind.NODE, ActorKind.CONTROL, ActorKind.PORT_MAPPING, ActorKind.HOST, ActorKind.RULES),
    m.AddressesFound: (ActorKind.NODE, ActorKind.PORT_MAPPING),
    m.SleptOrMoved: (
        ActorKind.CONTROL,
        ActorKind.MEMBERSHIP,
        ActorKind.DNS,
        ActorKind.EXIT_DNS,
        ActorKind.CONTAINER_DNS,
        ActorKind.HEARTBEAT,
        ActorKind.WIREGUARD_DEVICE,
        ActorKind.PATHS,
        ActorKind.HOST,
    ),
    m.ControlReady: (ActorKind.NODE,),
    m.GossipCounted: (ActorKind.CONTROL,),
    m.LinkFailed: (ActorKind.MESH, ActorKind.CONTROL),
    m.ContactReached: (ActorKind.MESH,),
    m.LinkAccepted: (ActorKind.MESH,),
    m.RttsMeasured: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.HEARTBEAT, ActorKind.MESH),
    m.HostsReached: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS),
}

BY_CHANNEL: Mapping[m.Channel, ActorKind] = {
    m.Channel.MEMBERSHIP: ActorKind.MEMBERSHIP,
    m.Channel.HEARTBEAT: ActorKind.HEARTBEAT,
    m.Channel.PATHS: ActorKind.PATHS,
    m.Channel.DIAL_BACK: ActorKind.MESH,
    m.Channel.JOIN: ActorKind.MEMBERSHIP,
    m.Channel.WELCOME: ActorKind.MESH,
    m.Channel.TWINS: ActorKind.NODE,  # Duplicate identity detection.
}

STATES = frozenset(
    {
        m.MembersChanged,
        m.LivenessChanged,
        m.DeadSinceChanged,
        m.FirstContact,
        m.IsolationChanged,
        m.PeersDialled,
        m.CatchUp,
        m.OverloadChanged,
        m.PeerLagChanged,
        m.MonitoredMembers,
        m.DuplicateCheckContacts,
        m.DigestChanged,
        m.RoleReason,
        m.ReplicasCompared,
        m.RoutesChanged,
        m.TunnelsPolled,
        m.PathsChanged,
        m.PathStates,
        m.TcpTunnels,
        m.HostsReached,
        m.MembersFoundAt,
        m.RttsMeasured,
        m.PathsMeasured,
        m.Ipv4MtusChanged,
        m.PresharedWanted,
        m.PresharedApplied,
        m.PresharedKeys,
        m.DevicesServed,
        m.DevicesSeen,
        m.FactsChanged,
        m.RulesEnforced,
        m.AdvertisementsChanged,
        m.OwnCertificates,
        m.ForwardingNeeded,
        m.FilterWanted,
        m.InterfaceFirewalled,
        m.AdvertisementsChecked,
        m.ExitDegraded,
        m.DnsDeniedNetworks,
        m.ExitDnsServed,
        m.Ipv4Routed,
        m.DeviceServices,
        m.ContainerBridges,
        m.UplinkChanged,
        m.NetworksLost,
        m.DomainsAccepted,
        m.DomainsApplied,
        m.DnsRecordsApplied,
        m.DnsServed,
        m.ResolvedAvoided,
        m.ShortNamesDecided,
        m.MetricsServed,
        m.InterfaceReady,
        m.InterfaceApplied,
        m.ProblemsChanged,
        m.SupervisorReport,
        m.MeshStarted,
        m.GossipReady,
        m.PortsMapped,
        m.KeysWithoutBackup,
        m.GossipCounted,
        m.EpochSeen,
        m.DialBacksExpected,
        m.AddressesFound,
    }
)
"""State messages, which describe something completely. An actor may emit one as often as it likes: it is sent only if
it has changed, and is replayed to a restarted receiver. No inbox drops one (`inbox.py`)."""
ALWAYS_SENT_STATES = frozenset(
    {m.MembersChanged, m.FactsChanged, m.InterfaceApplied, m.InterfaceReady, m.PathsChanged, m.CatchUp}
)
"""States that are sent even if unchanged. The first three grow with the mesh, so comparing them would cost too much.
For the others, a repetition has a meaning: the interface was reopened, or another reply is needed."""

StateKey = tuple[type[Message], str, str]


def state_key(state: Message) -> StateKey:
    """A state supersedes earlier states with this key: type, mesh, and `source` (if several actors send the type)."""
    return type(state), getattr(state, "mesh", ""), getattr(state, "source", "")


def short_name(slot: Slot) -> str:
    """The name of an actor in `status` and in the metrics."""
    kind, mesh = slot
    return f"{kind.value}@{mesh[:8]}" if mesh else kind.value


@dataclass(frozen=True, slots=True)
class ActorRegistry:
    """The addresses of all running actors. A higher version supersedes a lower one."""

    version: int
    slots: Mapping[Slot, Address] = field(repr=False)
    _cache: dict[tuple[object, ...], tuple[Address, ...]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    """The results of `addresses`, by everything that they depend on."""

    def listeners(self, message: Message) -> list[Slot]:
        """The slots that listen to `message`, in table order. A message without a mesh goes to all meshes."""
        meshes = [message.mesh] if hasattr(message, "mesh") else sorted({mesh for _, mesh in self.slots if mesh})
        kinds = (BY_CHANNEL[message.channel],) if isinstance(message, m.Received) else LISTENERS[type(message)]
        return [(kind, mesh) for kind in kinds for mesh in (meshes if kind in MESH_ACTORS else [""])]

    def addresses(self, message: Message) -> tuple[Address, ...]:
        channel = message.channel if isinstance(message, m.Received) else None
        # `SaveMesh` has the whole mesh instead of its id.
        mesh = "" if isinstance(message, m.SaveMesh) else getattr(message, "mesh", "")
        key = (type(message), mesh, channel)
        found = self._cache.get(key)
        if found is None:
            found = self._cache[key] = tuple(self.slots[slot] for slot in self.listeners(message) if slot in self.slots)
        return found
