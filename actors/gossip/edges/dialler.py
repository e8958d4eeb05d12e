"""Maintains outbound gossip connections, with exponential backoff and failover between a node's endpoints.

Each attempt is one `Link`. After the handshake it sends a hello, and the connection is *established* once the hello is
answered. A *target* is a node that is dialled, and `curve` is its public CURVE key (ZeroMQ's transport key).
"""

from collections.abc import Callable, Collection, Iterable, Iterator
from random import Random

from actors.gossip.edges.events import (
    ClosedIdle,
    Connected,
    ConnectFailed,
    Disconnected,
    Event,
    ProtocolViolated,
    Reason,
    TcpConnected,
)
from actors.gossip.edges.frames import HELLO_FRAMES
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link import Connector, LinkError, OutboundLink
from actors.gossip.edges.targets import Attempt, Target, canonical_endpoint
from smeg.documents.endpoints import Endpoint, is_host_name, is_private
from smeg.edges.system.sockets import parse_address
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.backoff import exponential_wait
from smeg.util.schedule import Schedule

RETURN_JITTER = 1.0
"""Seconds over which the dials to a node that is back are spread. All members get that news at once."""


class Dialler:
    """Owns the outbound connections, and appends their events to `events`. Times are monotonic seconds."""

    def __init__(
        self, connector: Connector, limits: Limits, rng: Random, events: list[Event], accepts_names: bool = False
    ) -> None:
        self._accepts_names = accepts_names
        self._connector = connector
        self._limits = limits
        self._keepalive_limits = limits
        self._rng = rng
        self._targets: dict[bytes, Target] = {}
        self._attempts: dict[int, tuple[Target, Attempt]] = {}
        """By descriptor."""
        self._events = events
        self.may_dial: Callable[[bytes], bool] = lambda curve: True
        """Called before each attempt. A key that it rejects is no longer dialled."""
        self.has_more = False
        """Whether the last `read` may have left input behind."""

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
            if attempt := target.established:
                yield target.curve, attempt.link.round_trip()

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

    def hang_up(self, curve: bytes) -> None:
        target = self._targets.pop(curve, None)
        if target is None:
            return
        if attempt := target.established:
            self._events.append(ClosedIdle(curve, attempt.endpoint))
        self._disconnect(target)

    def update_endpoints(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> None:
        """Update the endpoints of `curve`, and reconnect if its connection leads to none of them."""
        target = self._add_or_update_target(curve, endpoints, now)
        if target is None:
            return
        attempt = target.established
        if attempt and attempt.endpoint not in target.endpoints:
            target.position = 0
            self._close_and_retry(target, attempt, now)

    def addresses_lost(self, addresses: Collection[str], now: float) -> None:
        """Redial the connections from local addresses that this host has lost."""
        for target in self._targets.values():
            attempt = target.attempt
            if attempt and attempt.is_connected and attempt.link.local_address() in addresses:
                self._handle_error(target, attempt, Reason.CLOSED, now)

    def reset_backoff(self, now: float) -> None:
        """Promptly redial every key without a TCP connection, aborting pending connects. Call this after a network
        change, which makes earlier failures irrelevant."""
        for target in self._targets.values():
            if target.attempt is None or not target.attempt.is_connected:
                self._disconnect(target)
                target.failures = target.position = 0
                target.retry_at = now + self._jittered(self._limits.min_backoff)

    def nodes_returned(self, curves: Iterable[bytes], now: float) -> None:
        """Reset the backoff of these keys. A running attempt continues, because it may be about to succeed."""
        for target in filter(None, map(self._targets.get, curves)):
            if not target.established:
                target.failures = 0
                target.retry_at = min(target.retry_at, now + self._rng.uniform(0.0, RETURN_JITTER))

    def redial_stalled(self, curves: Iterable[bytes], now: float) -> None:
        """Replace the connections to these keys that are in TCP retransmission backoff."""
        for target in filter(None, map(self._targets.get, curves)):
            attempt = target.established
            if attempt and attempt.link.is_backing_off():
                self._close_and_retry(target, attempt, now)

    def connected_from(self, curve: bytes, address: str, now: float) -> None:
        """Handle an inbound connection of `curve` from `address`. If the outbound connection leads to a different,
        private address, the node has probably left that network, so reconnect."""
        target = self._targets.get(curve)
        source = parse_address(address)
        attempt = target.attempt if target is not None else None
        if target is None or attempt is None or attempt.answered_at is None or source is None:
            return

        # Leave new connections alone, or two multihomed hosts would make each other reconnect forever.
        is_new = now < attempt.answered_at + self._limits.min_handshake
        if not is_new and is_private(attempt.endpoint.host) and attempt.endpoint.host != str(source):
            self._close_and_retry(target, attempt, now)

    def set_keepalive(self, limits: Limits) -> None:
        """Apply these TCP keepalive times to established and future connections."""
        self._keepalive_limits = limits
        for target in self._targets.values():
            if attempt := target.established:
                self._apply_keepalive(target, attempt.link)

    def _apply_keepalive(self, target: Target, link: OutboundLink) -> None:
        limits = self._keepalive_limits
        user_timeout = max(limits.user_timeout, target.rtt.time_for(2))
        link.set_keepalive(limits.keepalive, limits.keepalive_interval, user_timeout)

    def _add_or_update_target(self, curve: bytes, endpoints: tuple[Endpoint, ...], now: float) -> Target | None:
        """Returns None if the target is new and has no usable endpoint, or if `max_outbound` is reached."""
        distinct = self._check_endpoints(curve, endpoints)
        target = self._targets.get(curve)
        if target is not None:
            target.wanted_at = now
            if distinct and distinct != target.endpoints:
                target.endpoints = distinct
                target.position = 0
                target.retry_at = min(target.retry_at, now + self._jittered(self._limits.min_backoff))
            return target

        if not distinct:
            return None
        if len(self._targets) >= self._limits.max_outbound:
            self._events.append(ConnectFailed(curve, distinct[0], Reason.TOO_MANY))
            return None
        target = Target(curve, distinct, retry_at=now, wanted_at=now)
        self._targets[curve] = target
        return target

    def _check_endpoints(self, curve: bytes, endpoints: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
        """Report each unusable endpoint as an event. Returns the others, canonical and without duplicates."""
        usable = []
        for endpoint in endpoints[: self._limits.max_endpoints]:
            if canonical := canonical_endpoint(endpoint):
                usable.append(canonical)
            elif self._accepts_names and is_host_name(endpoint.host):
                usable.append(endpoint)
            else:
                self._events.append(ConnectFailed(curve, endpoint, Reason.BAD_ENDPOINT))
        return tuple(dict.fromkeys(usable))

    def link(self, curve: bytes) -> OutboundLink | None:
        """The established connection to this key."""
        target = self._targets.get(curve)
        if target is None:
            return None
        attempt = target.established
        return attempt.link if attempt else None

    def mark_established(self, curve: bytes, now: float) -> None:
        """Handle the reply to the hello."""
        target = self._targets[curve]
        attempt = target.attempt
        if attempt and attempt.answered_at is None:
            target.mark_answered(attempt, now)
            target.rtt = attempt.link.round_trip()  # By now the kernel has measured several round trips.
            self._apply_keepalive(target, attempt.link)
            self._events.append(Connected(curve, attempt.endpoint))

    def mark_used(self, curve: bytes, now: float) -> None:
        """Restart the idle timer of the connection to `curve`."""
        target = self._targets.get(curve)
        if target and target.attempt:
            target.attempt.used_at = now

    def read(self, now: float) -> Iterator[tuple[bytes, int, list[bytes]]]:
        """Read once from each connection that has input. Yields the key, the descriptor and the parts of each message,
        while its connection is still open."""
        self.has_more = False
        for descriptor in self._connector.ready():
            target, attempt = self._attempts[descriptor]
            messages: list[list[bytes]] = []
            error = self._advance(target, attempt, messages, now)
            self.has_more |= attempt.link.has_more
            for parts in messages:
                yield target.curve, descriptor, parts
            if error is not None:
                if error.violation:
                    self._events.append(ProtocolViolated(target.curve, error.violation))
                self._handle_error(target, attempt, error.reason, now)

    def _advance(self, target: Target, attempt: Attempt, messages: list[list[bytes]], now: float) -> LinkError | None:
        link = attempt.link
        stage_before = link.stage
        try:
            link.advance(messages)
        except LinkError as error:
            return error

        if link.stage is not stage_before:
            attempt.progress_at = now
            if stage_before is None:  # The TCP handshake has just completed.
                attempt.rtt = target.rtt = link.round_trip()
                target.was_accepted = True
                self._events.append(TcpConnected(target.curve, attempt.rtt))
            elif attempt.handshake_done:
                link.send(HELLO_FRAMES)
        return None

    def act(self, schedule: Schedule) -> None:
        """Start attempts that are due, time out unanswered ones, and close idle connections. Call `read` first."""
        due = [each for each in self._targets.values() if schedule.is_due(each.deadline(self._limits))]
        for target in due:
            self._handle_deadline(target, schedule.now)

    def close(self) -> None:
        for target in self._targets.values():
            self._disconnect(target)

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
                self._handle_error(target, attempt, attempt.timeout_reason(), now)

    def _connect(self, target: Target, endpoint: Endpoint, now: float, is_redial: bool = False) -> None:
        if not self.may_dial(target.curve):
            del self._targets[target.curve]
            return

        timeout = target.connect_timeout(self._limits)
        try:
            link = self._connector.connect(target.curve, endpoint, self._keepalive_limits)
        except LinkError as error:
            self._fail(target, endpoint, is_redial, error.reason, now)
            has_tried_all = not is_redial and target.failures % len(target.endpoints) == 0
            if has_tried_all:
                # This host may get a route in a moment, as during a boot. So a round takes as long as a timeout.
                target.retry_at += timeout
            return

        target.attempt = Attempt(link, endpoint, now, timeout, target.timeout_factor, is_redial)
        self._attempts[link.descriptor] = target, target.attempt

    def _handle_error(self, target: Target, attempt: Attempt, reason: Reason, now: float) -> None:
        if target.established:
            self._close_and_retry(target, attempt, now)
        else:
            self._fail(target, attempt.endpoint, attempt.is_redial, reason, now)

    def _fail(self, target: Target, endpoint: Endpoint, is_redial: bool, reason: Reason, now: float) -> None:
        if not is_redial and endpoint == target.next_endpoint:  # The endpoints may have changed.
            target.position += 1
        self._end_and_back_off(target, is_redial, ConnectFailed(target.curve, endpoint, reason), now)

    def _end_and_back_off(self, target: Target, is_redial: bool, event: Event, now: float) -> None:
        """End the attempt and schedule the next. The wait grows after each full round of the endpoints."""
        self._events.append(event)
        self._disconnect(target)
        if is_redial:  # An extra attempt, outside the rotation of the endpoints, does not grow the wait.
            target.retry_at = max(target.retry_at, now + self._jittered(self._limits.min_backoff))
            return

        target.failures += 1
        rounds, failures_in_round = divmod(target.failures, len(target.endpoints))
        wait = self._limits.min_backoff
        if failures_in_round == 0:
            max_wait = self._limits.max_backoff_if_accepted if target.was_accepted else self._limits.max_backoff
            wait = exponential_wait(wait, max_wait, rounds)
            target.was_accepted = False
        target.retry_at = now + self._jittered(wait)

    def _close_and_retry(self, target: Target, attempt: Attempt, now: float) -> None:
        """End the connection and schedule a retry. The backoff is reset if the connection was stable."""
        lifetime = now - (attempt.answered_at or now)
        if lifetime >= self._limits.stable_after:
            target.failures = 0
        # A server cuts a non-member's connection before it counts as idle. An unused one must not be renewed for ever.
        if attempt.used_at != attempt.answered_at:
            target.wanted_at = now
        self._end_and_back_off(target, attempt.is_redial, Disconnected(target.curve, attempt.endpoint), now)

    def _disconnect(self, target: Target) -> None:
        attempt, target.attempt = target.attempt, None
        if attempt is not None:
            del self._attempts[attempt.link.descriptor]
            attempt.link.close()

    def _jittered(self, wait: float) -> float:
        return wait * self._rng.uniform(0.5, 1.0)
