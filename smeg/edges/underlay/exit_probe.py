"""Tests whether packets and DNS queries of this host are answered through its exit. It asks no public service.

1. The kernel says where packets for the exit would go. That has to be a mesh.
2. In each family, a query for `localhost` and a TCP connection go to port 53 of `ANY_DNS_SERVER`. The daemon of the
   exit answers them itself, with its node id. An exit of release 3 passes them on to its DNS server, but only in the
   families in which it has one. Every DNS server knows that name.
3. The routing rules of another VPN may keep this host's own DNS servers from the exit. Then these have to answer.
4. A query for the name of 127.0.0.1 shows whether the exit's DNS servers answer. They know that, too (RFC 6303).

The sockets for the exit are bound to the interface of the mesh, so nothing leaves by the local network.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Collection
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address

import dns.exception
import dns.message
from msgspec import Struct

from smeg.edges.dns.nameservers import effective_nameservers
from smeg.edges.netlink.route_lookup import egress_for
from smeg.edges.system.sockets import family_of, is_readable
from smeg.errors import LocalError, Problem
from smeg.model.routes.exit_choice import ANY_DNS_SERVER, NO_ANSWER
from smeg.model.tunnels.interface import EXIT_MARK
from smeg.names.exit_queries import NO_RESOLVER, answering_exit, query_for_exit
from smeg.problems.host import EXIT_DIVERTED

ANSWER_TIMEOUT = 2.0
"""Seconds to wait for one answer."""
RESOLVERS_TIMEOUT = 6.0
"""Seconds to wait for the exit's DNS servers. The exit gives up on them before that."""
TOTAL_TIMEOUT = 8.0
"""Seconds that a probe takes at most."""
REPEAT_EVERY = 0.25
"""Seconds between two copies of a query. The tunnel may be about to come up."""
_PORT = 53
_MAX_ANSWER = 4096
_SEE_STATUS = "`smeg-cli status` here and on the exit node may show why"
_NO_NAMES = Problem(
    "exit-no-resolver",
    "names do not resolve through the exit node, because none of its DNS servers answers",
    "check the servers in /etc/resolv.conf on the exit node",
)

Address = IPv4Address | IPv6Address


class _Target(Struct, frozen=True):
    address: Address
    interface: str = ""
    """The only interface by which packets may leave. Empty for a socket like that of any program."""


