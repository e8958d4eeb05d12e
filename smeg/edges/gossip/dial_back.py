"""Tests, at a member's request, whether it is reachable from outside, by dialling it back as in libp2p's AutoNAT.

The test uses fresh sockets, so it gains nothing from existing NAT or firewall state. TCP works if the CURVE handshake
succeeds, and UDP works if WireGuard responds to a handshake initiation. An optional ping to the member's mesh address
shows whether its firewall allows traffic from the tunnel.
"""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable, Iterable
from contextlib import suppress

import zmq
from msgspec import Struct

from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Secret, x25519_public
from smeg.edges.gossip.frames import MAX_FRAME
from smeg.edges.gossip.proven_endpoints import ProvenEndpoints, proven_endpoints, read_local_network
from smeg.edges.gossip.zmq_sockets import HANDSHAKE_RTTS, monitor_events, open_monitor
from smeg.edges.system.sockets import family_of, is_readable, underlay_socket
from smeg.edges.underlay.pings import Echo
from smeg.errors import RemoteError
from smeg.host.own_pings import ROUTINE_TEST_PREFIX
from smeg.paths.evidence.initiation import ENTROPY_BYTES, initiation, is_response_to
from smeg.schedule import Schedule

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


class DialBackAttempt(Struct):
    request: m.DialBack
    gossip: ProvenEndpoints
    wireguard: ProvenEndpoints
    deadline: float
    probe_at: float
    entropy: bytes
    """Contains the sender index by which responses to the handshake initiations are recognised."""
    context: zmq.Context[zmq.Socket[bytes]]
    dealer: zmq.Socket[bytes]
    monitor: zmq.Socket[bytes]
    udp_sockets: dict[socket.AddressFamily, socket.socket]
    echo: Echo | None
    tcp_works: bool = False
    udp_works: bool = False
    ping_answered: bool = False

    def poll(self, now: float) -> m.DialledBack | None:
        """Read responses and resend probes. Returns the result, or None while the test is still running."""
        self.tcp_works |= any(True for _ in monitor_events(self.monitor, 16))
        self.udp_works |= any(map(self._read_response, self.udp_sockets.values()))
        self.ping_answered |= self.echo is not None and self.echo.poll_reply()
        if now >= self.probe_at:
            self.probe_at = now + PROBE_EVERY
            if not self.udp_works:
                self._send_handshakes()
            if self.echo is not None and not self.ping_answered:
                self.echo.send()
        both_work = self.tcp_works and self.udp_works
        if now < self.deadline and not (both_work and (self.ping_answered or self.echo is None)):
            return None
        return self._report(both_work)

    def _report(self, both_work: bool) -> m.DialledBack:
        request, result = self.request, None
        # A client publishes no endpoints, so failing to reach it proves nothing.
        has_endpoints = request.member.may_be_peer and request.member.record.gossip
        if both_work or (has_endpoints and self.gossip.conclusive and self.wireguard.conclusive):
            unpublished = self.gossip.unpublished if both_work else ""
            result = m.DialBackResult(self.tcp_works, self.udp_works, self.gossip.outside, unpublished)
        member = request.member.key
        return m.DialledBack(request.mesh, member, request.number, result, self.ping_answered, request.address)

    def close(self) -> None:
        for udp in self.udp_sockets.values():
            udp.close()
        if self.echo is not None:
            self.echo.close()
        self.context.destroy(linger=0)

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


def start_attempt(own_key: Secret, request: m.DialBack, resolve: Resolve, now: float) -> DialBackAttempt:
    """Open sockets and dial the member's published ports, but only at its source address (`proven_endpoints.py`)."""
    network, record = read_local_network(), request.member.record
    published = (record.gossip, record.wireguard) if request.member.may_be_peer else ((), ())
    gossip, tunnel = (proven_endpoints(request.address, _resolved(each, resolve, now), network) for each in published)
    echo = Echo(request.ping_address, mark=ROUTINE_TEST_PREFIX) if request.ping_address else None
    timeout = max(MIN_TIMEOUT, min(MAX_TIMEOUT, request.rtt.time_for(ROUND_TRIPS)))
    deadline = now + timeout if gossip.endpoints or echo is not None else now
    families = {family_of(endpoint.host) for endpoint in tunnel.endpoints}
    udp = {each: underlay_socket(each, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) for each in families}
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    dealer = context.socket(zmq.DEALER)
    dealer.setsockopt(zmq.LINGER, 0)
    # Nothing reads what the member sends, and libzmq would keep it in memory.
    dealer.setsockopt(zmq.MAXMSGSIZE, MAX_FRAME)
    dealer.setsockopt(zmq.RCVHWM, 1)
    dealer.setsockopt(zmq.CURVE_SERVERKEY, request.member.certified.curve)
    dealer.setsockopt(zmq.CURVE_PUBLICKEY, x25519_public(own_key))
    dealer.setsockopt(zmq.CURVE_SECRETKEY, own_key.reveal())
    monitor = open_monitor(context, dealer, "dial-back", zmq.EVENT_HANDSHAKE_SUCCEEDED)
    for endpoint in gossip.endpoints:
        dealer.setsockopt(zmq.IPV6, int(":" in endpoint.host))
        with suppress(zmq.ZMQError):
            dealer.connect(f"tcp://{endpoint}")
    entropy = os.urandom(ENTROPY_BYTES)
    return DialBackAttempt(request, gossip, tunnel, deadline, now, entropy, context, dealer, monitor, udp, echo)


class DialBacks:
    def __init__(self, own_key: Secret) -> None:
        self._own_key = own_key
        """This node's real CURVE key, so that the member's rate limit for non-members does not apply."""
        self._attempts: list[DialBackAttempt] = []

    def begin(self, request: m.DialBack, resolve: Resolve, now: float) -> None:
        if len(self._attempts) < MAX_DIAL_BACKS:
            self._attempts.append(start_attempt(self._own_key, request, resolve, now))

    def poll(self, schedule: Schedule) -> list[m.DialledBack]:
        """Advance all attempts. Closes the finished ones and returns their results."""
        results = []
        for attempt in list(self._attempts):
            if (result := attempt.poll(schedule.now)) is not None:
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
    return [found for endpoint in endpoints for found in resolve((endpoint,), now) or (endpoint,)]
