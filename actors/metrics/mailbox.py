"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = m.MeshStarted | m.MetricsPage | Direct[m.Readable] | Direct[m.Tick]
type Outbox = m.MetricsAsked | m.MetricsServed
