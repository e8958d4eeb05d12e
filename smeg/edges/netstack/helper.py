"""Runs one `smeg-netstack`, the *helper*: WireGuard and a TCP/IP stack in userspace, whose source is in `go/`.

All channels to it are socket pairs. UAPI is WireGuard's text protocol for configuration.

| Channel | Messages |
|---|---|
| standard input and output | UAPI, and the requests `link` and `sessions`, each with a line of JSON |
| `Port`, `Relay` | `ENDPOINT PACKET`, from and to WireGuard's UDP port |
| `Echo` | the IPv6 packets that measure paths |
| `Sample` | the addresses in use |
| `Streams` | `dial ENDPOINT `, `ping ENDPOINT DATA` and `accept SOURCE PORT`, with a handle; `packet SOURCE DATA` |

A *handle* is a socket pair for one connection. It carries `ok` or an error, and then the local socket to copy from and
to. Closing it resets the connection. A `packet` is an echo request, which is answered only if the daemon returns it.
"""

import errno
import os
import socket
import subprocess
from collections.abc import Callable
from contextlib import ExitStack, suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from math import inf
from threading import RLock, Thread
from time import monotonic

import orjson

from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.building import helper_program, is_outdated
from smeg.edges.system.other_process import is_busy
from smeg.edges.system.sockets import closed_on_error
from smeg.edges.system.userspace_mode import HELPER
from smeg.edges.wireguard import uapi
from smeg.edges.wireguard.errors import error_for_errno
from smeg.problems.interfaces import INTERFACE_GONE, NO_BACKEND
from smeg.wire.own_pings import ECHO_ID, ROUTINE_TEST_PREFIX, SELF_TEST_PREFIX

MAX_MESSAGE = 65536
_HUNG_SECONDS = 30.0
"""Seconds without an answer after which even a busy helper counts as hung."""
_IDLE_TIMEOUTS_UNTIL_HUNG = 2
"""A `get` gives up sooner: after this many read timeouts in a row at which the helper was idle. A single one may be a
pause of the whole host."""
_MAX_RESULT_BYTES = 200
_GET = b"get=1\n\n"
Addressing = tuple[list[IPv4Address | IPv6Address], list[tuple[IPv4Network | IPv6Network, int]]]
"""The own addresses of one IP version, and its destinations with a low path MTU."""
OnRequest = Callable[["Helper", bytes, socket.socket | None], None]


