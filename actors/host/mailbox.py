"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.ConfinementWanted
    | m.ConnectionLogWanted
    | m.ConnectionsAsked
    | m.DevicesServed
    | m.ExitDnsServed
    | m.FactsChanged
    | m.FilterWanted
    | m.ForwardingNeeded
    | m.GossipReady
    | m.InterfaceReady
    | m.Ipv4MtusChanged
    | m.MeshStarted
    | m.MeshStopped
    | m.RelayingToProxies
    | m.RoutePredicted
    | m.RoutesChanged
    | m.SleptOrMoved
    | Direct[m.ConnectionsRead]
    | Direct[m.HostConfigured]
    | Direct[m.Readable]
    | Direct[m.Request]
    | Direct[m.StaleInterfacesFound]
    | Direct[m.Tick]
)
type Outbox = (
    m.AdvertisementsChecked
    | m.ConfinementChecked
    | m.ConnectionsRead
    | m.ContainerBridges
    | m.DeviceServices
    | m.DnsDeniedNetworks
    | m.ExitDegraded
    | m.FilterLoaded
    | m.Ipv4Checked
    | m.Ipv4Routed
    | m.LansChecked
    | m.MeshSetUp
    | m.Reply
)
