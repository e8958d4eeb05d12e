"""Maintains outbound gossip connections, with exponential backoff and failover between a node's endpoints.

Each attempt is one `connect` of a shared ROUTER socket, under a new routing id. It sends a hello, and the connection is
*established* once the hello is answered. libzmq's own reconnection is disabled by a very long interval, because it has
no jitter and cannot move on to another endpoint. A *target* is a node that is dialled, and `curve` is its public CURVE
key (ZeroMQ's transport key). Only the constructor's `curve` is this node's own secret key.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import count
from random import Random

import zmq

from smeg.documents.endpoints import Endpoint, is_private
from smeg.documents.keys import Secret
from smeg.edges.gossip.descriptors import is_backing_off, local_address, round_trip, set_user_timeout
from smeg.edges.gossip.events import ClosedIdle, Connected, ConnectFailed, Disconnected, Event, Reason, TcpConnected
from smeg.edges.gossip.frames import HELLO_FRAMES
from smeg.edges.gossip.limits import Limits
from smeg.edges.gossip.targets import Attempt, Target, canonical_endpoint
from smeg.edges.gossip.zmq_sockets import MonitorEvent, make_router, monitor_events, open_monitor, set_keepalive
from smeg.edges.system.sockets import parse_address
from smeg.errors import RemoteError
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.schedule import Schedule

_NEVER_RECONNECT_MS = 24 * 3600 * 1000
"""libzmq adds a random time of up to the same length, and keeps the sum in 32 bits."""
_CONFLICT_WAIT = 1.0
"""Seconds to wait for another key's attempt at the same endpoint. After a host is reinstalled, its old key is still
dialled there, and fails within this time."""
_MONITORED_EVENTS = (
    zmq.EVENT_CONNECT_DELAYED
    | zmq.EVENT_CONNECT_RETRIED
    | zmq.EVENT_CONNECTED
    | zmq.EVENT_CLOSED
    | zmq.EVENT_DISCONNECTED
    | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL
    | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL
    | zmq.EVENT_HANDSHAKE_FAILED_AUTH
    | zmq.EVENT_HANDSHAKE_SUCCEEDED
)


class Dialler:
    """Owns the outbound connections, and appends their events to `events`. Times are monotonic seconds."""

    def __init__(
        self, context: zmq.Context[zmq.Socket[bytes]], curve: Secret, limits: Limits, rng: Random, events: list[Event]
    ) -> None:
        self._limits = limits
        self._user_timeout = limits.user_timeout
        self._rng = rng
        self._targets: dict[bytes, Target] = {}
        self._by_routing_id: dict[bytes, Target] = {}
        self._by_address: dict[str, Target] = {}
        self._connecting: dict[str, int] = {}
        """By address: how many attempts, including abandoned ones, libzmq has yet to report connected or closed."""
        self._routing_ids = count(1)
        self._events = events
        self.may_dial: Callable[[bytes], bool] = lambda curve: True
        """Called before each attempt. A key that it rejects is no longer dialled."""
        self.socket = make_router(context, curve, limits)
        self.socket.setsockopt(zmq.RECONNECT_IVL, _NEVER_RECONNECT_MS)
        # The socket monitor reports no errno. With this option, ECONNREFUSED is the only error that is not followed by
        # EVENT_CONNECT_RETRIED, so it can be recognised.
        self.socket.setsockopt(zmq.RECONNECT_STOP, zmq.RECONNECT_STOP_CONN_REFUSED)
        self.monitor = open_monitor(context, self.socket, "links", _MONITORED_EVENTS)

    def __len__(self) -> int:
        return len(self._targets)

    def __contains__(self, curve: object) -> bool:
        return curve in self._targets

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._targets)

    def count_established(self) -> int:
        return sum(1 for target in self._targets.values() if target.established)

    def rtts(self) -> Iterator[tuple[bytes, RoundTrip]]:
        for target in self._targets.values():
            if (attempt := target.established) and attempt.descriptor is not None:
                yield target.curve, round_trip(attempt.descriptor)

    def dial(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Keep a connection to `curve`. If it is already dialled, the new endpoints apply from the next attempt on."""
        is_dialled = curve in self._targets
        target = self._add_or_update_target(curve, endpoints, now)
        if target is not None and not is_dialled:
            self._connect(target, target.next_endpoint, now)

    def redial(
        self, curve: bytes, endpoints: tuple[Endpoint, ...], first: Endpoint | None, now: float
    ) -> tuple[Endpoint, ...]:
        """Connect now, ignoring the backoff: to `first` if given, or else to the next of `endpoints`. A running attempt
        or open connection is left alone. Returns the target's usable endpoints."""
        target = self._add_or_update_target(curve, endpoints, now)
        if target is None:
            return ()
        if target.attempt is None:
            self._connect(target, first or target.next_endpoint, now, is_redial=first is not None)
        return target.endpoints

    def update_endpoints(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Update the endpoints of `curve`, and reconnect if its connection leads to none of them."""
        target = self._add_or_update_target(curve, endpoints, now)
        if target is not None and (attempt := target.established) and attempt.endpoint not in target.endpoints:
            target.position = 0
            self._close_and_retry(target, attempt, now)

    def addresses_lost(self, addresses: Collection[str], now: float) -> None:
        """Redial the connections from local addresses that this host has lost."""
        for target in self._targets.values():
            attempt = target.attempt
            if attempt and attempt.descriptor is not None and local_address(attempt.descriptor) in addresses:
                self._handle_lost_connection(target, attempt, now)

    def reset_backoff(self, now: float) -> None:
        """Promptly redial every key without a TCP connection, aborting pending connects. Call this after a network
        change, which makes earlier failures irrelevant."""
        self.read_monitor(now)
        for target in self._targets.values():
            if target.attempt is None or target.attempt.descriptor is None:
                self._disconnect(target)
                target.failures = target.position = 0
                target.retry_at = now + self._jittered(self._limits.min_backoff)

    def redial_stalled(self, curves: Iterable[bytes], now: float) -> None:
        """Replace the connections to these keys that are in TCP retransmission backoff."""
        for target in filter(None, map(self._targets.get, curves)):
            attempt = target.established
            if attempt and attempt.descriptor is not None and is_backing_off(attempt.descriptor):
                self._close_and_retry(target, attempt, now)

    def connected_from(self, curve: bytes, address: str, now: float) -> None:
        """Handle an inbound connection of `curve` from `address`. If the outbound connection leads to a different,
        private address, the node has probably left that network, so reconnect."""
        target, source = self._targets.get(curve), parse_address(address)
        attempt = target.attempt if target is not None else None
        if target is None or attempt is None or attempt.answered_at is None or source is None:
            return
        # Leave new connections alone, or two multihomed hosts would make each other reconnect forever.
        is_new = now < attempt.answered_at + self._limits.min_handshake
        if not is_new and is_private(attempt.endpoint.host) and attempt.endpoint.host != str(source):
            self._close_and_retry(target, attempt, now)

    def set_keepalive(self, limits: Limits, now: float) -> None:
        """Apply new TCP keepalive times. libzmq sets them only on new connections, so open ones are replaced."""
        set_keepalive(self.socket, limits)
        self._user_timeout = limits.user_timeout
        for target in self._targets.values():
            if attempt := target.established:
                self._close_and_retry(target, attempt, now)

    def _add_or_update_target(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> Target | None:
        """Returns None if the target is new and has no usable endpoint, or if `max_outbound` is reached."""
        distinct = self._check_endpoints(curve, endpoints)
        target = self._targets.get(curve)
        if target is not None:
            target.wanted_at = now
            if distinct and distinct != target.endpoints:
                target.endpoints, target.position = distinct, 0
                target.retry_at = min(target.retry_at, now + self._jittered(self._limits.min_backoff))
        elif distinct and len(self._targets) >= self._limits.max_outbound:
            self._events.append(ConnectFailed(curve, distinct[0], Reason.TOO_MANY))
        elif distinct:
            target = self._targets[curve] = Target(curve, distinct, retry_at=now, wanted_at=now)
        return target

    def _check_endpoints(self, curve: bytes, endpoints: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
        """Report each unusable endpoint as an event. Returns the others, canonical and without duplicates."""
        usable = []
        for endpoint in endpoints[: self._limits.max_endpoints]:
            if canonical := canonical_endpoint(endpoint):
                usable.append(canonical)
            else:
                self._events.append(ConnectFailed(curve, endpoint, Reason.BAD_ENDPOINT))
        return tuple(dict.fromkeys(usable))

    def routing_id(self, curve: bytes) -> bytes | None:
        target = self._targets.get(curve)
        return attempt.routing_id if target is not None and (attempt := target.established) else None

    def is_connected_to(self, endpoint: Endpoint) -> bool:
        """Whether a connection to this endpoint is established, for any key."""
        target = self._by_address.get(f"tcp://{endpoint}")
        return target is not None and self.routing_id(target.curve) is not None

    def key_of(self, routing_id: bytes) -> bytes:
        """The authenticated server key of a connection. Raises `RemoteError` if the connection was abandoned."""
        if target := self._by_routing_id.get(routing_id):
            return target.curve
        raise RemoteError("late", "this connection has been closed already")

    def mark_established(self, routing_id: bytes, now: float) -> None:
        """Handle the reply to the hello."""
        target = self._by_routing_id.get(routing_id)
        if target and target.attempt and target.attempt.answered_at is None:
            target.mark_answered(target.attempt, now)
            # Reset the count, which stays too high if libzmq could not open a socket for an earlier attempt.
            self._connecting.pop(target.attempt.address, None)
            if target.attempt.descriptor is not None:
                # By now the kernel has measured several round trips.
                target.rtt = round_trip(target.attempt.descriptor)
                set_user_timeout(target.attempt.descriptor, max(self._user_timeout, target.rtt.time_for(2)))
            self._events.append(Connected(target.curve, target.attempt.endpoint))

    def mark_used(self, routing_id: bytes, now: float) -> None:
        if (target := self._by_routing_id.get(routing_id)) and target.attempt:
            target.attempt.used_at = now

    def read_monitor(self, now: float) -> None:
        for event in monitor_events(self.monitor, self._limits.batch * 4):
            if event.kind in (zmq.EVENT_CLOSED, zmq.EVENT_CONNECTED):
                is_of_abandoned_attempt = self._settle_oldest_connect(event.endpoint)
                if is_of_abandoned_attempt and event.kind == zmq.EVENT_CLOSED:
                    continue  # It must not count as a refusal of the current attempt.
            target = self._by_address.get(event.endpoint)
            if target and target.attempt:
                self._handle_event(target, target.attempt, event, now)

    def _settle_oldest_connect(self, address: str) -> bool:
        """Record that libzmq has reported the outcome of a connect. Returns whether newer ones are still pending."""
        pending = self._connecting.pop(address, 0)
        if pending > 1:
            self._connecting[address] = pending - 1
        return pending > 1

    def _handle_event(self, target: Target, attempt: Attempt, event: MonitorEvent, now: float) -> None:
        # Until this attempt's start is reported, a close event may be a late one of the previous attempt.
        match event.kind:
            case zmq.EVENT_CONNECT_DELAYED:
                attempt.has_started = True
            case zmq.EVENT_CONNECTED:
                attempt.has_started = True
                attempt.descriptor = event.value
                attempt.connected_at = now
                attempt.rtt = target.rtt = round_trip(event.value)
                target.was_accepted = True
                self._events.append(TcpConnected(target.curve, attempt.rtt))
            case zmq.EVENT_HANDSHAKE_SUCCEEDED:
                attempt.handshake_done = True
            case zmq.EVENT_CLOSED if attempt.has_started and attempt.descriptor is None:
                attempt.failed_at = now
            case zmq.EVENT_CONNECT_RETRIED if attempt.failed_at is not None:
                self._fail(target, attempt, Reason.UNREACHABLE, now)
            case zmq.EVENT_DISCONNECTED if attempt.descriptor == event.value:
                self._handle_lost_connection(target, attempt, now)
            case zmq.EVENT_HANDSHAKE_FAILED_AUTH if attempt.descriptor is not None:
                self._fail(target, attempt, Reason.DENIED, now)
            case zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL if attempt.descriptor is not None:
                self._fail(target, attempt, Reason.NO_HANDSHAKE, now)
            case zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL if attempt.descriptor is not None:
                # Either side's handshake may time out first. The errno depends on that, but the elapsed time does not.
                timed_out = now - attempt.connected_at >= self._limits.min_handshake / 2
                self._fail(target, attempt, Reason.HANDSHAKE_TIMEOUT if timed_out else Reason.NO_HANDSHAKE, now)

    def act(self, schedule: Schedule) -> None:
        """Start attempts that are due, time out unanswered ones, and close idle connections."""
        if not any(schedule.is_due(target.deadline(self._limits)) for target in self._targets.values()):
            return
        # If this call is late, the events that prevent a timeout may be waiting to be read.
        self.read_monitor(schedule.now)
        for target in list(self._targets.values()):
            if schedule.is_due(target.deadline(self._limits)):
                self._handle_deadline(target, schedule.now)

    def _handle_deadline(self, target: Target, now: float) -> None:
        attempt = target.attempt
        if attempt is None:
            if now >= target.wanted_at + self._limits.idle_timeout:
                del self._targets[target.curve]
            else:
                self._connect(target, target.next_endpoint, now)
        elif attempt.answered_at is not None:
            self._events.append(ClosedIdle(target.curve, attempt.endpoint))
            self._disconnect(self._targets.pop(target.curve))
        else:
            is_extended = target.extend_timeout(attempt)
            if is_extended and target.endpoints == (attempt.endpoint,):  # Keep waiting, as no failover is possible.
                self._events.append(ConnectFailed(target.curve, attempt.endpoint, attempt.timeout_reason()))
            else:
                self._fail(target, attempt, attempt.timeout_reason(), now)

    def _connect(self, target: Target, endpoint: Endpoint, now: float, is_redial: bool = False) -> None:
        # libzmq reserves the routing ids that begin with a zero byte.
        routing_id = b"\x01" + next(self._routing_ids).to_bytes(8, "big")
        attempt = Attempt(routing_id, endpoint, address=f"tcp://{endpoint}", started_at=now, is_redial=is_redial)
        attempt.connect_timeout = target.connect_timeout(self._limits)
        attempt.timeout_factor = target.timeout_factor
        if not self.may_dial(target.curve):
            del self._targets[target.curve]
            return
        if (occupant := self._by_address.get(attempt.address)) and occupant.attempt:
            # `disconnect` identifies a connection by its address, and would end the other key's connection, too.
            if occupant.attempt.answered_at is None and now < occupant.attempt.started_at + _CONFLICT_WAIT:
                target.retry_at = now + self._jittered(self._limits.min_backoff)
            else:
                self._fail(target, attempt, Reason.ENDPOINT_IN_USE, now)
            return
        self.socket.setsockopt(zmq.CURVE_SERVERKEY, target.curve)
        self.socket.setsockopt(zmq.CONNECT_ROUTING_ID, attempt.routing_id)
        self.socket.setsockopt(zmq.IPV6, int(":" in attempt.endpoint.host))
        try:
            self.socket.connect(attempt.address)
        except zmq.ZMQError:
            self._fail(target, attempt, Reason.BAD_ENDPOINT, now)
            return
        target.attempt = attempt
        self._connecting[attempt.address] = self._connecting.get(attempt.address, 0) + 1
        self._by_routing_id[attempt.routing_id] = self._by_address[attempt.address] = target
        with contextlib.suppress(zmq.ZMQError):  # Without its hello, the attempt times out.
            self.socket.send_multipart([attempt.routing_id, *HELLO_FRAMES], zmq.NOBLOCK)

    def _handle_lost_connection(self, target: Target, attempt: Attempt, now: float) -> None:
        if target.established:
            self._close_and_retry(target, attempt, now)
        else:
            self._fail(target, attempt, Reason.CLOSED, now)

    def _fail(self, target: Target, attempt: Attempt, reason: Reason, now: float) -> None:
        if not attempt.is_redial and attempt.endpoint == target.next_endpoint:  # The endpoints may have changed.
            target.position += 1
        self._end_and_back_off(target, attempt, ConnectFailed(target.curve, attempt.endpoint, reason), now)

    def _end_and_back_off(self, target: Target, attempt: Attempt, event: Event, now: float) -> None:
        """End the attempt and schedule the next. The wait grows after each full round of the endpoints."""
        self._events.append(event)
        self._disconnect(target)
        if attempt.is_redial:  # An extra attempt, outside the rotation of the endpoints, does not grow the wait.
            target.retry_at = max(target.retry_at, now + self._jittered(self._limits.min_backoff))
            return
        target.failures += 1
        rounds, failures_in_round = divmod(target.failures, len(target.endpoints))
        wait = self._limits.min_backoff
        if failures_in_round == 0:
            max_wait = self._limits.max_backoff_if_accepted if target.was_accepted else self._limits.max_backoff
            wait = min(max_wait, wait * 2.0 ** min(rounds, 32))
            target.was_accepted = False
        target.retry_at = now + self._jittered(wait)

    def _close_and_retry(self, target: Target, attempt: Attempt, now: float) -> None:
        """End the connection and schedule a retry. The backoff is reset if the connection was stable."""
        lifetime = now - (attempt.answered_at or now)
        if lifetime >= self._limits.stable_after:
            target.failures = 0
        target.wanted_at = now
        self._end_and_back_off(target, attempt, Disconnected(target.curve, attempt.endpoint), now)

    def _disconnect(self, target: Target) -> None:
        attempt, target.attempt = target.attempt, None
        if attempt is None:
            return
        self._by_routing_id.pop(attempt.routing_id, None)
        self._by_address.pop(attempt.address, None)
        # After a denial, libzmq has already closed the connection and no longer knows the address.
        with contextlib.suppress(zmq.ZMQError):
            self.socket.disconnect(attempt.address)

    def _jittered(self, wait: float) -> float:
        return wait * self._rng.uniform(0.5, 1.0)
