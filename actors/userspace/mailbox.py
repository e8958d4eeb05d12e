"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = m.InterfaceReady | m.Ipv4MtusChanged | m.ZoneUpdate | Direct[m.Readable] | Direct[m.Tick]
type Outbox = m.UserspaceServed
