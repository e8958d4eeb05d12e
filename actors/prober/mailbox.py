"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = m.MeshStopped | m.ServiceChecksWanted | m.SleptOrMoved | Direct[m.Readable] | Direct[m.Tick]
type Outbox = m.NetworksLost | m.ServicesChecked | m.UplinkChanged