class ExitProbe:
    """`versions` are the IP versions that the exits carry, and `exits` the ids of those that may answer."""

    def __init__(self, versions: Collection[int], exits: Collection[str]) -> None:
        self._addresses = [address for address in ANY_DNS_SERVER if address.version in versions]
        self._exits = exits
        self._ends_at = time.monotonic() + TOTAL_TIMEOUT

    def run(self) -> Problem | None:
        """Blocks. Raises `LocalError` if the exit does not work, and `OSError` if the kernel cannot be asked. Returns
        a warning if it works, but finds no names."""
        target, is_daemon = self._find_answering([_through_mesh(address) for address in self._addresses])
        self._check_own_resolvers()
        if not is_daemon:
            return None
        query = dns.message.make_query("1.0.0.127.in-addr.arpa", "PTR", use_edns=0)
        answer = self._ask(target, query, RESOLVERS_TIMEOUT, repeat_every=ANSWER_TIMEOUT)
        return _NO_NAMES if answer is not None and NO_RESOLVER in answer.options else None

    def _find_answering(self, targets: list[_Target]) -> tuple[_Target, bool]:
        """A target that has answered, and whether the daemon of the exit did that. Raises `LocalError`."""
        silent = []
        for target in targets:
            answer = self._ask(target, query_for_exit(), ANSWER_TIMEOUT)
            if answer is None or not self._connects(target):
                silent.append(target)
            elif (node := answering_exit(answer)) is None:
                return target, False
            elif node not in self._exits:
                raise LocalError(NO_ANSWER, "another exit node still gets the traffic of this host", _SEE_STATUS)
        if len(silent) == len(targets):
            raise LocalError(NO_ANSWER, "nothing answers through the exit node", _SEE_STATUS)
        # Among several exits, one of release 3 may get the query of IPv6.
        if silent and (len(self._exits) == 1 or silent[0].address.version == 4):
            message = f"IPv{silent[0].address.version} gets no answer through the exit node"
            raise LocalError(NO_ANSWER, message, _SEE_STATUS)
        return targets[0], True

    def _check_own_resolvers(self) -> None:
        """Raises `LocalError` if the queries of programs go neither to the exit nor to a server that answers."""
        servers = [each for each in effective_nameservers() if not (each.is_loopback or each.is_link_local)]
        ways = {each: way for each in servers if (way := egress_for(each, EXIT_MARK)) is not None and not way.in_mesh}
        if not ways or len(ways) < len(servers):
            return
        if all(self._ask(_Target(server), query_for_exit(), ANSWER_TIMEOUT) is None for server in ways):
            server, way = next(iter(ways.items()))
            message = (
                "names do not resolve: a routing rule of another program sends the queries for this host's DNS "
                f"server {server} to {way.interface} instead of the exit node, and they get no answer"
            )
            raise EXIT_DIVERTED.error(message, "dns", interface=way.interface)

    def _ask(
        self, target: _Target, query: dns.message.Message, seconds: float, repeat_every: float = REPEAT_EVERY
    ) -> dns.message.Message | None:
        """Any answer to the query, even an error. None if there is none in time, or if the packet is refused."""
        ends_at = min(self._ends_at, time.monotonic() + seconds)
        with suppress(OSError), _socket(target, socket.SOCK_DGRAM) as one:
            one.connect((str(target.address), _PORT))
            while (now := time.monotonic()) < ends_at:
                one.send(query.to_wire())
                if (answer := _answer_until(one, query, min(ends_at, now + repeat_every))) is not None:
                    return answer
        return None

    def _connects(self, target: _Target) -> bool:
        """Whether a TCP packet is answered. A refusal counts, because the rules may allow DNS only by UDP."""
        try:
            with _socket(target, socket.SOCK_STREAM) as one:
                one.settimeout(max(REPEAT_EVERY, min(ANSWER_TIMEOUT, self._ends_at - time.monotonic())))
                one.connect((str(target.address), _PORT))
        except OSError as error:
            return isinstance(error, ConnectionRefusedError)
        return True


def _through_mesh(address: Address) -> _Target:
    """Raises `LocalError` if packets for the exit would not go into a mesh."""
    way, family = egress_for(address, EXIT_MARK), f"IPv{address.version}"
    if way is None:
        raise LocalError(NO_ANSWER, f"this host has no route to the exit node for {family}", _SEE_STATUS)
    if not way.in_mesh:
        message = f"the routing rules of this host send {family} to {way.interface} instead of the exit node"
        raise EXIT_DIVERTED.error(message, "rules", family=address.version)
    return _Target(address, way.interface)


def _socket(target: _Target, kind: socket.SocketKind) -> socket.socket:
    one = socket.socket(family_of(str(target.address)), kind | socket.SOCK_NONBLOCK)
    try:
        if target.interface:
            one.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, target.interface.encode())
            one.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, EXIT_MARK)
    except OSError:
        one.close()
        raise
    return one


def _answer_until(one: socket.socket, query: dns.message.Message, deadline: float) -> dns.message.Message | None:
    """The answer that arrives before the monotonic time `deadline`. Other packets do not end the wait. Raises
    `OSError`."""
    while (left := deadline - time.monotonic()) > 0 and is_readable(one, left):
        with suppress(dns.exception.DNSException, ValueError):
            answer = dns.message.from_wire(one.recv(_MAX_ANSWER))
            if query.is_response(answer):
                return answer
    return None
