"""Dials members to find out whether others can reach them. It uses separate sockets, as a stranger would.

TCP works if the node at the other end has proved its CURVE key, and UDP works if its WireGuard has answered. A ping to
the member's address in the mesh shows whether its firewall lets in traffic from the tunnel.
"""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable, Iterable
from contextlib import suppress

import zmq

from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Secret, x25519_public
from smeg.edges.gossip.frames import MAX_FRAME
from smeg.edges.gossip.proven_endpoints import proven_endpoints, read_local_network
from smeg.edges.gossip.zmq_sockets import HANDSHAKE, monitor_events, open_monitor
from smeg.edges.system.sockets import family_of, is_readable, underlay_socket
from smeg.edges.underlay.pings import Echo
from smeg.errors import RemoteError
from smeg.host.own_pings import ROUTINE_TEST
from smeg.paths.evidence.initiation import ENTROPY, answered, initiation
from smeg.replacing import replace
from smeg.schedule import Schedule

MIN_TIMEOUT = 2.0
"""Seconds for an attempt. On a slow link it has as long as a handshake takes, up to `MAX_TIMEOUT`."""
MAX_TIMEOUT = 25.0
EXCHANGES = HANDSHAKE + 1
"""Round trips until the node at the other end has proved its key. One of them is for the TCP connection."""
PROBE_EVERY = 0.4
"""Seconds between two packets to one endpoint."""
POLL_EVERY = 0.05
"""Seconds between two checks for answers."""
MAX_DIAL_BACKS = 8
"""Attempts at the same time. Further requests get no answer."""
_MAX_ANSWER = 256
"""Bytes of a packet that are read."""
_MAX_PACKETS = 256
"""Packets that one check reads from a socket, so that a flood does not hold up the actor."""
Resolve = Callable[[tuple[Endpoint, ...], float], tuple[Endpoint, ...]]
"""Returns the literal addresses that are known by now for some endpoints."""


class DialBackAttempt:
    """Dials a member at the ports in its record, but only at addresses from which it has connected
    (`proven_endpoints`)."""

    def __init__(self, own: Secret, request: m.DialBack, resolve: Resolve, now: float) -> None:
        self._request = request
        self._deadline = now + max(MIN_TIMEOUT, min(MAX_TIMEOUT, request.line.time_for(EXCHANGES)))
        self._probe_at = now
        self._entropy = os.urandom(ENTROPY)
        self._tcp_works = self._udp_works = False
        network, record = read_local_network(), request.member.record
        published = (record.gossip, record.wireguard) if request.member.may_be_peer else ((), ())
        gossip, tunnels = (
            proven_endpoints(request.address, _resolved(endpoints, resolve, now), network) for endpoints in published
        )
        self._tunnels = tunnels.endpoints
        self._unpublished = gossip.unpublished
        self._outside = gossip.outside
        # A client publishes no endpoints that could be dialled.
        self._conclusive = bool(published[0]) and gossip.conclusive and tunnels.conclusive
        self._echo = Echo(request.pinged, mark=ROUTINE_TEST) if request.pinged else None
        self._ping_answered = False
        if not gossip.endpoints and self._echo is None:
            self._deadline = now
        families = {family_of(endpoint.host) for endpoint in self._tunnels}
        self._sockets = {each: underlay_socket(each, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) for each in families}
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        # Without this reference the socket would be closed.
        dealer = self._dealer = self._context.socket(zmq.DEALER)
        dealer.setsockopt(zmq.LINGER, 0)
        # Nothing reads what the member sends, and libzmq would keep it in memory.
        dealer.setsockopt(zmq.MAXMSGSIZE, MAX_FRAME)
        dealer.setsockopt(zmq.RCVHWM, 1)
        dealer.setsockopt(zmq.CURVE_SERVERKEY, request.member.certified.curve)
        dealer.setsockopt(zmq.CURVE_PUBLICKEY, x25519_public(own))
        dealer.setsockopt(zmq.CURVE_SECRETKEY, own.reveal())
        self._monitor = open_monitor(self._context, dealer, "dial-back", zmq.EVENT_HANDSHAKE_SUCCEEDED)
        for endpoint in gossip.endpoints:
            dealer.setsockopt(zmq.IPV6, int(":" in endpoint.host))
            with suppress(zmq.ZMQError):
                dealer.connect(f"tcp://{endpoint}")

    def poll(self, now: float) -> m.DialledBack | None:
        """The result, or None while it is not known yet."""
        self._tcp_works |= any(True for _ in monitor_events(self._monitor, 16))
        self._udp_works |= any(map(self._answered, self._sockets.values()))
        self._ping_answered |= self._echo is not None and self._echo.answered()
        if now >= self._probe_at:
            self._probe_at = now + PROBE_EVERY
            if not self._udp_works:
                self._send_handshakes()
            if self._echo is not None and not self._ping_answered:
                self._echo.send()
        reached = self._tcp_works and self._udp_works
        if now < self._deadline and not (reached and (self._ping_answered or self._echo is None)):
            return None
        request = self._request
        found = (
            m.DialBackResult(self._tcp_works, self._udp_works, self._outside) if reached or self._conclusive else None
        )
        if found is not None and reached:
            found = replace(found, unpublished=self._unpublished)
        return m.DialledBack(
            request.mesh, request.member.key, request.number, found, self._ping_answered, request.address
        )

    def close(self) -> None:
        for udp in self._sockets.values():
            udp.close()
        if self._echo is not None:
            self._echo.close()
        self._context.destroy(linger=0)

    def _send_handshakes(self) -> None:
        key = self._request.member.certified.wireguard
        for endpoint in self._tunnels:
            # Each packet has an ephemeral key of its own, but the same index.
            entropy = os.urandom(KEY_BYTES) + self._entropy[KEY_BYTES:]
            # If the packet cannot be sent, or the member's key has a small order, the result is that UDP does not work.
            with suppress(OSError, RemoteError):
                packet = initiation(self._request.secret, key, time.time(), entropy)
                self._sockets[family_of(endpoint.host)].sendto(packet, (endpoint.host, endpoint.port))

    def _answered(self, udp: socket.socket) -> bool:
        # Packets that are not answers are read and ignored. If a port is closed at the other end, `recv` raises an
        # error.
        for _ in range(_MAX_PACKETS):
            if not is_readable(udp, 0):
                break
            with suppress(OSError):
                if answered(udp.recv(_MAX_ANSWER), self._entropy):
                    return True
        return False


class DialBacks:
    """All attempts that are under way."""

    def __init__(self, own: Secret) -> None:
        self._own = own
        """This node's CURVE key. Members are let in even where strangers have to wait."""
        self._open: list[DialBackAttempt] = []

    def begin(self, request: m.DialBack, resolve: Resolve, now: float) -> None:
        if len(self._open) < MAX_DIAL_BACKS:
            self._open.append(DialBackAttempt(self._own, request, resolve, now))

    def poll(self, schedule: Schedule) -> list[m.DialledBack]:
        """The results of the attempts that have ended."""
        found = []
        for attempt in list(self._open):
            outcome = attempt.poll(schedule.now)
            if outcome is not None:
                self._open.remove(attempt)
                attempt.close()
                found.append(outcome)
        if self._open:
            schedule.wake_at(schedule.now + POLL_EVERY)
        return found

    def close(self) -> None:
        while self._open:
            self._open.pop().close()


def _resolved(endpoints: Iterable[Endpoint], resolve: Resolve, now: float) -> list[Endpoint]:
    """Replace names by their addresses. Names without a known address stay as they are."""
    return [found for endpoint in endpoints for found in resolve((endpoint,), now) or (endpoint,)]
