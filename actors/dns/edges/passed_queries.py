"""Passes a device's DNS queries from its spare to its first peer, by gossip (`smeg/model/devices/failover.py`).

A resolver may ask either server at any time, and the two peers may differ in their servers, domains and bridges.
So only the first peer answers while it can.
"""

from collections.abc import Callable, Iterator
from ipaddress import IPv6Address

from msgspec import Struct

from actors.dns.edges.exit_dns import RedirectedQuery
from smeg import messages as m
from smeg.documents.keys import Entropy, NodeKey
from smeg.errors import suppress_codes
from smeg.util.schedule import Schedule
from smeg.wire.payloads import MAX_PAYLOAD, PayloadKind, expect, pack, unpack

PATIENCE_SECONDS = 2.0
"""Then the spare answers by itself, well before a resolver gives up."""
_ID_BYTES = 8
_ADDRESS_BYTES = 16
_TCP, _UDP = b"t", b"u"
_MAX_MESSAGE = MAX_PAYLOAD - 64


class _Passed(Struct, frozen=True):
    mesh: str
    first_peer: NodeKey
    query: RedirectedQuery
    deadline: float


class PassedQueries:
    """The caller limits the number of queries that wait."""

    def __init__(self, entropy: Entropy, send: Callable[[m.SendMember], None]) -> None:
        self._entropy = entropy
        self._send = send
        self._waiting: dict[bytes, _Passed] = {}

    def pass_on(self, mesh: str, first_peer: NodeKey, query: RedirectedQuery, now: float) -> None:
        id_ = self._entropy(_ID_BYTES)
        self._waiting[id_] = _Passed(mesh, first_peer, query, now + PATIENCE_SECONDS)
        items = id_, query.client.packed, _TCP if query.tcp else _UDP, query.raw
        self._send(m.SendMember(mesh, m.Channel.DEVICE_DNS, first_peer, pack(PayloadKind.DEVICE_QUERY, items)))

    def take_unanswered(
        self, is_offline: Callable[[str, NodeKey], bool], schedule: Schedule
    ) -> Iterator[tuple[str, RedirectedQuery]]:
        """The queries that the spare has to answer now, each with its mesh."""
        for id_, passed in list(self._waiting.items()):
            if is_offline(passed.mesh, passed.first_peer) or schedule.is_due(passed.deadline):
                del self._waiting[id_]
                yield passed.mesh, passed.query

    def receive(self, message: m.Received) -> RedirectedQuery | None:
        """Deliver a first peer's answer, or return a spare's query. The caller checks that it is the device's spare."""
        with suppress_codes("malformed"):
            kind, items = unpack(message.payload)
            if kind is PayloadKind.DEVICE_QUERY:
                return self._read_query(message, items)
            if kind is PayloadKind.DEVICE_ANSWER:
                id_, answer = expect(items, _ID_BYTES, None)
                passed = self._waiting.get(id_)
                if passed is not None and (passed.mesh, passed.first_peer) == (message.mesh, message.sender):
                    self._waiting.pop(id_).query.reply(answer)
        return None

    def _read_query(self, message: m.Received, items: list[bytes]) -> RedirectedQuery:
        """Raises `RemoteError`."""
        id_, address, transport, raw = expect(items, _ID_BYTES, _ADDRESS_BYTES, 1, None)
        device = IPv6Address(address)

        def reply(answer: bytes | None) -> None:
            if answer is not None and len(answer) <= _MAX_MESSAGE and message.sender is not None:
                payload = pack(PayloadKind.DEVICE_ANSWER, (id_, answer))
                self._send(m.SendMember(message.mesh, m.Channel.DEVICE_DNS, message.sender, payload))

        return RedirectedQuery(raw, device, transport == _TCP, reply, original_server=lambda: device)
