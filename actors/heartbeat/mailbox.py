"""Declares what this actor receives and sends."""

from typing import Annotated

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.CaughtUp
    | m.DigestChanged
    | m.HeartbeatsReceived
    | m.HostProbeAnswered
    | m.LinkRefused
    | m.LinkSilent
    | m.MembersChanged
    | m.RttsMeasured
    | m.SleptOrMoved
    | Annotated[m.Received, m.Channel.HEARTBEAT]
    | Direct[m.Restarting]
    | Direct[m.StoppedForGood]
    | Direct[m.Tick]
)
type Outbox = (
    m.CatchUp
    | m.DetectionTimes
    | m.DigestDiffers
    | m.EpochSeen
    | m.FirstContact
    | m.HostProbeNeeded
    | m.IsolationChanged
    | m.LivenessChanged
    | m.MonitoredMembers
    | m.OverloadChanged
    | m.PeerHeartbeatMissed
    | m.PeerLagChanged
    | m.ReplicasCompared
    | m.SendMember
    | m.Spread
)
