"""Defines the gossip transport as the Gossip actor uses it, with the dialling that needs no socket.

`transport.py` adds the real sockets, and the simulator its own.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Container, Iterable

from msgspec import Struct

from actors.gossip.edges.dialler import Dialler
from actors.gossip.edges.events import Event, InboundOpened
from actors.gossip.edges.limits import Limits
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES
from smeg.errors import LocalError, Problem
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip
from smeg.util.schedule import Schedule

BACKLOG_SECONDS = 1.0
"""Once the sockets have been non-empty for this long, arrival times are taken from TCP_INFO."""


class Inbound(Struct, frozen=True):
    curve: bytes
    """The sender's authenticated CURVE key."""
    mesh: str
    channel: bytes
    payload: bytes
    address: str = ""
    """The source address. Like `rtt`, it is set only for `DIAL_BACK`, a request to test if the sender is reachable."""
    rtt: RoundTrip = UNKNOWN_RTT
    arrived_at: float | None = None
    """Set only during a backlog: when the connection last received data or, if closed, when the backlog began."""


class Batch(Struct, frozen=True):
    messages: tuple[Inbound, ...]
    events: tuple[Event, ...]
    more: bool
    """Whether more can be read at once."""
    turns: int = 0
    """How many connections had their turn, if `more`. See `Transport.fair_queue_round`."""


class BaseTransport(ABC):
    """Sends and receives gossip. First `admit` the members. Then call `receive` when the descriptor is readable, and
    `act` after any change.

    Nodes are identified by their public CURVE key, `curve`. Times are monotonic seconds.
    """

    def __init__(self, port: int, dialler: Dialler, events: list[Event]) -> None:
        """The dialler and the inbound connections append to `events`."""
        self.port = port
        self._dialler = dialler
        self._events = events

    @abstractmethod
    def descriptor(self) -> int:
        """The descriptor to poll for reading. It is edge-triggered: check `pending` before each wait."""

    @abstractmethod
    def pending(self) -> bool:
        """Whether `receive` would find something now that the descriptor may not report."""

    @abstractmethod
    def admit(self, members: Container[bytes]) -> None:
        """Set the CURVE keys of the members of all meshes. `members` may be a live view; call again when it changes."""

    @abstractmethod
    def answer_key_queries(self, meshes: Callable[[], list[str]]) -> None:
        """Tell this node's CURVE key to callers that know the id of one of these meshes."""

    @abstractmethod
    def answer_code_queries(self, mesh: str, boxes: tuple[bytes, ...]) -> None:
        """Set the encrypted tokens of a mesh that any caller may fetch."""

    @abstractmethod
    def addresses_lost(self, addresses: Collection[str], now: float) -> None:
        """Redial outbound and close inbound connections on lost local addresses. TCP would take long to notice."""

    @abstractmethod
    def close_stalled(self, curves: Collection[bytes], now: float) -> None:
        """Close the connections with these keys that are in TCP retransmission backoff, and redial the outbound ones.
        They would otherwise stay silent for seconds after the link recovers."""

    @abstractmethod
    def listen(self, address: str, port: int) -> None:
        """Rebind to another address and port. On failure, raises `LocalError` and changes nothing."""

    @abstractmethod
    def reaches(self, curve: bytes) -> bool:
        """Whether there is a connection in either direction over which to send to `curve`."""

    @abstractmethod
    def send_to_many(self, curves: Iterable[bytes], mesh: str, channel: bytes, payload: bytes) -> int:
        """Send one message to several keys. Returns for how many it was queued."""

    @abstractmethod
    def send_on_all_connections(self, curve: bytes, mesh: str, channel: bytes, payload: bytes) -> None:
        """Like `send`, but over every connection with this key. Cloned daemons may share a key."""

    @abstractmethod
    def receive(self, now: float) -> Batch:
        """Read a limited number of messages, and advance a limited number of handshakes. Never waits."""

    @abstractmethod
    def fair_queue_round(self) -> int:
        """The turns (`Batch.turns`) after which fair queueing has served every connection and waiting handshake."""

    @abstractmethod
    def problems(self) -> list[Problem]:
        """The problems of the listening socket."""

    @abstractmethod
    def act(self, schedule: Schedule) -> tuple[Event, ...]:
        """Do everything that is due: dial again, give up attempts, close connections, accept connections again."""

    @abstractmethod
    def rtts(self) -> dict[bytes, RoundTrip]:
        """Sample the RTT by key (see `Connections.rtts`). Of two connections with one key, the larger RTT counts: the
        other connection may have been idle since the link became slow."""

    @abstractmethod
    def counters(self) -> dict[str, int]:
        """Totals of messages, payload bytes, drops and handshakes, and the current numbers of connections."""

    @abstractmethod
    def close(self) -> None:
        """Close everything at once. Messages that were not sent are lost. May be called again."""

    def dial_only(self, may_dial: Callable[[bytes], bool]) -> None:
        """Set a predicate that must allow a key before each connection attempt. Open connections stay."""
        self._dialler.may_dial = may_dial

    def dial(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Keep a connection to `curve` at one of `endpoints` until it is idle. Raises `LocalError` for a bad key."""
        if len(curve) != KEY_BYTES:
            raise LocalError("bad-key", f"a CURVE key has {KEY_BYTES} bytes, this has {len(curve)}")
        self._dialler.dial(curve, endpoints, now)

    def redial(
        self, curve: bytes, endpoints: tuple[Endpoint, ...], first: Endpoint | None, now: float
    ) -> tuple[Endpoint, ...]:
        """Like `dial`, but ignore the backoff, and begin at `first` if given. A running attempt continues. Returns the
        usable endpoints, in the canonical form that events use."""
        return self._dialler.redial(curve, endpoints, first, now)

    def dialled(self) -> tuple[bytes, ...]:
        """The keys that this node is connected to or dialling."""
        return tuple(self._dialler)

    def has_outbound(self, curve: bytes) -> bool:
        """Whether a connection that this node has dialled is established. `send` then uses that one."""
        return self._dialler.link(curve) is not None

    def hang_up(self, curve: bytes) -> None:
        """Stop dialling `curve`, and close the outbound connection."""
        self._dialler.hang_up(curve)

    def update_endpoints(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        self._dialler.update_endpoints(curve, endpoints, now)

    def reset_backoff(self, now: float) -> None:
        self._dialler.reset_backoff(now)

    def nodes_returned(self, curves: Iterable[bytes], now: float) -> None:
        """Reset the backoff of these keys, because their nodes are reported to be alive again."""
        self._dialler.nodes_returned(curves, now)

    def set_keepalive(self, limits: Limits) -> None:
        """Apply these TCP keepalive times to outbound connections."""
        self._dialler.set_keepalive(limits)

    def mark_used(self, curve: bytes, now: float) -> None:
        """Restart the idle timer of the outbound connection to `curve`."""
        self._dialler.mark_used(curve, now)

    def send(self, curve: bytes, mesh: str, channel: bytes, payload: bytes) -> bool:
        """Queue a message for `curve`. Returns False if it was dropped. True does not guarantee delivery."""
        return self.send_to_many((curve,), mesh, channel, payload) == 1

    def _take_events(self) -> tuple[Event, ...]:
        events = tuple(self._events)
        self._events.clear()
        return events

    def _handle_new_sender(self, curve: bytes, rtt: RoundTrip, address: str, now: float) -> None:
        self._events.append(InboundOpened(curve, rtt))
        # The link works again, so do not leave messages on an outbound connection that is stale.
        self._dialler.redial_stalled((curve,), now)
        self._dialler.connected_from(curve, address, now)
