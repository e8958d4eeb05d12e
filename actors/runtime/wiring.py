"""Defines the publish-subscribe table that routes each message type to the actors that listen to it.

The Node actor broadcasts a new `ActorRegistry` whenever an actor starts, fails or is told to stop.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from actors.runtime.address import ActorKind, Address
from smeg import messages as m

Slot = tuple[ActorKind, str]
"""An actor's identity across restarts: its kind, and its mesh id, which is empty for daemon-wide actors."""

MESH_ACTORS = (
    ActorKind.WIREGUARD_DEVICE,
    ActorKind.PATHS,
    ActorKind.MEMBERSHIP,
    ActorKind.HEARTBEAT,
    ActorKind.MESH,
    ActorKind.RELAY,
)
"""The actors that every mesh has, in the order in which they are started."""

_ZONE_LISTENERS = (ActorKind.DNS, ActorKind.ETC_HOSTS, ActorKind.EXIT_DNS, ActorKind.CONTAINER_DNS, ActorKind.USERSPACE)
"""The actors that keep a copy of the meshes' DNS zone."""
NAME_SERVICES = (ActorKind.DNS, ActorKind.ETC_HOSTS)
"""The actors that provide name resolution to this host."""

LISTENERS: Mapping[type, tuple[ActorKind, ...]] = {
    m.AddressesFound: (ActorKind.NODE, ActorKind.PORT_MAPPING),
    m.AdminRequest: (ActorKind.CONTROL,),
    m.AdvertisementsChanged: (ActorKind.MESH, ActorKind.CONTROL, ActorKind.EXIT_DNS),
    m.AdvertisementsChecked: (ActorKind.ROUTING,),
    m.CatchUp: (ActorKind.GOSSIP,),
    m.CaughtUp: (ActorKind.HEARTBEAT,),
    m.CodeBoxes: (ActorKind.GOSSIP,),
    m.ComparisonsWanted: (ActorKind.WIREGUARD_DEVICE,),
    m.ConfinementChecked: (ActorKind.WIREGUARD_DEVICE,),
    m.ConfinementWanted: (ActorKind.HOST,),
    m.ConnectionLogWanted: (ActorKind.HOST,),
    m.ConnectionsAsked: (ActorKind.HOST,),
    m.ConnectionsRead: (ActorKind.CONTROL,),
    m.ContactReached: (ActorKind.MESH,),
    m.ContainerBridges: (ActorKind.CONTAINER_DNS,),
    m.ControlReady: (ActorKind.NODE,),
    m.DateChanged: (ActorKind.MESH,),
    m.DeadSinceChanged: (ActorKind.CONTROL,),
    m.DetectionTimes: (ActorKind.CONTROL,),
    m.DeviceServices: (ActorKind.NODE, ActorKind.EXIT_DNS),
    m.DevicesSeen: (ActorKind.MESH,),
    m.DevicesServed: (ActorKind.NODE, ActorKind.EXIT_DNS, ActorKind.WIREGUARD_DEVICE, ActorKind.HOST),
    m.Dial: (ActorKind.GOSSIP,),
    m.DialBack: (ActorKind.GOSSIP,),
    m.DialBacksExpected: (ActorKind.WIREGUARD_DEVICE,),
    m.DialledBack: (ActorKind.MESH,),
    m.DigestChanged: (ActorKind.HEARTBEAT, ActorKind.CONTROL),
    m.DigestDiffers: (ActorKind.MEMBERSHIP,),
    m.DamageChanged: (ActorKind.NODE,),
    m.DiskFailed: (ActorKind.NODE,),
    m.DnsDeniedNetworks: (ActorKind.EXIT_DNS,),
    m.DnsRecordsApplied: (ActorKind.CONTROL,),
    m.DnsServed: (ActorKind.CONTROL,),
    m.DocumentsLearned: (ActorKind.STORE,),
    m.DocumentsLost: (ActorKind.MEMBERSHIP,),
    m.DomainsAccepted: (ActorKind.CONTROL, *_ZONE_LISTENERS),
    m.DomainsApplied: (ActorKind.CONTROL,),
    m.DryRunAsked: (ActorKind.ROUTING,),
    m.DryRunDone: (ActorKind.CONTROL,),
    m.DuplicateCheckContacts: (ActorKind.NODE,),
    m.DuplicatePaused: (ActorKind.MESH, ActorKind.WIREGUARD_DEVICE),
    m.DuplicateWasRestored: (ActorKind.MESH,),
    m.EndpointsNeeded: (ActorKind.WIREGUARD_DEVICE,),
    m.EndpointsRead: (ActorKind.RELAY, ActorKind.PATHS),
    m.EndpointsWorked: (ActorKind.STORE,),
    m.EpochSeen: (ActorKind.CONTROL,),  # A new round of liveness confirmations.
    m.ExitDegraded: (ActorKind.ROUTING,),
    m.ExitDnsServed: (ActorKind.HOST,),
    m.FactsChanged: (
        ActorKind.ROUTING,
        # Control comes before Mesh, whose answer to `new-mesh` or `join-mesh` must not overtake the members.
        ActorKind.CONTROL,
        ActorKind.MESH,
        ActorKind.HOST,
        ActorKind.RULES,
        ActorKind.NOTIFY,
        *_ZONE_LISTENERS,
    ),
    m.FilterLoaded: (ActorKind.RULES,),
    m.FilterWanted: (ActorKind.HOST,),
    m.FirstContact: (ActorKind.CONTROL, ActorKind.MESH),
    m.ForgetMesh: (ActorKind.STORE,),
    m.ForwardingNeeded: (ActorKind.HOST,),
    m.GossipCounted: (ActorKind.CONTROL,),
    m.GossipReady: (ActorKind.NODE, ActorKind.CONTROL, ActorKind.PORT_MAPPING, ActorKind.HOST, ActorKind.RULES),
    m.HeartbeatsReceived: (ActorKind.HEARTBEAT,),
    m.HistoryAsked: (ActorKind.MEMBERSHIP,),
    m.HistoryKnown: (ActorKind.MESH,),
    m.HostProbeAnswered: (ActorKind.HEARTBEAT,),
    m.HostProbeNeeded: (ActorKind.WIREGUARD_DEVICE,),
    m.HostsReached: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS),
    m.InterfaceApplied: (ActorKind.PATHS, ActorKind.CONTROL),
    m.InterfaceConfigured: (ActorKind.WIREGUARD_DEVICE,),
    m.InterfaceFailed: (ActorKind.MESH, ActorKind.CONTROL),
    m.InterfaceReady: (
        ActorKind.NODE,
        ActorKind.MESH,
        ActorKind.GOSSIP,
        ActorKind.CONTROL,
        ActorKind.PORT_MAPPING,
        ActorKind.HOST,
        ActorKind.EXIT_DNS,
        ActorKind.RULES,
        ActorKind.USERSPACE,
    ),
    m.Ipv4MtusChanged: (ActorKind.HOST, ActorKind.USERSPACE),
    m.Ipv4Routed: (ActorKind.DNS, ActorKind.CONTAINER_DNS, ActorKind.CONTROL),
    m.IsolationChanged: (ActorKind.CONTROL, ActorKind.GOSSIP, ActorKind.PATHS, ActorKind.NOTIFY),
    m.KeyQueried: (ActorKind.MESH,),
    m.KeysWithoutBackup: (ActorKind.CONTROL,),
    m.LinkAccepted: (ActorKind.MESH,),
    m.LinkFailed: (ActorKind.MESH, ActorKind.CONTROL),
    m.LinkRefused: (ActorKind.HEARTBEAT,),
    m.LinkRestored: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.MESH, ActorKind.NODE),
    m.LinkSilent: (ActorKind.HEARTBEAT,),
    m.ListenAt: (ActorKind.GOSSIP,),
    m.LansChecked: (ActorKind.ROUTING,),
    m.LivenessChanged: (
        ActorKind.GOSSIP,
        ActorKind.MEMBERSHIP,
        ActorKind.ROUTING,
        ActorKind.WIREGUARD_DEVICE,
        ActorKind.PATHS,
        ActorKind.MESH,
        ActorKind.CONTROL,
        ActorKind.NOTIFY,
        *_ZONE_LISTENERS,
    ),
    m.Loaded: (ActorKind.NODE,),
    m.LoadMesh: (ActorKind.STORE,),
    m.MayAdmit: (ActorKind.MEMBERSHIP,),
    m.MembersChanged: (
        ActorKind.HEARTBEAT,
        ActorKind.WIREGUARD_DEVICE,
        ActorKind.PATHS,
        ActorKind.GOSSIP,
        ActorKind.RELAY,
    ),
    m.MembersFoundAt: (ActorKind.GOSSIP, ActorKind.WIREGUARD_DEVICE, ActorKind.CONTROL),
    m.MeshAnnounced: (ActorKind.CONTROL,),
    m.MeshForgotten: (ActorKind.NODE,),
    m.MeshLoaded: (ActorKind.NODE,),
    m.MeshRekeyed: (ActorKind.NODE,),
    m.MeshSetUp: (ActorKind.NODE,),
    m.MeshStarted: (
        ActorKind.NODE,
        ActorKind.CONTROL,
        ActorKind.ROUTING,
        ActorKind.RULES,
        ActorKind.HOST,
        ActorKind.NOTIFY,
        ActorKind.METRICS,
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
        ActorKind.USERSPACE,
        ActorKind.NOTIFY,
        ActorKind.PROBER,
        *NAME_SERVICES,
    ),
    m.MetricsAsked: (ActorKind.CONTROL,),
    m.MetricsPage: (ActorKind.METRICS,),
    m.MetricsServed: (ActorKind.CONTROL,),
    m.MonitoredMembers: (ActorKind.GOSSIP, ActorKind.MESH),
    m.NetworksLost: (ActorKind.ROUTING,),
    m.NoteBackup: (ActorKind.STORE,),
    m.NoteExport: (ActorKind.STORE,),
    m.OverloadChanged: (ActorKind.CONTROL, ActorKind.MEMBERSHIP),
    m.OwnCertificates: (ActorKind.ROUTING,),
    m.PairLeftRelay: (ActorKind.RELAY,),
    m.PathsChanged: (ActorKind.WIREGUARD_DEVICE, ActorKind.MESH, ActorKind.GOSSIP),
    m.PathsInherited: (ActorKind.PATHS,),
    m.PathsMeasured: (ActorKind.PATHS, ActorKind.CONTROL),
    m.PathStates: (ActorKind.CONTROL,),
    m.PeerHeartbeatMissed: (ActorKind.WIREGUARD_DEVICE,),
    m.PeersMeasured: (ActorKind.MESH, ActorKind.CONTROL),
    m.PeerLagChanged: (ActorKind.MESH, ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS),
    m.PeersDialled: (ActorKind.CONTROL,),
    m.PeerStatsNeeded: (ActorKind.WIREGUARD_DEVICE,),
    m.PeerStatsRead: (ActorKind.PATHS, ActorKind.CONTROL),
    m.PortOpened: (ActorKind.RELAY,),
    m.PortsMapped: (ActorKind.MESH,),
    m.PresharedApplied: (ActorKind.PATHS,),
    m.PresharedKeyStatuses: (ActorKind.CONTROL,),
    m.PresharedWanted: (ActorKind.WIREGUARD_DEVICE,),
    m.ProblemsChanged: (ActorKind.CONTROL,),
    m.Publish: (ActorKind.MEMBERSHIP,),
    m.Published: (ActorKind.MESH,),
    m.QueryKeys: (ActorKind.GOSSIP,),
    m.Reconfigured: (ActorKind.ROUTING, ActorKind.CONTROL),
    m.RelayChoiceChanged: (ActorKind.CONTROL,),
    m.RelayCompared: (ActorKind.MESH,),
    m.RelayDecided: (ActorKind.CONTROL,),
    m.RelayingToProxies: (ActorKind.HOST,),
    m.RelayWatched: (ActorKind.MESH,),
    m.RenewRecord: (ActorKind.MESH,),
    m.ReplicasCompared: (ActorKind.CONTROL,),
    m.Reply: (ActorKind.CONTROL,),
    m.Request: (ActorKind.NODE,),
    m.ResolvedAvoided: (ActorKind.NODE, ActorKind.CONTROL),  # /etc/hosts replaces systemd-resolved.
    m.RestartTunnel: (ActorKind.WIREGUARD_DEVICE,),
    m.RoleReason: (ActorKind.CONTROL,),
    m.RoutePredicted: (ActorKind.HOST,),
    m.RoutersInherited: (ActorKind.ROUTING,),
    m.RoutesChanged: (ActorKind.WIREGUARD_DEVICE, ActorKind.MESH, ActorKind.CONTROL, ActorKind.HOST, *_ZONE_LISTENERS),
    m.RoutesDecided: (ActorKind.CONTROL,),
    m.RttsMeasured: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.HEARTBEAT, ActorKind.MESH),
    m.RulesEnforced: (ActorKind.MESH,),
    m.Saved: (ActorKind.MESH,),
    m.SaveFailed: (ActorKind.MESH,),
    m.SaveHoursAlone: (ActorKind.STORE,),
    m.SaveManifest: (ActorKind.STORE,),
    m.SaveMesh: (ActorKind.STORE,),
    m.SaveOwn: (ActorKind.STORE,),
    m.SealedReceived: (ActorKind.MESH,),
    m.SelfConfigured: (ActorKind.MESH,),
    m.SendMember: (ActorKind.GOSSIP,),
    m.SendNonMember: (ActorKind.GOSSIP,),
    m.SendSealed: (ActorKind.PATHS,),
    m.SendTestStep: (ActorKind.PATHS,),  # A step in the diagnosis of a silent tunnel.
    m.SendToKeyHolders: (ActorKind.GOSSIP,),
    m.ServiceChecksWanted: (ActorKind.NODE, ActorKind.PROBER),
    m.ServicesChecked: (ActorKind.ROUTING,),
    m.SetStateAside: (ActorKind.STORE,),
    m.ShortNamesDecided: (ActorKind.CONTROL, ActorKind.CONTAINER_DNS),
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
        ActorKind.NOTIFY,
    ),
    m.SourcesChanged: (ActorKind.PATHS,),
    m.Spread: (ActorKind.GOSSIP,),  # Send one message to several members.
    m.StateSetAside: (ActorKind.NODE,),
    m.SupervisorReport: (ActorKind.CONTROL,),
    m.TakeBackup: (ActorKind.STORE,),
    m.TcpTunnels: (ActorKind.WIREGUARD_DEVICE, ActorKind.PATHS, ActorKind.RELAY),
    m.TestStepReceived: (ActorKind.WIREGUARD_DEVICE,),  # A member's `SendTestStep`.
    m.TunnelsAllowed: (ActorKind.WIREGUARD_DEVICE,),
    m.TunnelsPolled: (ActorKind.PATHS, ActorKind.MESH, ActorKind.ROUTING),
    m.TunnelsUsed: (ActorKind.PATHS,),
    m.TunnelSuspected: (ActorKind.WIREGUARD_DEVICE,),
    m.UnderlayChanged: (ActorKind.WIREGUARD_DEVICE,),
    m.UplinkChanged: (ActorKind.ROUTING, ActorKind.CONTROL),
    m.UserspaceServed: (ActorKind.CONTROL,),
}
"""In alphabetical order. The listeners of a message get it in the order in which they are named."""