class Helper:
    """The helper process of one mesh interface. A thread passes its messages on `Streams` to `on_request`, and signals
    the eventfd `exited` when it ends. Any thread may use it. Methods raise `LocalError`, unless they say otherwise."""

    def __init__(self, interface: str, mtu: int, on_request: OnRequest) -> None:
        self.interface = interface
        self.mtu = mtu
        self.port = 0
        self._addressing: dict[int, Addressing] = {}
        """By IP version."""
        self._lock = RLock()
        self._answered_at = -inf
        self.program = program = helper_program()
        self.is_outdated = is_outdated(program)

        # The ends in `passed` go to the child, and are always closed here. Those in `own` only after an error.
        with ExitStack() as own, ExitStack() as passed:

            def pair(kind: int) -> tuple[socket.socket, int]:
                """This process's socket, and the descriptor of the child's."""
                near, far = socket.socketpair(type=kind)
                return own.enter_context(near), passed.enter_context(far).fileno()

            try:
                far: dict[str, int] = {}
                self.channels: dict[str, socket.socket] = {}
                for name in ("Port", "Relay", "Echo", "Sample"):
                    self.channels[name], far[name] = pair(socket.SOCK_DGRAM)
                self._streams, far["Streams"] = pair(socket.SOCK_SEQPACKET)
                self._control, stdio = pair(socket.SOCK_STREAM)
                self.exited = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
                own.callback(os.close, self.exited)

                ping_prefixes = {"SelfTest": SELF_TEST_PREFIX.decode(), "RoutineTest": ROUTINE_TEST_PREFIX.decode()}
                settings = {**far, **ping_prefixes, "EchoID": ECHO_ID, "MTU": mtu}
                argv = program, orjson.dumps(settings).decode()
                self._process = subprocess.Popen(
                    argv, stdin=stdio, stdout=stdio, pass_fds=[*far.values()], env={}, start_new_session=True
                )
            except OSError as error:
                raise NO_BACKEND.error(f"cannot run {program}: {error.strerror}", "netstack") from error
            self._resources = own.pop_all()

        self._reader = Thread(target=self._read_requests, args=(on_request,), name=HELPER, daemon=True)
        self._reader.start()

    def _read_requests(self, on_request: OnRequest) -> None:
        try:
            with suppress(ConnectionError):
                while True:
                    message, descriptors, _, _ = socket.recv_fds(self._streams, MAX_MESSAGE, maxfds=1)
                    if not message:
                        break
                    handle = socket.socket(fileno=descriptors[0]) if descriptors else None
                    on_request(self, message, handle)
        finally:
            self._process.kill()
            os.eventfd_write(self.exited, 1)

    def request(self, text: bytes) -> bytes:
        """Send a request on standard input, and return the response. A helper that does not answer is killed."""
        with self._lock:
            with suppress(OSError):
                # Other requests may wait for packets to leave, so only a `get` finds a hang soon.
                if text != _GET and monotonic() > self._answered_at + uapi.READ_TIMEOUT:
                    self._exchange(_GET)
                return self._exchange(text)
            self._process.kill()
        raise INTERFACE_GONE.error(f"{HELPER} for {self.interface} has stopped answering", "hung")

    def _exchange(self, text: bytes) -> bytes:
        """Raises `OSError`."""
        self._control.settimeout(_HUNG_SECONDS)
        self._control.sendall(text)
        response = bytearray()
        while not response.endswith(b"\n\n"):
            chunk = self._receive_unless_idle() if text == _GET else self._control.recv(MAX_MESSAGE)
            if not chunk:
                raise ConnectionResetError
            response += chunk
        self._answered_at = monotonic()
        return bytes(response)

    def _receive_unless_idle(self) -> bytes:
        """Wait for more of a response, for longer if the helper is busy. Raises `TimeoutError`."""
        self._control.settimeout(uapi.READ_TIMEOUT)
        idle_timeouts = 0
        for _ in range(round(_HUNG_SECONDS / uapi.READ_TIMEOUT)):
            with suppress(TimeoutError):
                return self._control.recv(MAX_MESSAGE)
            idle_timeouts = 0 if is_busy(self._process.pid) else idle_timeouts + 1
            if idle_timeouts == _IDLE_TIMEOUTS_UNTIL_HUNG:
                break
        raise TimeoutError

    def set(self, action: str, text: bytes) -> None:
        """Send a request whose response is only a status. `action` describes it in an error message."""
        if error_number := uapi.parse_status(self.request(text)):
            raise error_for_errno(error_number, action, self.interface)

    def set_addressing(self, version: int, addressing: Addressing) -> None:
        """Replace the addressing of IP version 4 or 6, and send that of both to the helper."""
        with self._lock:
            self._addressing[version] = addressing
            addresses: list[IPv4Address | IPv6Address] = []
            paths: list[tuple[IPv4Network | IPv6Network, int]] = []
            for addresses_of_version, paths_of_version in self._addressing.values():
                addresses += addresses_of_version
                paths += paths_of_version

            longest_prefix_first = sorted(paths, key=lambda path: -path[0].prefixlen)
            link = {
                "MTU": self.mtu,
                "Addresses": addresses,
                "Paths": [{"Prefix": prefix, "MTU": mtu} for prefix, mtu in longest_prefix_first],
            }
            self.set("set addresses", b"link\n%b\n\n" % orjson.dumps(link, default=str))

    @property
    def ipv6(self) -> IPv4Address | IPv6Address | None:
        """The first own IPv6 address, if there is one."""
        addresses, _ = self._addressing.get(6, ([], []))
        return addresses[0] if addresses else None

    def dial(self, to: Endpoint, seconds: float, echo_data: bytes | None = None) -> socket.socket:
        """Connect, or with `echo_data` wait for an echo reply. Returns the handle. Raises `OSError`."""
        handle, far = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with closed_on_error(handle):
            with far:
                verb = "dial" if echo_data is None else "ping"
                request = f"{verb} {to} ".encode() + (echo_data or b"")
                socket.send_fds(self._streams, [request], [far.fileno()])
            handle.settimeout(seconds)
            result = handle.recv(_MAX_RESULT_BYTES).decode()
            if result != "ok":
                number = errno.ECONNREFUSED if "refused" in result else errno.EHOSTUNREACH
                raise OSError(number, result or f"{HELPER} has dropped the request")
        handle.settimeout(None)
        return handle

    def return_packet(self, message: bytes) -> None:
        """Let the helper answer the echo request in a `packet` message. An error counts as packet loss."""
        with suppress(OSError):
            self._streams.send(message, socket.MSG_DONTWAIT)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._reader.join()
        with self._lock:
            self._resources.close()
