"""Which actors listen to which message: the one table by which all messages are delivered.

An actor emits a message without knowing who listens. A `Directory` has the addresses of all actors. `Node` sends a new
one to all actors whenever it has started or replaced one.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from actors.address import Address, Role
from smeg import messages as m
from smeg.core import Message

Slot = tuple[Role, str]
"""A role and a mesh id. The mesh id is empty for the daemon's own actors. One actor at a time runs in each slot."""

OF_A_MESH = (Role.DEVICE, Role.PATHS, Role.MEMBERSHIP, Role.HEARTBEAT, Role.MESH)
"""The actors that every mesh has, in the order in which they are started."""

NAMING = (Role.DNS, Role.HOSTS)
"""The actors that make names known on this host."""

LISTENERS: Mapping[type[Message], tuple[Role, ...]] = {
    m.SendMember: (Role.GOSSIP,),
    m.Spread: (Role.GOSSIP,),
    m.SendGuest: (Role.GOSSIP,),
    m.Dial: (Role.GOSSIP,),
    m.ListenAt: (Role.GOSSIP,),
    m.MembersFoundAt: (Role.GOSSIP, Role.DEVICE, Role.CONTROL),
    m.DialBack: (Role.GOSSIP,),
    m.DialledBack: (Role.MESH,),
    m.PortsOpened: (Role.MESH,),
    m.KnocksExpected: (Role.DEVICE,),
    m.MembersChanged: (
        Role.HEARTBEAT,
        Role.ROUTING,
        Role.DEVICE,
        Role.PATHS,
        Role.MESH,
        Role.GOSSIP,
        Role.CONTROL,
        Role.EXIT,
        Role.RULES,
        *NAMING,
    ),
    m.LivenessChanged: (
        Role.MEMBERSHIP,
        Role.ROUTING,
        Role.DEVICE,
        Role.PATHS,
        Role.MESH,
        Role.CONTROL,
        *NAMING,
    ),
    m.TunnelsSeen: (Role.PATHS, Role.MESH, Role.CONTROL),
    m.PathsChanged: (Role.DEVICE, Role.MESH, Role.GOSSIP, Role.CONTROL),
    m.TcpTunnels: (Role.DEVICE, Role.PATHS, Role.CONTROL),
    m.PairMoved: (Role.DEVICE,),
    m.EpochSeen: (Role.CONTROL,),
    m.Agreed: (Role.CONTROL,),
    m.Detected: (Role.CONTROL,),
    m.Watched: (Role.GOSSIP,),
    m.LinkRefused: (Role.HEARTBEAT,),
    m.LinkSilent: (Role.HEARTBEAT,),
    m.LinkRestored: (Role.DEVICE,),
    m.RootChanged: (Role.HEARTBEAT, Role.CONTROL),
    m.RoleFound: (Role.CONTROL,),
    m.DateChanged: (Role.MESH,),
    m.RootDiffers: (Role.MEMBERSHIP,),
    m.StaticsServed: (Role.DEVICE, Role.EXIT),
    m.AnnexesChanged: (Role.ROUTING, Role.MESH, Role.CONTROL, Role.RULES, *NAMING),
    m.AdvertisementsChanged: (Role.MESH, Role.CONTROL),
    m.Admitted: (Role.ROUTING, Role.CONTROL),
    m.Reconfigured: (Role.ROUTING, Role.CONTROL),
    m.SelfConfigured: (Role.MESH,),
    m.AuthorityChanged: (Role.MESH, Role.CONTROL, Role.ROUTING, *NAMING, Role.RULES),
    m.RulesEnforced: (Role.MESH, Role.CONTROL),
    m.HistoryAsked: (Role.MEMBERSHIP,),
    m.HistoryKnown: (Role.MESH,),
    m.DeviceConfigured: (Role.DEVICE,),
    m.RoutesChanged: (Role.DEVICE, Role.MESH, Role.CONTROL, Role.EXIT),
    m.UplinkChanged: (Role.ROUTING, Role.CONTROL),
    m.NetworksLost: (Role.ROUTING, Role.CONTROL),
    m.NamesServed: (Role.CONTROL,),
    m.MetricsServed: (Role.CONTROL,),
    m.MetricsAsked: (Role.CONTROL,),
    m.MetricsPage: (Role.METRICS,),
    m.DeviceReady: (Role.NODE, Role.MESH, Role.GOSSIP, Role.CONTROL, Role.PORT_MAPPING, Role.EXIT, Role.RULES),
    m.DeviceApplied: (Role.PATHS, Role.CONTROL),
    m.DeviceFailed: (Role.MESH, Role.CONTROL),
    m.DeviceWarned: (Role.CONTROL,),
    m.EndpointsWorked: (Role.STORE,),
    m.HandshakesAsked: (Role.DEVICE,),
    m.HostAsked: (Role.DEVICE,),
    m.HostAnswers: (Role.HEARTBEAT,),
    m.HandshakesSeen: (Role.PATHS, Role.CONTROL),
    m.TunnelsUsed: (Role.PATHS,),
    m.PathsLeft: (Role.PATHS,),
    m.PathsMeasured: (Role.PATHS, Role.CONTROL),
    m.PresharedWanted: (Role.DEVICE,),
    m.PresharedApplied: (Role.PATHS,),
    m.PresharedKeys: (Role.CONTROL,),
    m.ShakeHands: (Role.DEVICE,),
    m.Alarm: (Role.CONTROL,),
    m.AlarmOver: (Role.CONTROL,),
    m.RouteProblems: (Role.CONTROL,),
    m.Learned: (Role.STORE,),
    m.SaveMesh: (Role.STORE,),
    m.SaveOwn: (Role.STORE,),
    m.ForgetMesh: (Role.STORE,),
    m.LoadMesh: (Role.STORE,),
    m.TakeBackup: (Role.STORE,),
    m.NoteBackup: (Role.STORE,),
    m.NoteExport: (Role.STORE,),
    m.KeysOnlyHere: (Role.CONTROL,),
    m.Loaded: (Role.NODE,),
    m.MeshLoaded: (Role.NODE,),
    m.MeshForgotten: (Role.NODE,),
    m.StoreFailed: (Role.NODE,),
    m.Saved: (Role.MESH,),
    m.SaveFailed: (Role.MESH,),
    m.Publish: (Role.MEMBERSHIP,),
    m.Countersign: (Role.MEMBERSHIP,),
    m.MeshStarted: (Role.NODE, Role.CONTROL, Role.ROUTING, Role.RULES, *NAMING),
    m.MeshStopped: (
        Role.NODE,
        Role.CONTROL,
        Role.ROUTING,
        Role.GOSSIP,
        Role.PORT_MAPPING,
        Role.EXIT,
        Role.RULES,
        *NAMING,
    ),
    m.MeshKnown: (Role.CONTROL,),
    m.MeshRekeyed: (Role.NODE,),
    m.Request: (Role.NODE,),
    m.Reply: (Role.CONTROL,),
    m.Supervised: (Role.CONTROL,),
    m.GossipReady: (Role.NODE, Role.CONTROL, Role.PORT_MAPPING, Role.RULES),
    m.AddressesFound: (Role.NODE, Role.PORT_MAPPING),
    m.ControlReady: (Role.NODE,),
    m.GossipCounted: (Role.CONTROL,),
    m.LinkFailed: (Role.MESH, Role.CONTROL),
    m.LinkAccepted: (Role.MESH,),
    m.LinesMeasured: (Role.DEVICE, Role.PATHS, Role.HEARTBEAT, Role.MESH),
    m.LinksMade: (Role.DEVICE,),
}