BY_CHANNEL: Mapping[m.Channel, ActorKind] = {
    m.Channel.MEMBERSHIP: ActorKind.MEMBERSHIP,
    m.Channel.HEARTBEAT: ActorKind.HEARTBEAT,
    m.Channel.PATHS: ActorKind.PATHS,
    m.Channel.DIAL_BACK: ActorKind.MESH,
    m.Channel.DEVICES: ActorKind.MESH,
    m.Channel.JOIN: ActorKind.MEMBERSHIP,
    m.Channel.WELCOME: ActorKind.MESH,
    m.Channel.TWINS: ActorKind.NODE,  # Duplicate identity detection.
}

STATES = frozenset(
    {
        m.AddressesFound,
        m.AdvertisementsChanged,
        m.AdvertisementsChecked,
        m.CatchUp,
        m.CodeBoxes,
        m.ComparisonsWanted,
        m.ConfinementChecked,
        m.ConfinementWanted,
        m.ConnectionLogWanted,
        m.ContainerBridges,
        m.DeadSinceChanged,
        m.DeviceServices,
        m.DevicesSeen,
        m.DevicesServed,
        m.DialBacksExpected,
        m.DigestChanged,
        m.DnsDeniedNetworks,
        m.DnsRecordsApplied,
        m.DnsServed,
        m.DomainsAccepted,
        m.DomainsApplied,
        m.DuplicateCheckContacts,
        m.EpochSeen,
        m.ExitDegraded,
        m.ExitDnsServed,
        m.FactsChanged,
        m.FilterWanted,
        m.FirstContact,
        m.ForwardingNeeded,
        m.GossipCounted,
        m.GossipReady,
        m.HostsReached,
        m.InterfaceApplied,
        m.InterfaceReady,
        m.Ipv4MtusChanged,
        m.Ipv4Routed,
        m.IsolationChanged,
        m.KeysWithoutBackup,
        m.LansChecked,
        m.LivenessChanged,
        m.MembersChanged,
        m.MembersFoundAt,
        m.MeshSetUp,
        m.MeshStarted,
        m.MetricsServed,
        m.MonitoredMembers,
        m.NetworksLost,
        m.OverloadChanged,
        m.OwnCertificates,
        m.PathsChanged,
        m.PathsMeasured,
        m.PathStates,
        m.PeerLagChanged,
        m.PeersMeasured,
        m.PeersDialled,
        m.PortsMapped,
        m.PresharedApplied,
        m.PresharedKeyStatuses,
        m.PresharedWanted,
        m.ProblemsChanged,
        m.RelayChoiceChanged,
        m.RelayingToProxies,
        m.RelayWatched,
        m.ReplicasCompared,
        m.ResolvedAvoided,
        m.RoleReason,
        m.RoutesChanged,
        m.RoutesDecided,
        m.RttsMeasured,
        m.RulesEnforced,
        m.ServiceChecksWanted,
        m.ServicesChecked,
        m.ShortNamesDecided,
        m.SupervisorReport,
        m.TcpTunnels,
        m.TunnelsAllowed,
        m.TunnelsPolled,
        m.UplinkChanged,
        m.UserspaceServed,
    }
)
"""State messages, which describe something completely. An actor may emit one as often as it likes: it is sent only if
it has changed, and is replayed to a restarted receiver. No inbox drops one (`inbox.py`)."""
ALWAYS_SENT_STATES = frozenset(
    {m.MembersChanged, m.FactsChanged, m.InterfaceApplied, m.InterfaceReady, m.PathsChanged, m.CatchUp}
)
"""States that are sent even if unchanged. The first three grow with the mesh, so comparing them would cost too much.
For the others, a repetition has a meaning: the interface was reopened, or another reply is needed."""

StateKey = tuple[type, str, str]


def state_key(state: object) -> StateKey:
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

    def listeners(self, message: object) -> list[Slot]:
        """The slots that listen to `message`, in table order. A message without a mesh goes to all meshes."""
        meshes = [message.mesh] if hasattr(message, "mesh") else sorted({mesh for _, mesh in self.slots if mesh})
        kinds = (BY_CHANNEL[message.channel],) if isinstance(message, m.Received) else LISTENERS[type(message)]
        slots: list[Slot] = []
        for kind in kinds:
            if kind in MESH_ACTORS:
                slots += [(kind, mesh) for mesh in meshes]
            else:
                slots.append((kind, ""))
        return slots

    def addresses(self, message: object) -> tuple[Address, ...]:
        channel = message.channel if isinstance(message, m.Received) else None
        # `SaveMesh` has the whole mesh instead of its id.
        mesh = "" if isinstance(message, m.SaveMesh) else getattr(message, "mesh", "")
        key = (type(message), mesh, channel)
        found = self._cache.get(key)
        if found is None:
            found = tuple(self.slots[slot] for slot in self.listeners(message) if slot in self.slots)
            self._cache[key] = found
        return found
