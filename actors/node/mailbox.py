"""Declares what this actor receives and sends."""

from typing import Annotated

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.AddressesFound
    | m.ControlReady
    | m.DamageChanged
    | m.DeviceServices
    | m.DevicesServed
    | m.DiskFailed
    | m.DormantMeshReplaced
    | m.DuplicateCheckContacts
    | m.EvictionUndone
    | m.ExitNameMatched
    | m.GossipReady
    | m.InterfaceReady
    | m.LinkRestored
    | m.Loaded
    | m.MeshForgotten
    | m.MeshLoaded
    | m.MeshRekeyed
    | m.MeshSetUp
    | m.MeshStarted
    | m.MeshStopped
    | m.Request
    | m.ResolvedAvoided
    | m.ServiceChecksWanted
    | m.StateSetAside
    | Annotated[m.Received, m.Channel.TWINS]
    | Direct[m.ActorFailed]
    | Direct[m.ActorStopped]
    | Direct[m.Reload]
    | Direct[m.Shutdown]
    | Direct[m.Tick]
)
type Outbox = (
    m.Call
    | m.DocumentsLost
    | m.DomainsAccepted
    | m.DuplicatePaused
    | m.DuplicateWasRestored
    | m.ForgetMesh
    | m.InterfaceConfigured
    | m.ListenAt
    | m.LoadMesh
    | m.MeshAnnounced
    | m.MeshStopped
    | m.Publish
    | m.Reconfigured
    | m.RejoinBegun
    | m.Reply
    | m.SaveDormancy
    | m.SaveHoursAlone
    | m.SelfConfigured
    | m.SendToKeyHolders
    | m.SetStateAside
    | m.SupervisorReport
    | m.WakeMesh
)

type ForwardedRequest = m.Request | m.NoteBackup | m.NoteExport | m.TakeBackup
type Order = (
    ForwardedRequest
    | m.HostConfigured
    | m.MeshAnnounced
    | m.ResolvedTurnedOff
    | m.Restarting
    | m.StaleInterfacesFound
    | m.StoppedForGood
)
"""A message that the supervisor addresses to one of its actors."""
