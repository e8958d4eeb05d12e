"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.Ipv4Routed
    | m.SleptOrMoved
    | m.ZoneUpdate
    | Direct[m.HostnameResolved]
    | Direct[m.Readable]
    | Direct[m.ResolvedTurnedOff]
    | Direct[m.Tick]
)
type Outbox = (
    m.DnsRecordsApplied | m.DnsServed | m.DomainsApplied | m.MeshSetUp | m.ResolvedAvoided | m.ShortNamesDecided
)
