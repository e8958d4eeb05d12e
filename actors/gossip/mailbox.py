"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.Call
    | m.CatchUp
    | m.CodeBoxes
    | m.Dial
    | m.DialBack
    | m.InterfaceReady
    | m.IsolationChanged
    | m.ListenAt
    | m.LivenessChanged
    | m.MembersChanged
    | m.MembersFoundAt
    | m.MeshStopped
    | m.MonitoredMembers
    | m.PathsChanged
    | m.QueryKeys
    | m.SendMember
    | m.SendNonMember
    | m.SendToKeyHolders
    | m.Spread
    | Direct[m.HostnameResolved]
    | Direct[m.Readable]
    | Direct[m.Tick]
)
type Outbox = (
    m.AddressesFound
    | m.CaughtUp
    | m.ContactReached
    | m.DialledBack
    | m.GossipCounted
    | m.GossipReady
    | m.HeartbeatsReceived
    | m.HostsReached
    | m.KeyQueried
    | m.LinkAccepted
    | m.LinkFailed
    | m.LinkRefused
    | m.LinkRestored
    | m.LinkSilent
    | m.PeersDialled
    | m.Received
    | m.RttsMeasured
    | m.SleptOrMoved
    | m.TcpTunnels
    | m.UnderlayChanged
)
