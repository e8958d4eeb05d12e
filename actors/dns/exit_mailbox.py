"""Declares what this actor receives and sends."""

from typing import Annotated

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
    | Annotated[m.Received, m.Channel.DEVICE_DNS]
    | Direct[m.Readable]
    | Direct[m.Tick]
)
type Outbox = m.ExitDegraded | m.ExitDnsServed | m.SendMember
