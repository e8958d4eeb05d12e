"""Declares what this actor receives and sends."""

from typing import Never

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.ContainerBridges
    | m.Ipv4Routed
    | m.ShortNamesDecided
    | m.SleptOrMoved
    | m.ZoneUpdate
    | Direct[m.Readable]
    | Direct[m.Tick]
)
type Outbox = Never
