"""Tests, at a member's request, whether it is reachable from outside, by dialling it back as in libp2p's AutoNAT.

The test uses fresh sockets, so it gains nothing from existing NAT or firewall state. TCP works if ZeroMQ's encryption
handshake (CURVE) succeeds, and UDP works if WireGuard responds to a handshake initiation. An optional ping to the
member's mesh address shows whether its firewall allows traffic from the tunnel.

Only *proven* endpoints are dialled: those at the address from which the member connects (`proven_endpoints.py`).
"""

import os
import select
import socket
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress

from actors.gossip.edges.curve import Stage
from actors.gossip.edges.events import Reason
from actors.gossip.edges.limits import HANDSHAKE_RTTS, Limits
from actors.gossip.edges.link import Link, LinkError
from actors.gossip.edges.proven_endpoints import ProvenEndpoints, proven_endpoints, read_underlay_view
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Secret
from smeg.edges.system.sockets import family_of, is_readable, underlay_socket
from smeg.edges.underlay.pings import Echo
from smeg.errors import RemoteError
from smeg.paths.initiation import ENTROPY_BYTES, initiation, is_response_to
from smeg.util.schedule import Schedule
from smeg.wire.own_pings import ROUTINE_TEST_PREFIX

MIN_TIMEOUT = 2.0
"""Lower bound of an attempt's timeout in seconds. The timeout grows with the RTT, up to `MAX_TIMEOUT`."""
MAX_TIMEOUT = 25.0
ROUND_TRIPS = HANDSHAKE_RTTS + 1
"""The TCP handshake, plus the ZeroMQ greeting and the CURVE handshake."""
PROBE_EVERY = 0.4
"""Seconds between two packets to one endpoint."""
POLL_EVERY = 0.05
"""Seconds between two checks for responses."""
MAX_DIAL_BACKS = 8
"""Concurrent attempts. Further requests are ignored."""
_MAX_RESPONSE_BYTES = 256
_MAX_PACKETS = 256
"""Packets that one check reads from a socket, so that a flood does not hold up the actor."""
Resolve = Callable[[tuple[Endpoint, ...], float], tuple[Endpoint, ...]]
"""Maps endpoints to the IP endpoints that are resolved so far, without blocking. The float is the current time."""


