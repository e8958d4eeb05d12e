"""Binds the gossip port, and tracks its connections with ZeroMQ's socket monitor.

When file descriptors run out, libzmq would busy-loop on accept(2), so the socket is unbound for a moment.
"""

import contextlib
import errno
import os
import socket
from collections import Counter
from collections.abc import Callable
from ipaddress import ip_address

import zmq

from actors.gossip.edges.accept_throttle import AcceptThrottle
from actors.gossip.edges.connections import Connections
from actors.gossip.edges.events import Event
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.zmq_sockets import make_server
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.own_process import OPEN_FILES
from smeg.edges.system.shortages import SHORTAGES
from smeg.edges.system.zmq_monitor import monitor_events, open_monitor
from smeg.errors import LocalError, Problem
from smeg.problems.daemon import (
    ACCEPT_FAILED,
    ADDRESS_NOT_LOCAL,
    CANNOT_LISTEN,
    CONNECTIONS_FULL,
    IDLE_CONNECTIONS,
    PORT_FORBIDDEN,
)
from smeg.problems.interfaces import PORT_IN_USE
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.util.schedule import Schedule

ALL_ADDRESSES = "*"
MSS = 1220
"""The TCP maximum segment size that fits IPv6's minimum MTU. It avoids path MTU black holes, where a connection would
stall until each side considers the other dead."""
PROBLEM_HOLD_SECONDS = 60.0
"""Seconds for which `IDLE_CONNECTIONS` and `CONNECTIONS_FULL` are reported after a connection was cut to make room."""
_MONITORED_EVENTS = zmq.EVENT_LISTENING | zmq.EVENT_ACCEPTED | zmq.EVENT_ACCEPT_FAILED | zmq.EVENT_DISCONNECTED
_NO_IPV6 = frozenset({errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL, errno.ENODEV, errno.EINVAL, errno.EPROTONOSUPPORT})


