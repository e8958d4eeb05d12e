"""Redials a monitored member as soon as its gossip connection closes, and turns the result into failure evidence.

If the host refuses the connection where its daemon listened, the host is up and the daemon is down. If nothing answers,
the host or the path to it is down. A closed connection proves nothing by itself, and neither does anything that happens
while there is another connection with the member. Clients are never dialled.

The Gossip actor does the I/O, and names members by their ZeroMQ CURVE keys (`curve`). Times are monotonic seconds.
"""

from collections import OrderedDict
from contextlib import suppress
from enum import Enum
from random import Random

from msgspec import Struct, field

from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.paths.address_book import AddressBook
from smeg.util.schedule import Schedule

RETRY_SECONDS = (1.0, 2.0)
"""The range of random seconds between two attempts to reach a monitored member."""
QUICK_RETRY_SECONDS = (0.03, 0.08)
"""The same after a connection was accepted, but its handshake failed. A process that is being killed loses its
connections a moment before it stops listening."""
QUICK_RETRIES = 4
"""How many such attempts follow one closed connection."""
MAX_HISTORIES = 2048
"""Members whose last endpoint and last attempt are remembered."""


class Outcome(Enum):
    """The result of dialling one endpoint."""

    REFUSED = "refused"
    """The host is up, and nobody listens there."""
    SILENT = "silent"
    ACCEPTED = "accepted"
    """The connection was accepted, but the handshake failed."""
    UNTRIED = "untried"


class Redial(Struct, frozen=True):
    """Dial the member with this CURVE key at once, beginning at the endpoint `first` if there is one."""

    curve: bytes
    endpoints: tuple[Endpoint, ...]
    first: Endpoint | None


class _Outage(Struct):
    """A monitored member without a connection."""

    retry_at: float
    dialled_endpoints: tuple[Endpoint, ...] = ()
    round_outcomes: dict[Endpoint, Outcome] = field(default_factory=dict)
    quick_retries: int = QUICK_RETRIES

    def add_to_round(self, endpoint: Endpoint, outcome: Outcome) -> Endpoint | None:
        """Record an outcome. Once all endpoints have one (a round) and none accepted, return any that refused."""
        self.round_outcomes[endpoint] = outcome
        if not self.dialled_endpoints:
            return None
        is_round_complete = all(each in self.round_outcomes for each in self.dialled_endpoints)
        if not is_round_complete:
            return None

        endpoint_by_outcome = {result: each for each, result in self.round_outcomes.items()}
        self.round_outcomes = {}
        if Outcome.ACCEPTED in endpoint_by_outcome:
            return None
        return endpoint_by_outcome.get(Outcome.REFUSED)


class _History(Struct):
    """What this node remembers about dialling a member, from one outage to the next."""

    endpoint: Endpoint | None = None
    """The endpoint at which it was last reached, or its host answered."""
    dialled_at: float | None = None