class DialBackAttempt:
    """One test. Construction opens its sockets and starts dialling, or raises `OSError`."""

    def __init__(self, own_key: Secret, request: m.DialBack, resolve: Resolve, now: float) -> None:
        self.request = request
        self._own_key = own_key
        self.gossip, self.wireguard = _endpoints_to_test(request, resolve, now)
        timeout = max(MIN_TIMEOUT, min(MAX_TIMEOUT, request.rtt.time_for(ROUND_TRIPS)))
        has_target = bool(self.gossip.endpoints or request.ping_address)
        self.deadline = now + timeout if has_target else now
        self.probe_at = now

        families = {family_of(endpoint.host) for endpoint in self.wireguard.endpoints}
        with ExitStack() as opened:
            # The payload starts with `mark`, so that this ping does not count as use of the tunnel.
            self.echo = Echo(request.ping_address, mark=ROUTINE_TEST_PREFIX) if request.ping_address else None
            if self.echo is not None:
                opened.callback(self.echo.close)
            kind = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
            self.udp_sockets = {each: opened.enter_context(underlay_socket(each, kind)) for each in families}
            self._poller = opened.enter_context(select.epoll())
            self._links: dict[Endpoint, Link] = {}
            opened.callback(self._close_links)
            self._dial()
            self._opened = opened.pop_all()

        self.entropy = os.urandom(ENTROPY_BYTES)
        """Contains the sender index by which responses to the handshake initiations are recognised."""
        self.tcp_works = self.udp_works = self.ping_answered = False

    def poll(self, now: float) -> m.DialledBack | None:
        """Read responses and resend probes. Returns the result, or None while the test is still running."""
        self._advance_links()
        self.udp_works |= any(map(self._read_response, self.udp_sockets.values()))
        self.ping_answered |= self.echo is not None and self.echo.poll_reply()

        if now >= self.probe_at:
            self.probe_at = now + PROBE_EVERY
            self._repeat_unanswered_probes()

        both_work = self.tcp_works and self.udp_works
        awaits_ping = self.echo is not None and not self.ping_answered
        is_complete = both_work and not awaits_ping
        if now < self.deadline and not is_complete:
            return None
        return self._report(both_work)

    def _repeat_unanswered_probes(self) -> None:
        if not self.tcp_works:
            with suppress(OSError):  # The first attempt was made, and a later one may be.
                self._dial()
        if not self.udp_works:
            self._send_handshakes()
        if self.echo is not None and not self.ping_answered:
            self.echo.send()

    def _dial(self) -> None:
        """Connect to each endpoint that has no connection. Raises `OSError` if this host cannot."""
        for endpoint in [each for each in self.gossip.endpoints if each not in self._links]:
            try:
                link = Link(self._own_key, self.request.member.certified.curve, endpoint, Limits(), self._poller)
            except LinkError as error:
                if error.reason is Reason.NO_SOCKET:
                    raise OSError(error.reason) from error
            else:
                self._links[endpoint] = link

    def _advance_links(self) -> None:
        ready = {descriptor for descriptor, _ in self._poller.poll(0)}
        ready_links = {endpoint: link for endpoint, link in self._links.items() if link.descriptor in ready}
        for endpoint, link in ready_links.items():
            try:
                link.advance([])
            except LinkError:
                self._links.pop(endpoint).close()

        if any(link.stage is Stage.READY for link in self._links.values()):
            self.tcp_works = True
            self._close_links()

    def _close_links(self) -> None:
        while self._links:
            _, link = self._links.popitem()
            link.close()

    def _report(self, both_work: bool) -> m.DialledBack:
        request = self.request
        result = None
        # A failure proves nothing for a client, which publishes no endpoints, or if an untested endpoint may work.
        has_endpoints = request.member.may_be_peer and request.member.record.gossip
        is_failure_conclusive = has_endpoints and self.gossip.conclusive and self.wireguard.conclusive
        if both_work or is_failure_conclusive:
            is_off_link = self.gossip.outside
            address_not_in_record = self.gossip.unpublished if both_work else ""
            result = m.DialBackResult(self.tcp_works, self.udp_works, is_off_link, address_not_in_record)
        member = request.member.key
        return m.DialledBack(request.mesh, member, request.number, result, self.ping_answered, request.address)

    def close(self) -> None:
        self._opened.close()

    def _send_handshakes(self) -> None:
        key = self.request.member.certified.wireguard
        for endpoint in self.wireguard.endpoints:
            # Each packet has an ephemeral key of its own, but the same index.
            entropy = os.urandom(KEY_BYTES) + self.entropy[KEY_BYTES:]
            # A send error or a small-order public key counts as "UDP does not work".
            with suppress(OSError, RemoteError):
                packet = initiation(self.request.secret, key, time.time(), entropy)
                self.udp_sockets[family_of(endpoint.host)].sendto(packet, (endpoint.host, endpoint.port))

    def _read_response(self, udp: socket.socket) -> bool:
        # Other packets are discarded. `recv` may raise an error if the remote port is closed.
        for _ in range(_MAX_PACKETS):
            if not is_readable(udp, 0):
                break
            with suppress(OSError):
                if is_response_to(udp.recv(_MAX_RESPONSE_BYTES), self.entropy):
                    return True
        return False


def _endpoints_to_test(request: m.DialBack, resolve: Resolve, now: float) -> list[ProvenEndpoints]:
    """The member's gossip endpoints, and then its WireGuard endpoints."""
    underlay = read_underlay_view()
    record = request.member.record
    published = (record.gossip, record.wireguard) if request.member.may_be_peer else ((), ())
    return [proven_endpoints(request.address, _resolved(each, resolve, now), underlay) for each in published]


class DialBacks:
    """The dial-back tests that this node is running for other members."""

    def __init__(self, own_key: Secret) -> None:
        self._own_key = own_key
        """This node's real CURVE key, so that the member's rate limit for non-members does not apply."""
        self._attempts: list[DialBackAttempt] = []

    def begin(self, request: m.DialBack, resolve: Resolve, now: float) -> str:
        """Returns an error message if the sockets cannot be opened. Such a request gets no answer, because even an
        inconclusive one would report a failed ping."""
        try:
            if len(self._attempts) < MAX_DIAL_BACKS:
                self._attempts.append(DialBackAttempt(self._own_key, request, resolve, now))
        except OSError as error:
            return str(error)
        return ""

    def poll(self, schedule: Schedule) -> list[m.DialledBack]:
        """Advance all attempts. Closes the finished ones and returns their results."""
        results = []
        for attempt in list(self._attempts):
            result = attempt.poll(schedule.now)
            if result is not None:
                self._attempts.remove(attempt)
                attempt.close()
                results.append(result)
        if self._attempts:
            schedule.wake_at(schedule.now + POLL_EVERY)
        return results

    def close(self) -> None:
        while self._attempts:
            self._attempts.pop().close()


def _resolved(endpoints: Iterable[Endpoint], resolve: Resolve, now: float) -> list[Endpoint]:
    """Replace names by their addresses. Names without a known address stay as they are."""
    resolved: list[Endpoint] = []
    for endpoint in endpoints:
        addresses = resolve((endpoint,), now)
        resolved += addresses or (endpoint,)
    return resolved