class Listener:
    """Binds on construction, like `socketserver`. `address` is an IP address, or `*` for all. Port 0 picks a free one.

    Raises `LocalError` with code `port-in-use`, `address-not-here`, `port-forbidden` or `cannot-listen`.
    """

    def __init__(
        self, context: zmq.Context[zmq.Socket[bytes]], address: str, port: int, limits: Limits, events: list[Event]
    ) -> None:
        self._pause_problems: dict[str, Problem] = {}
        """The problems that keep connections from being accepted, by code."""
        self._flood_problem: Problem | None = None
        self._full_problem: Problem | None = None

        self._limits = limits
        self.connections = Connections(limits, events)
        self.throttle = AcceptThrottle(limits)
        self.counts: Counter[str] = Counter()
        self.socket = make_server(context, limits)
        self.monitor = open_monitor(context, self.socket, "listener", _MONITORED_EVENTS)

        self._address = address
        self._endpoint = self._bind(address, port)
        self._previous_endpoint: str | None = None
        """The previous endpoint, while it is still bound after `move`."""
        self._paused_until: float | None = None
        self.port = _port_of(self._endpoint)

    def _bind(self, address: str, port: int) -> str:
        """Bind the socket. Returns libzmq's name of the endpoint, by which it can be unbound and bound again."""
        hosts = ["::", "0.0.0.0"] if address == ALL_ADDRESSES else [_canonical_address(address)]
        for host in hosts:
            self.socket.setsockopt(zmq.IPV6, int(":" in host))
            try:
                self.socket.bind(f"tcp://{Endpoint(host, port)}")
            except zmq.ZMQError as error:
                can_fall_back_to_ipv4 = host != hosts[-1] and error.errno in _NO_IPV6
                if can_fall_back_to_ipv4:
                    continue
                raise _bind_error(error, address, port) from error
            return self.socket.getsockopt_string(zmq.LAST_ENDPOINT).rstrip("\0")
        raise AssertionError("the last host either binds or raises")

    def move(self, address: str, port: int) -> None:
        """Rebind to a different address or port. On failure, raises `LocalError` and changes nothing.

        Unbinding closes an endpoint's connections. So if only the port changes, the previous port stays bound, and
        members can learn the new port over their existing connections.
        """
        if (address, port) == (self._address, self.port):
            return

        old_endpoint = self._endpoint
        still_bound = self._previous_endpoint
        only_port_changes = address == self._address and port != 0
        if only_port_changes and still_bound is not None and _port_of(still_bound) == port:
            self._endpoint = still_bound
            self._previous_endpoint = None
        else:
            self._endpoint = self._bind(address, port)
            self._unbind_previous()

        if self._paused_until is not None:
            self._resume()  # The pause has already unbound the old endpoint.
        elif only_port_changes:
            self._previous_endpoint = old_endpoint
        else:
            self._unbind(old_endpoint)
        self._address = address
        self.port = _port_of(self._endpoint)

    def _unbind(self, endpoint: str) -> None:
        self.connections.port_lost(_port_of(endpoint))  # libzmq would close them without an event.
        self.socket.unbind(endpoint)

    def _unbind_previous(self) -> None:
        if self._previous_endpoint is not None:
            self._unbind(self._previous_endpoint)
        self._previous_endpoint = None

    def read_monitor(self, now: float) -> None:
        """Handle a bounded number of the monitor's events. Their `value` is a descriptor, or the errno of a failure."""
        for event in monitor_events(self.monitor, self._limits.batch * 4):
            match event.kind:
                case zmq.EVENT_LISTENING:
                    _clamp_mss(event.value)
                    self.throttle.add_listener(event.value, _port_of(event.endpoint))
                case zmq.EVENT_ACCEPTED:
                    self.connections.record_opened(event.value, now)
                    self.throttle.record_accepted(now)
                case zmq.EVENT_DISCONNECTED:
                    self.connections.record_closed(event.value)
                    self.throttle.record_closed()
                case zmq.EVENT_ACCEPT_FAILED:
                    self.counts["accept-failed"] += 1
                    if event.value in SHORTAGES:  # Other errors concern only one client.
                        self._stop_accepting(now, event.value)

    def _stop_accepting(self, now: float, error_number: int) -> None:
        if self._paused_until is None:
            with contextlib.suppress(zmq.ZMQError):
                self._unbind(self._endpoint)
                self._unbind_previous()
            message = f"cannot accept connections on port {self.port}: {zmq.strerror(error_number)}"
            self._pause(ACCEPT_FAILED.problem(message), now)

    def _pause(self, problem: Problem, now: float) -> None:
        self._paused_until = now + self._limits.accept_pause
        self._pause_problems[problem.code] = problem

    def _resume(self) -> None:
        self._paused_until = None
        self._pause_problems.clear()

    def problems(self) -> list[Problem]:
        return [*self._pause_problems.values(), *filter(None, (self._flood_problem, self._full_problem))]

    def act(self, schedule: Schedule, backlog_since: float | None = None) -> None:
        """Run the timers: sweep the connections, update the problems, and bind again after a pause.

        `backlog_since` is the time since which input has been waiting to be read, if any is.
        """
        self.throttle.act(schedule, has_input=backlog_since is not None)
        if self.connections.is_sweep_due(schedule):
            self.read_monitor(schedule.now)
            read_until = schedule.now if backlog_since is None else backlog_since
            self.connections.sweep(schedule.now, read_until=read_until)

        self._flood_problem = _hold(self._flood_problem, self.connections.flooded_at, self._describe_flood, schedule)
        self._full_problem = _hold(self._full_problem, self.connections.full_at, self._describe_full, schedule)

        if schedule.is_due(self._paused_until):
            try:
                self.socket.bind(self._endpoint)
            except zmq.ZMQError as error:
                self._pause(_bind_error(error, self._address, self.port).problem, schedule.now)
            else:
                self._resume()

    def _describe_flood(self) -> Problem:
        message = f"{self.connections.flooded_by} holds many idle connections to port {self.port}"
        if self.throttle.error:
            message += f", and their rate cannot be limited: {self.throttle.error}"
        return IDLE_CONNECTIONS.problem(message)

    def _describe_full(self) -> Problem:
        max_inbound = self._limits.max_inbound
        message = f"nodes are refused at port {self.port}, because the limit of {max_inbound} connections is reached"
        is_limited_by_open_files = max_inbound < Limits().max_inbound
        remedy = "files" if is_limited_by_open_files else DEFAULT_REMEDY
        return CONNECTIONS_FULL.problem(message, remedy, limit=OPEN_FILES)


def _hold(held: Problem | None, cut_at: float, describe: Callable[[], Problem], schedule: Schedule) -> Problem | None:
    """The problem to report: the first one described, until `PROBLEM_HOLD_SECONDS` after the last cut."""
    ends_at = cut_at + PROBLEM_HOLD_SECONDS
    if held is None and schedule.now < ends_at:
        held = describe()
    if held is None or schedule.is_due(ends_at):
        return None
    return held


def _port_of(endpoint: str) -> int:
    return int(endpoint.rpartition(":")[2])


def _clamp_mss(descriptor: int) -> None:
    """Set the MSS that accepted connections inherit from a listening socket. On failure, the default MSS stays."""
    with contextlib.suppress(OSError), socket.socket(fileno=os.dup(descriptor)) as listening:
        listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, MSS)


def _canonical_address(address: str) -> str:
    try:
        return str(ip_address(address))
    except ValueError as error:
        raise CANNOT_LISTEN.error(f"{address!r} is not an address", "address") from error


def _bind_error(error: zmq.ZMQError, address: str, port: int) -> LocalError:
    match error.errno:
        case errno.EADDRINUSE:
            return PORT_IN_USE.error(f"another process uses port {port} at {address}", "gossip", port=port)
        case errno.EADDRNOTAVAIL | errno.ENODEV:
            return ADDRESS_NOT_LOCAL.error(f"{address} is not an address of this machine")
        case errno.EACCES:
            return PORT_FORBIDDEN.error(f"this user is not allowed to use port {port} at {address}")
        case _:
            return CANNOT_LISTEN.error(f"cannot listen on port {port} at {address}: {error}")