class MonitoredLinks:
    """The monitored members of all meshes, and the redial timers of those without a connection."""

    def __init__(self, address_book: AddressBook, random: Random) -> None:
        self._address_book = address_book
        self._random = random
        self._monitored: dict[str, frozenset[NodeKey]] = {}
        self._outages: dict[bytes, _Outage] = {}
        self._histories: OrderedDict[bytes, _History] = OrderedDict()

    def set_monitored(self, message: m.MonitoredMembers) -> set[bytes]:
        """Set the monitored members of one mesh. Returns the CURVE keys of those that are no longer monitored."""
        before = self._monitored.get(message.mesh, frozenset())
        self._monitored[message.mesh] = frozenset(message.members)
        self._drop_unmonitored()

        curves = set()
        for member in before - self._monitored[message.mesh]:
            with suppress(RemoteError):  # It is no longer a member.
                curves.add(self._address_book.target_of_member(message.mesh, member).curve)
        return curves

    def mesh_stopped(self, mesh: str) -> None:
        self._monitored.pop(mesh, None)
        self._drop_unmonitored()

    def _drop_unmonitored(self) -> None:
        self._outages = {curve: outage for curve, outage in self._outages.items() if self._monitored_as(curve)}

    def _monitored_as(self, curve: bytes) -> list[tuple[str, NodeKey]]:
        """The meshes in which the holder of this CURVE key is monitored, and its node key there."""
        holders = self._address_book.members_with(curve)
        return [(mesh, member) for mesh, member in holders if member in self._monitored.get(mesh, ())]

    def disconnected(self, curve: bytes, now: float) -> None:
        """The last connection with this member has ended, and this node did not close it."""
        if curve in self._outages or not self._monitored_as(curve) or not self._address_book.endpoints_of(curve):
            return

        dialled_at = self._history(curve).dialled_at
        # Avoid a dial loop with a member that accepts connections and drops them at once.
        just_dialled = dialled_at is not None and now < dialled_at + RETRY_SECONDS[0]
        delay = self._random.uniform(*RETRY_SECONDS) if just_dialled else 0.0
        self._outages[curve] = _Outage(retry_at=now + delay)

    def host_moved(self) -> None:
        """Forget the last endpoints: in this host's new network, they may lead to another host or to the router."""
        for history in self._histories.values():
            history.endpoint = None

    def reached(self, curve: bytes) -> None:
        """There is a connection with this member, whichever side opened it."""
        self._outages.pop(curve, None)

    def connected(self, curve: bytes, endpoint: Endpoint) -> list[m.LinkRestored]:
        """This node has connected to a member. Returns a report if the member had been lost."""
        self._history(curve).endpoint = endpoint
        restored = self._monitored_as(curve) if curve in self._outages else []
        self.reached(curve)
        return [m.LinkRestored(mesh, member) for mesh, member in restored]

    def attempt_failed(
        self, curve: bytes, endpoint: Endpoint, outcome: Outcome, now: float
    ) -> list[m.LinkRefused | m.LinkSilent]:
        """Dialling one endpoint has failed, and there is no other connection. Returns any evidence."""
        outage = self._outages.get(curve)
        if outage is None:
            return []
        if outcome is Outcome.ACCEPTED and outage.quick_retries:
            outage.quick_retries -= 1
            outage.retry_at = min(outage.retry_at, now + self._random.uniform(*QUICK_RETRY_SECONDS))

        history = self._history(curve)
        if history.endpoint is not None:  # Only the endpoint at which the member was last reached counts.
            return self._evidence(curve, outcome) if endpoint == history.endpoint else []

        # This node has never reached the member itself, so only a whole round of attempts is evidence.
        refusing_endpoint = outage.add_to_round(endpoint, outcome)
        if refusing_endpoint is None:
            return []
        history.endpoint = refusing_endpoint
        return self._evidence(curve, Outcome.REFUSED)

    def _evidence(self, curve: bytes, outcome: Outcome) -> list[m.LinkRefused | m.LinkSilent]:
        match outcome:
            case Outcome.REFUSED:
                return [m.LinkRefused(mesh, member) for mesh, member in self._monitored_as(curve)]
            case Outcome.SILENT:
                return [m.LinkSilent(mesh, member) for mesh, member in self._monitored_as(curve)]
        return []

    def take_due(self, schedule: Schedule) -> list[Redial]:
        """The members to dial now. Each is due again later, until it is reached or no longer monitored."""
        due = [curve for curve, outage in self._outages.items() if schedule.is_due(outage.retry_at)]
        found = []
        for curve in due:
            endpoints = self._address_book.endpoints_of(curve)
            if not endpoints or not self._monitored_as(curve):
                del self._outages[curve]
                continue

            self._outages[curve].retry_at = schedule.now + self._random.uniform(*RETRY_SECONDS)
            history = self._history(curve)
            history.dialled_at = schedule.now
            found.append(Redial(curve, endpoints, history.endpoint))
        return found

    def set_dialled_endpoints(self, curve: bytes, endpoints: tuple[Endpoint, ...]) -> None:
        """The endpoints that are really dialled for a `Redial`, spelled as they will be in the results."""
        outage = self._outages.get(curve)
        if outage is None:
            return
        outage.dialled_endpoints = endpoints
        history = self._history(curve)
        if endpoints and history.endpoint not in endpoints:
            # The member has moved: answers at the old endpoint say nothing about it.
            history.endpoint = None

    def _history(self, curve: bytes) -> _History:
        """A member's history, which is created on first use. The least recently used one makes room for it."""
        history = self._histories.setdefault(curve, _History())
        self._histories.move_to_end(curve)
        if len(self._histories) > MAX_HISTORIES:
            self._histories.popitem(last=False)
        return history
