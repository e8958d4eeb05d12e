"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = m.ZoneUpdate | Direct[m.HostnameResolved] | Direct[m.Tick]
type Outbox = m.DnsRecordsApplied | m.DomainsApplied | m.MeshSetUp | m.ShortNamesDecided
