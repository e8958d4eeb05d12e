"""Tests that this host's packets and DNS queries work through its exit node, without using any public service.

1. A route lookup must show that packets for the exit node enter a mesh interface.
2. For each IP version, a query for `localhost` and a TCP connection go to port 53 of `EXIT_DNS_IPS`. The exit node's
   daemon intercepts both, and responds with its node id.
3. If another VPN's policy routing sends this host's DNS queries past the exit node, its DNS servers must respond.
4. A PTR query for 127.0.0.1, which every DNS server can answer (RFC 6303), tests the exit node's upstream servers.

Sockets for the exit node have its fwmark (`EXIT_MARK`) and are bound to the mesh interface, so nothing leaks.
"""

import socket
import time
from collections.abc import Collection
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address

import dns.exception
import dns.message
from msgspec import Struct

from smeg.dns.exit_queries import NO_RESOLVER, answering_exit, query_for_exit
from smeg.edges.dns.nameservers import effective_nameservers
from smeg.edges.netlink.route_lookup import egress_for
from smeg.edges.system.sockets import closed_on_error, family_of, is_readable
from smeg.errors import LocalError, Problem
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.tunnels.interface import EXIT_MARK
from smeg.problems.exits import NO_ANSWER
from smeg.problems.host import EXIT_DIVERTED

ANSWER_TIMEOUT = 2.0
"""Seconds to wait for one answer."""
RESOLVERS_TIMEOUT = 6.0
"""Seconds to wait for the exit node's upstream servers. Longer than the exit node's own timeout."""
TOTAL_TIMEOUT = 8.0
"""Seconds that a probe takes at most."""
REPEAT_EVERY = 0.25
"""Seconds between retransmissions of a query. Short, because the tunnel may be just coming up."""
_PORT = 53
_MAX_RESPONSE_BYTES = 4096
_STATUS_HINT = "`smeg-cli status` here and on the exit node may show why"
_NO_RESOLVER_PROBLEM = Problem(
    "exit-no-resolver",
    "names do not resolve through the exit node, because none of its DNS servers answers",
    "check the servers in /etc/resolv.conf on the exit node",
)

Address = IPv4Address | IPv6Address


class _Target(Struct, frozen=True):
    address: Address
    bind_to_interface: str | None = None


class ExitProbe:
    """One test of the IP `versions`. `exits` are the ids of the exit nodes that may respond."""

    def __init__(self, versions: Collection[int], exits: Collection[str]) -> None:
        self._addresses = [address for address in EXIT_DNS_IPS if address.version in versions]
        self._exits = exits
        self._deadline = time.monotonic() + TOTAL_TIMEOUT

    def run(self) -> Problem | None:
        """Blocks. Raises `LocalError` if the exit node does not work, and `OSError` if a route lookup fails. Returns a
        warning if it forwards packets but cannot resolve names."""
        targets = [_mesh_target(address) for address in self._addresses]
        self._probe_exit(targets)
        self._check_own_resolvers()
        query = dns.message.make_query("1.0.0.127.in-addr.arpa", "PTR", use_edns=0)
        response = self._query(targets[0], query, RESOLVERS_TIMEOUT, repeat_every=ANSWER_TIMEOUT)
        return _NO_RESOLVER_PROBLEM if response is not None and NO_RESOLVER in response.options else None

    def _probe_exit(self, targets: list[_Target]) -> None:
        """Run step 2. Raises `LocalError`."""
        unanswered = []
        for target in targets:
            response = self._query(target, query_for_exit(), ANSWER_TIMEOUT)
            node = answering_exit(response) if response is not None else None
            if node is None or not self._gets_tcp_response(target):
                unanswered.append(target)
            elif node not in self._exits:
                raise LocalError(NO_ANSWER, "another exit node still gets the traffic of this host", _STATUS_HINT)
        if len(unanswered) == len(targets):
            raise LocalError(NO_ANSWER, "nothing answers through the exit node", _STATUS_HINT)
        if unanswered:
            version = unanswered[0].address.version
            raise LocalError(NO_ANSWER, f"IPv{version} gets no answer through the exit node", _STATUS_HINT)

    def _check_own_resolvers(self) -> None:
        """Run step 3. Raises `LocalError` if all DNS servers bypass the exit node and none responds."""
        servers = [each for each in effective_nameservers() if not (each.is_loopback or each.is_link_local)]
        routed = ((server, egress_for(server, EXIT_MARK)) for server in servers)
        egresses = {server: egress for server, egress in routed if egress is not None and not egress.in_mesh}
        if not egresses or len(egresses) < len(servers):
            return
        if all(self._query(_Target(server), query_for_exit(), ANSWER_TIMEOUT) is None for server in egresses):
            server, egress = next(iter(egresses.items()))
            message = (
                "names do not resolve: a routing rule of another program sends the queries for this host's DNS "
                f"server {server} to {egress.interface} instead of the exit node, and they get no answer"
            )
            raise EXIT_DIVERTED.error(message, "dns", interface=egress.interface)

    def _query(
        self, target: _Target, query: dns.message.Message, seconds: float, repeat_every: float = REPEAT_EVERY
    ) -> dns.message.Message | None:
        """Any response, even an error. None after a timeout or a socket error."""
        deadline = min(self._deadline, time.monotonic() + seconds)
        with suppress(OSError), _open_socket(target, socket.SOCK_DGRAM) as sock:
            sock.connect((str(target.address), _PORT))
            while (now := time.monotonic()) < deadline:
                sock.send(query.to_wire())
                if (response := _await_response(sock, query, min(deadline, now + repeat_every))) is not None:
                    return response
        return None

    def _gets_tcp_response(self, target: _Target) -> bool:
        """Whether a TCP SYN gets a response. A reset counts, because the access rules may allow DNS only over UDP."""
        try:
            with _open_socket(target, socket.SOCK_STREAM) as sock:
                sock.settimeout(max(REPEAT_EVERY, min(ANSWER_TIMEOUT, self._deadline - time.monotonic())))
                sock.connect((str(target.address), _PORT))
        except OSError as error:
            return isinstance(error, ConnectionRefusedError)
        return True


def _mesh_target(address: Address) -> _Target:
    """Raises `LocalError` if the route to `address` does not enter a mesh."""
    egress = egress_for(address, EXIT_MARK)
    family = f"IPv{address.version}"
    if egress is None:
        raise LocalError(NO_ANSWER, f"this host has no route to the exit node for {family}", _STATUS_HINT)
    if not egress.in_mesh:
        message = f"the routing rules of this host send {family} to {egress.interface} instead of the exit node"
        raise EXIT_DIVERTED.error(message, "rules", family=address.version)
    return _Target(address, egress.interface)


def _open_socket(target: _Target, kind: socket.SocketKind) -> socket.socket:
    sock = socket.socket(family_of(str(target.address)), kind | socket.SOCK_NONBLOCK)
    with closed_on_error(sock):
        if target.bind_to_interface:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, target.bind_to_interface.encode())
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, EXIT_MARK)
    return sock


def _await_response(sock: socket.socket, query: dns.message.Message, deadline: float) -> dns.message.Message | None:
    """Wait for a matching response until the monotonic time `deadline`, skipping other packets. Raises `OSError`."""
    while (left := deadline - time.monotonic()) > 0 and is_readable(sock, left):
        with suppress(dns.exception.DNSException, ValueError):
            response = dns.message.from_wire(sock.recv(_MAX_RESPONSE_BYTES))
            if query.is_response(response):
                return response
    return None
