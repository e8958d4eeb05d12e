"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.AdminRequest
    | m.AdvertisementsChanged
    | m.ConnectionsRead
    | m.DeadSinceChanged
    | m.DetectionTimes
    | m.DigestChanged
    | m.DnsRecordsApplied
    | m.DnsServed
    | m.DomainsAccepted
    | m.DomainsApplied
    | m.DryRunDone
    | m.EpochSeen
    | m.FactsChanged
    | m.FirstContact
    | m.GossipCounted
    | m.GossipReady
    | m.InterfaceApplied
    | m.InterfaceFailed
    | m.InterfaceReady
    | m.Ipv4Checked
    | m.IsolationChanged
    | m.KeysWithoutBackup
    | m.LinkFailed
    | m.LivenessChanged
    | m.MembersFoundAt
    | m.MeshAnnounced
    | m.MeshStarted
    | m.MeshStopped
    | m.MetricsAsked
    | m.MetricsServed
    | m.OverloadChanged
    | m.PathStates
    | m.PathsMeasured
    | m.PeerStatsRead
    | m.PeersDialled
    | m.PeersMeasured
    | m.PresharedKeyStatuses
    | m.ProblemsChanged
    | m.Reconfigured
    | m.RelayChoiceChanged
    | m.RelayDecided
    | m.ReplicasCompared
    | m.Reply
    | m.ResolvedAvoided
    | m.RoleReason
    | m.RoutesChanged
    | m.RoutesDecided
    | m.ShortNamesDecided
    | m.SleptOrMoved
    | m.SupervisorReport
    | m.UplinkChanged
    | m.UserspaceServed
    | Direct[m.Readable]
    | Direct[m.Tick]
)
type Outbox = (
    m.ConnectionsAsked
    | m.ControlReady
    | m.DryRunAsked
    | m.MetricsPage
    | m.Request
    | m.RoutePredicted
    | m.SendMember
    | m.SendSealed
)

type Update = Inbox | m.AuthorityChanged | m.MembersChanged
"""A message, or one of the parts of `FactsChanged`, which this actor also handles singly."""
