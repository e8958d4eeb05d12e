"""Simulates TCP connections where their behaviour matters to gossip.

- A connect needs both directions to be open. A host without a daemon refuses it.
- While the path is down, data is retransmitted with exponential backoff, until the user timeout aborts the connection.
- A connection does not survive a new address or NAT mapping, but neither end is told.
- Data for an end that no longer exists is answered with a reset.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from actors.gossip.edges.curve import Stage
from actors.gossip.edges.descriptors import LONG_RTO_SECONDS
from actors.gossip.edges.events import Reason
from actors.gossip.edges.frames import hello_answer
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link import LinkError
from scenarios.simulated.network import Network, Station
from smeg.messages import Channel
from smeg.model.tunnels.round_trip import MIN_RTO, RoundTrip

SYN_RETRY = 1.0
"""Seconds after which an unanswered connect is repeated."""
_CHANNELS = {channel.value: channel for channel in Channel}


class Owner(Protocol):
    """The daemon that has a socket."""

    network: Network
    station: Station

    def socket_ready(self, socket: Socket) -> None:
        """The handshake has advanced, or the connection has failed."""


class Socket:
    """One end of a connection. Implements `actors.gossip.edges.link.OutboundLink`. The handshake takes two round trips:
    one for TCP, and one for CURVE and the hello."""

    has_more = False

    def __init__(self, owner: Owner, descriptor: int, address: str, limits: Limits) -> None:
        self.descriptor = descriptor
        self.station = owner.station
        self.stage: Stage | None = None
        self.error: Reason | None = None
        self.remote: Socket | None = None
        """The other end, once a host has accepted the connection."""
        self._owner = owner
        self._network = owner.network
        self._address = address
        self._starts = self.station.starts
        """The socket ends with its daemon, which shows in the station's count of daemon starts."""
        self._rebinds = self.station.rebinds
        """The station's count of new addresses and NAT mappings when the socket was opened."""
        self.is_closed = False
        self._user_timeout = limits.first_user_timeout
        self._max_unsent = limits.send_queue
        self._unsent: list[Sequence[bytes]] = []
        self._rto = 0.0
        """The retransmission timeout, or 0 while all data is acknowledged."""
        self.active_at = self._network.runtime.time
        """When the other end has last sent a message."""

    @property
    def is_open(self) -> bool:
        is_daemon_up = self.station.receiver is not None and self.station.starts == self._starts
        return is_daemon_up and not self.is_closed and self.error is None

    def connect(self, target: Station, accept: Callable[[], Socket | Reason]) -> None:
        """`accept` returns the target's end, or why there is none."""
        network = self._network
        runtime = self._network.runtime
        if not self.is_open:
            return
        if not network.connects(self.station.name, target.name):
            runtime.at(runtime.time + SYN_RETRY, lambda: self.connect(target, accept))
            return
        at = network.next_arrival(self.station, target) + network.next_arrival(target, self.station) - runtime.time
        result = accept()
        if isinstance(result, Reason):
            runtime.call(at, self.fail, result)
        else:
            self.remote = result
            result.remote = self
            runtime.call(at, self._owner.socket_ready, self)

    def advance(self, messages: list[list[bytes]]) -> None:
        if self.error is not None:
            raise LinkError(self.error)
        if self.stage is None:
            self.stage = Stage.GREETING
            self._owner.socket_ready(self)
        elif self.stage is Stage.GREETING:
            self.stage = Stage.READY
        else:
            messages.append(hello_answer(""))

    def send(self, parts: Sequence[bytes]) -> bool:
        """Transmit a message, or queue it while the path is down. Returns False if the queue is full."""
        if not self._rto and not self._is_path_up():
            self._rto = MIN_RTO + self.round_trip().smoothed
            self._set_retransmission_timer(abort_at=self._network.runtime.time + self._user_timeout)

        is_retransmitting = self._rto > 0
        if not is_retransmitting or (not self._unsent and self._loses_only_acks()):
            self._transmit(parts)
            return True

        has_room = len(self._unsent) < self._max_unsent
        if has_room:
            self._unsent.append(parts)
        return has_room

    def _addressable_remote(self) -> Socket | None:
        """The other end, unless either end has got a new address or NAT mapping."""
        remote = self.remote
        if remote is None:
            return None
        has_moved = self._rebinds != self.station.rebinds or remote._rebinds != remote.station.rebinds
        return None if has_moved else remote

    def _is_path_up(self) -> bool:
        remote = self._addressable_remote()
        return remote is not None and self._network.connects(self.station.name, remote.station.name)

    def _loses_only_acks(self) -> bool:
        remote = self._addressable_remote()
        return remote is not None and remote.is_open and not self._network.is_blocked(self.station, remote.station)

    def _transmit(self, parts: Sequence[bytes]) -> None:
        network = self._network
        remote = self.remote
        (mesh, channel, payload) = parts
        assert remote is not None, "the path is up"
        if not remote.is_open:
            network.runtime.call(network.runtime.time + self.round_trip().smoothed, self.fail, Reason.CLOSED)
        elif mesh:
            remote.active_at = network.runtime.time
            network.mark_connected(self.station, remote.station)
            network.send(self.station, remote.station, mesh.decode(), _CHANNELS[channel], payload)
        else:  # The hello or its answer.
            at = network.next_arrival(self.station, remote.station)
            self.station.last_arrivals[remote.station.name] = at
            network.runtime.call(at, remote._owner.socket_ready, remote)

    def _set_retransmission_timer(self, abort_at: float) -> None:
        runtime = self._network.runtime
        runtime.call(min(runtime.time + self._rto, abort_at), self._retransmit, abort_at)

    def _retransmit(self, abort_at: float) -> None:
        if not self.is_open or self._network.runtime.time >= abort_at:
            self.fail(Reason.CLOSED)
        elif self._is_path_up():
            unsent = self._unsent
            self._unsent = []
            self._rto = 0.0
            for parts in unsent:
                self._transmit(parts)
        else:
            self._rto *= 2
            self._set_retransmission_timer(abort_at)

    def fail(self, reason: Reason) -> None:
        if self.is_open:
            self.error = reason
            self._owner.socket_ready(self)

    def close(self) -> None:
        remote = self.remote
        if self.is_open and remote is not None and self._is_path_up():
            at = self._network.next_arrival(self.station, remote.station)
            self._network.runtime.call(at, remote.fail, Reason.CLOSED)
        self.is_closed = True
        self.remote = None

    def set_keepalive(self, idle: float, interval: float, user_timeout: float) -> None:
        self._user_timeout = user_timeout

    def round_trip(self) -> RoundTrip:
        return self._network.round_trip(self.station, (self.remote or self).station)

    def local_address(self) -> str:
        return self._address

    def is_backing_off(self) -> bool:
        return self._rto >= LONG_RTO_SECONDS
