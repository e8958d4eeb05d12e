"""Routes each message to the running actors that subscribe to it (`mailbox.py`), and lists the state messages.

The Node actor broadcasts a new `ActorRegistry` whenever an actor starts, fails or is told to stop.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from actors.runtime.address import ActorKind, Address
from actors.runtime.mailbox import Topic, topic_of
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

NAME_SERVICES = (ActorKind.DNS, ActorKind.ETC_HOSTS)
"""The actors that provide name resolution to this host."""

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
        m.ExitNameMatched,
        m.FactsChanged,
        m.FilterWanted,
        m.FirstContact,
        m.ForwardingNeeded,
        m.GossipCounted,
        m.GossipReady,
        m.HostsReached,
        m.InterfaceApplied,
        m.InterfaceReady,
        m.Ipv4Checked,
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
    subscriptions: Mapping[ActorKind, frozenset[Topic]] = field(repr=False)
    _cache: dict[tuple[Topic, str], tuple[Address, ...]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    """The results of `addresses`, by topic and mesh."""

    def listeners(self, message: object) -> list[Slot]:
        """The running actors that get `message`, in the order of `ActorKind`. One without a mesh goes to all meshes."""
        topic = topic_of(message)
        meshes = [message.mesh] if hasattr(message, "mesh") else sorted({mesh for _, mesh in self.slots if mesh})
        slots: list[Slot] = []
        for kind in ActorKind:
            if topic in self.subscriptions.get(kind, ()):
                slots += [(kind, mesh) for mesh in meshes] if kind in MESH_ACTORS else [(kind, "")]
        return [slot for slot in slots if slot in self.slots]

    def addresses(self, message: object) -> tuple[Address, ...]:
        # `SaveMesh` has the whole mesh instead of its id.
        mesh = "" if isinstance(message, m.SaveMesh) else getattr(message, "mesh", "")
        key = (topic_of(message), mesh)
        found = self._cache.get(key)
        if found is None:
            found = tuple(self.slots[slot] for slot in self.listeners(message))
            self._cache[key] = found
        return found
