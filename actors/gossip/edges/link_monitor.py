"""Turns the Gossip actor's connection events into reports on failed links, RTTs and reached hosts.

The failure detector needs fresh results, so lost links are redialled. A `curve` is a node's CurveZMQ public key.
"""

from collections.abc import Callable
from contextlib import suppress
from random import Random

from actors.gossip.edges.base_transport import BaseTransport
from actors.gossip.edges.dispatcher import Dispatcher
from actors.gossip.edges.events import ConnectFailed, Reason
from actors.gossip.mailbox import Outbox
from actors.gossip.member_rtts import MemberRtts
from actors.gossip.monitored_links import MonitoredLinks, Outcome
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.errors import RemoteError
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.paths.address_book import AddressBook
from smeg.util.schedule import Schedule

MEASURE_EVERY = 1.0
"""Seconds between two RTT samples. An upload slows a link at once, and timeouts must grow before they expire."""
MAX_REACHED_HOSTS_PER_MESH = 1024
_HANDSHAKE_TIMEOUTS = (Reason.HANDSHAKE_TIMEOUT, Reason.NO_ANSWER)
_HANDSHAKE_FAILURES = (Reason.CLOSED, Reason.NO_HANDSHAKE, Reason.DENIED, Reason.VIOLATION)
OUTCOMES = {
    Reason.REFUSED: Outcome.REFUSED,
    Reason.UNREACHABLE: Outcome.SILENT,
    **dict.fromkeys((*_HANDSHAKE_FAILURES, *_HANDSHAKE_TIMEOUTS), Outcome.ACCEPTED),
}
"""The result of the TCP connect in a failed attempt. For any other reason, the endpoint was not tried."""


class LinkMonitor:
    def __init__(
        self, address_book: AddressBook, random: Random, proxy_may_rescue: Callable[[Endpoint], bool] = lambda _: False
    ) -> None:
        self._proxy_may_rescue = proxy_may_rescue
        self._address_book = address_book
        self.monitored = MonitoredLinks(address_book, random)
        self.rtts = MemberRtts(address_book)
        self._has_traffic = False
        self._measure_at = 0.0
        self._reached_hosts: dict[str, frozenset[str]] = {}
        self._liveness: dict[str, m.LivenessChanged] = {}

    def mesh_stopped(self, mesh: str) -> None:
        self.monitored.mesh_stopped(mesh)
        self._reached_hosts.pop(mesh, None)
        self._liveness.pop(mesh, None)

    def take_returned(self, liveness: m.LivenessChanged) -> list[bytes]:
        """The CURVE keys of the members that were pruned or down in the previous report, and are neither now."""
        before = self._liveness.get(liveness.mesh, liveness)
        self._liveness[liveness.mesh] = liveness
        returned = (before.pruned | before.down) - liveness.pruned - liveness.down
        curves = []
        for member in sorted(returned):
            with suppress(RemoteError):  # It is no longer a member.
                curves.append(self._address_book.target_of_member(liveness.mesh, member).curve)
        return curves

    def redial(self, dispatcher: Dispatcher, schedule: Schedule) -> None:
        """Dial the monitored members whose retry is due. `first` is the endpoint to try before the others."""
        for due in self.monitored.take_due(schedule):
            if dispatcher.transport.reaches(due.curve):
                self.monitored.reached(due.curve)
                continue
            endpoints = dispatcher.resolve(due.endpoints, schedule.now)
            dialled = dispatcher.transport.redial(due.curve, endpoints, due.first, schedule.now)
            self.monitored.set_dialled_endpoints(due.curve, dialled)

    def note_traffic(self) -> None:
        """Allow the next RTT sample. The kernel measures no RTT on idle connections."""
        self._has_traffic = True

    def sample_rtts(self, transport: BaseTransport, now: float) -> None:
        if self._has_traffic and now >= self._measure_at:
            self._has_traffic = False
            self._measure_at = now + MEASURE_EVERY
            for curve, rtt in transport.rtts().items():
                self.rtts.record(curve, rtt)

    def accepted(self, curve: bytes, rtt: RoundTrip) -> list[Outbox]:
        """Report a TCP connection to the meshes that this node is joining through it."""
        self.rtts.record(curve, rtt)
        joined = {mesh for mesh, _ in self._address_book.members_with(curve)}
        return [m.LinkAccepted(mesh, curve, rtt) for mesh in self._address_book.meshes_of(curve) if mesh not in joined]

    def connected(self, curve: bytes, endpoint: Endpoint) -> list[Outbox]:
        """Report the connection, and the host that has answered. WireGuard tries that host first."""
        out: list[Outbox] = [*self.monitored.connected(curve, endpoint)]
        for mesh in self._address_book.meshes_of(curve):
            before = self._reached_hosts.get(mesh, frozenset())
            if endpoint.host not in before and len(before) < MAX_REACHED_HOSTS_PER_MESH:
                self._reached_hosts[mesh] = before | {endpoint.host}
                out.append(m.HostsReached(mesh, self._reached_hosts[mesh]))
        return out

    def connect_failed(self, event: ConnectFailed, transport: BaseTransport, now: float) -> list[Outbox]:
        """Report a failed attempt to every mesh for which the key was dialled, and to the failure detector."""
        curve = event.curve
        endpoint = event.endpoint
        reason = event.reason
        is_silent = reason is Reason.UNREACHABLE
        is_timeout = reason in _HANDSHAKE_TIMEOUTS
        failures: list[Outbox] = [
            m.LinkFailed(mesh, curve, endpoint, str(reason), silent=is_silent, handshake_timed_out=is_timeout)
            for mesh in self._address_book.meshes_of(curve)
        ]
        if self._proxy_may_rescue(endpoint):
            failures.clear()  # A join would give up.
        if transport.reaches(curve):
            self.monitored.reached(curve)
            return failures
        return [*failures, *self.monitored.attempt_failed(curve, endpoint, OUTCOMES.get(reason, Outcome.UNTRIED), now)]
