"""Declares what this actor receives and sends."""

from collections.abc import Callable
from typing import final

from msgspec import Struct

from actors.runtime.mailbox import Direct
from smeg import messages as m
from smeg.documents.endpoints import Endpoint


@final
class RouterAnswered(Struct, frozen=True):
    """The worker thread has finished a call of `PortMappings.keep_open`."""

    result: Callable[[], dict[tuple[str, int], Endpoint]]
    """Returns the external endpoint of each protocol and port, or raises what the call has raised."""


type Inbox = (
    m.AddressesFound
    | m.GossipReady
    | m.InterfaceReady
    | m.MeshStopped
    | Direct[RouterAnswered]
    | Direct[m.Readable]
    | Direct[m.Tick]
)
type Outbox = m.PortsMapped
