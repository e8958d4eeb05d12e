"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.AdvertisementsChanged
    | m.DeviceServices
    | m.DevicesServed
    | m.DnsDeniedNetworks
    | m.InterfaceReady
    | m.SleptOrMoved
    | m.ZoneUpdate
    | Direct[m.Readable]
    | Direct[m.Tick]
)
type Outbox = m.ExitDegraded | m.ExitDnsServed
