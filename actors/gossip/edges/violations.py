"""Names the members that have broken the gossip protocol. A `curve` is a node's CurveZMQ public key."""

from collections.abc import Iterator

from actors.gossip.edges.events import ProtocolViolated
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import node_id
from smeg.errors import Problem
from smeg.paths.address_book import AddressBook
from smeg.problems.members import PROTOCOL_VIOLATION
from smeg.util.schedule import Schedule

REPORT_SECONDS = 300.0
"""A member is reported for this long after its last violation, or until its membership ends."""


class Violations:
    def __init__(self, address_book: AddressBook) -> None:
        self._address_book = address_book
        self._by_curve: dict[bytes, tuple[str, float]] = {}
        """The first fault of each member, and when the report ends."""

    def record(self, event: ProtocolViolated, now: float) -> None:
        if event.curve in self._address_book.curves:
            fault, _ = self._by_curve.get(event.curve, (event.fault, now))
            self._by_curve[event.curve] = fault, now + REPORT_SECONDS

    def expire(self, schedule: Schedule) -> None:
        for curve in [curve for curve, (_, until) in self._by_curve.items() if schedule.is_due(until)]:
            del self._by_curve[curve]

    def problems(self) -> Iterator[Problem]:
        for curve, (fault, _) in self._by_curve.items():
            for mesh, key in self._address_book.members_with(curve):
                name = self._address_book.members_by_curve(mesh, [curve])[curve].record.name
                message = f"{name} has proven its key in a gossip handshake, and has sent {fault}"
                yield PROTOCOL_VIOLATION.problem(message, mesh=mesh, node=node_id(key)[:SHORT_ID_LENGTH])
