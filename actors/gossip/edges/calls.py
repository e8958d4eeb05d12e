"""Makes *calls*: brief connections on which this node introduces itself to a node that may not take it for a member.

A non-member may introduce itself only on a connection that it has dialled, and at a low rate. So a call waits for that
connection, and paces its payloads. It ends soon after the last response, because each open connection of a non-member
keeps the other node's Gossip actor awake. A `curve` is a public CURVE key.
"""

from collections import deque

from msgspec import Struct

from actors.gossip.edges.dispatcher import Dispatcher
from actors.gossip.edges.limits import Limits
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.paths.address_book import AddressBook
from smeg.util.schedule import Schedule

CONNECT_SECONDS = 20.0
"""Enough to try all endpoints of a node."""
LINGER_SECONDS = 5.0
"""How long a call waits for the next response."""
LONGEST_CALL = 300.0


class _Call(Struct):
    endpoints: tuple[Endpoint, ...]
    payloads: deque[bytes]
    """The payloads that are not sent yet."""
    began_at: float
    send_at: float
    ends_at: float


class Calls:
    def __init__(self, address_book: AddressBook, limits: Limits) -> None:
        self._address_book = address_book
        self._limits = limits
        self._calls: dict[tuple[str, bytes], _Call] = {}
        """By mesh and curve."""
        address_book.called = self._calls

    def begin(self, message: m.Call, now: float) -> None:
        key = message.mesh, message.curve
        earlier = self._calls.get(key)
        if earlier is not None and len(earlier.payloads) > 1:
            return  # A long series would never be completed if it began again and again.
        endpoints = self._address_book.with_code_endpoint(message.mesh, message.curve, message.endpoints)
        self._calls[key] = _Call(endpoints, deque(message.payloads), now, now, now + CONNECT_SECONDS)

    def note_response(self, received: m.Received, now: float) -> None:
        if call := self._calls.get((received.mesh, received.curve)):
            call.ends_at = min(max(call.ends_at, now + LINGER_SECONDS), call.began_at + LONGEST_CALL)

    def mesh_stopped(self, mesh: str, now: float) -> None:
        for (call_mesh, _), call in self._calls.items():
            if call_mesh == mesh:
                call.ends_at = now

    def act(self, dispatcher: Dispatcher, schedule: Schedule) -> None:
        transport = dispatcher.transport
        for (mesh, curve), call in list(self._calls.items()):
            if schedule.is_due(call.ends_at):
                del self._calls[mesh, curve]
                if not self._is_needed(curve):
                    transport.hang_up(curve)
            elif call.payloads and not transport.has_outbound(curve):
                dispatcher.dial(curve, call.endpoints, schedule.now)
            elif call.payloads and schedule.is_due(call.send_at):
                transport.send(curve, mesh, m.Channel.JOIN.value, self._take_payload(call, schedule.now))

    def _take_payload(self, call: _Call, now: float) -> bytes:
        payload = call.payloads.popleft()
        tokens = 1 + len(payload) // self._limits.non_member_message_bytes
        call.send_at = now + tokens / self._limits.non_member_messages_rate
        call.ends_at = call.send_at + (CONNECT_SECONDS if call.payloads else LINGER_SECONDS)
        return payload

    def _is_needed(self, curve: bytes) -> bool:
        """One connection serves all meshes."""
        return bool(self._address_book.meshes_of(curve)) or any(other == curve for _, other in self._calls)