BY_CHANNEL: Mapping[m.Channel, Role] = {
    m.Channel.MEMBERSHIP: Role.MEMBERSHIP,
    m.Channel.HEARTBEAT: Role.HEARTBEAT,
    m.Channel.PATHS: Role.PATHS,
    m.Channel.DIAL_BACK: Role.MESH,
    m.Channel.JOIN: Role.MEMBERSHIP,
    m.Channel.WELCOME: Role.MESH,
}

SNAPSHOTS = (
    m.MembersChanged,
    m.LivenessChanged,
    m.Watched,
    m.RootChanged,
    m.RoleFound,
    m.Agreed,
    m.RoutesChanged,
    m.TunnelsSeen,
    m.PathsChanged,
    m.TcpTunnels,
    m.LinksMade,
    m.MembersFoundAt,
    m.LinesMeasured,
    m.PathsMeasured,
    m.PresharedWanted,
    m.PresharedApplied,
    m.PresharedKeys,
    m.RouteProblems,
    m.StaticsServed,
    m.AnnexesChanged,
    m.AuthorityChanged,
    m.RulesEnforced,
    m.AdvertisementsChanged,
    m.Admitted,
    m.UplinkChanged,
    m.NetworksLost,
    m.NamesServed,
    m.MetricsServed,
    m.DeviceReady,
    m.DeviceApplied,
    m.DeviceWarned,
    m.Supervised,
    m.MeshStarted,
    m.GossipReady,
    m.PortsOpened,
    m.KeysOnlyHere,
)
"""Messages of which the sender keeps the newest. It sends them again to an actor that takes over a role."""


@dataclass(frozen=True, slots=True)
class Directory:
    """The addresses of all actors. The newest version counts."""

    version: int
    places: Mapping[Slot, Address] = field(repr=False)
    _cache: dict[tuple[object, ...], tuple[Address, ...]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    """The results of `addresses`, by everything that they depend on."""

    def listeners(self, message: Message) -> list[Slot]:
        """The slots that listen to `message`, in the order of the table."""
        mesh = getattr(message, "mesh", "")
        if isinstance(message, m.Received):
            return [(BY_CHANNEL[message.channel], mesh)]
        if isinstance(message, m.SaveMesh):
            mesh = message.mesh.id
        return [(role, mesh if role in OF_A_MESH else "") for role in LISTENERS[type(message)]]

    def addresses(self, message: Message) -> tuple[Address, ...]:
        """The addresses of the running actors that listen to `message`."""
        kind = type(message)
        mesh = message.mesh.id if kind is m.SaveMesh else getattr(message, "mesh", "")
        key = (kind, mesh, message.channel) if kind is m.Received else (kind, mesh)
        found = self._cache.get(key)
        if found is None:
            slots = self.listeners(message)
            found = tuple(self.places[slot] for slot in slots if slot in self.places)
            self._cache[key] = found
        return found
