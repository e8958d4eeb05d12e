"""WireGuard in a userspace process (wireguard-go or boringtun), which is controlled over a Unix socket.

When the daemon is killed, the process keeps running, and so do its tunnels. The next daemon adopts it: the WireGuard
key proves that it belongs to smegmesh, and the socket reveals its PID. `close` ends the process and removes its socket
file. Processes of other programs are never touched.
"""

from __future__ import annotations

import errno
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping

from smeg.documents.keys import x25519_public
from smeg.edges.system.other_process import OtherProcess
from smeg.edges.wireguard.errors import device_gone, error_for_errno, interface_taken, port_in_use
from smeg.edges.wireguard.host_backend import HostBackend, check_key
from smeg.edges.wireguard.launching import error_output, launch
from smeg.edges.wireguard.programs import STOP_SECONDS, TUN, choose_program
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.edges.wireguard.uapi import (
    DeviceReader,
    UapiDevice,
    UapiSocket,
    UapiTimeoutError,
    parse_get,
    render_key,
    render_mark,
    render_peers,
    render_port,
    uapi_socket,
)
from smeg.edges.wireguard.version_check import running_version, version_text
from smeg.errors import LocalError
from smeg.model.tunnels.interface import (
    DIRECT_MARK,
    InterfaceSpec,
    InterfaceState,
    PeerStats,
    RemovePeer,
    SetPeer,
)
from smeg.problems.interfaces import DEVICE_GONE, NO_BACKEND, WIREGUARD_IS_ROOT
from smeg.replacing import replace

START_SECONDS = 10.0
PAUSE_SECONDS = 0.002
"""Seconds between two checks while waiting."""
PEERS_PER_REQUEST = 250
"""The most peers in one request."""
ATTEMPTS_UNTIL_HUNG = 2
"""A process hangs if so many requests in a row time out. One timeout may come from a stall of the whole host."""


class UserspaceBackend(HostBackend):
    """A `Backend` that runs `program -f NAME`. It raises the errors that `Backend` documents."""

    kind = "userspace"
    link_kind = "tun"

    def __init__(self, program: str = "wireguard-go") -> None:
        super().__init__()
        self._program = program
        self._socket: UapiSocket | None = None
        """The socket of the process that `close` ends."""
        self._child: subprocess.Popen[bytes] | None = None
        self._adopted: OtherProcess | None = None
        """The process, if a killed daemon had started it."""
        self._timeouts = 0
        self._reader = DeviceReader()

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        return self._device().handshakes

    def program_version(self) -> str:
        return version_text(running_version(self._opened().spec.name))

    def _create(self, spec: InterfaceSpec, ip: RouteSocket) -> Link:
        socket = uapi_socket(spec.name)
        if socket.is_listening():
            raise interface_taken(spec.name, f"{socket.path} belongs to a device in another namespace")
        socket.remove()
        self._socket = socket
        self._child = launch(choose_program(self._program), spec.name)
        # A socket from the root helper takes connections before the process has made the interface.
        self._await(lambda: socket.is_listening() and ip.find_link(spec.name) is not None, spec.name)
        return ip.link(spec.name)

    def _adopt(self, spec: InterfaceSpec) -> None:
        socket = uapi_socket(spec.name)
        try:
            answer, pid = socket.identify()
            public_key = parse_get(answer, time.time()).public_key
        except LocalError as error:
            raise interface_taken(spec.name, f"no WireGuard process answers for it: {error.problem.message}") from error
        check_key(spec, public_key)
        if socket.needs_helper():
            message = f"the {self._program} of {spec.name} runs as root, because an earlier daemon has started it"
            self.notes = (WIREGUARD_IS_ROOT.problem(message),)
        else:
            self._adopted = OtherProcess.find(pid)
        # Ask for the PID again. If the process had ended before `find`, another one could have its PID by now.
        if socket.identify()[1] != pid:
            raise device_gone(spec.name)
        self._socket = socket

    def _read_wireguard(self, state: InterfaceState) -> InterfaceState:
        device = self._device()
        return replace(
            state,
            public_key=device.public_key,
            listen_port=device.listen_port,
            fwmark=device.fwmark,
            peers=device.peers,
        )

    def _set_peers(self, operations: list[SetPeer | RemovePeer]) -> None:
        for start in range(0, len(operations), PEERS_PER_REQUEST):
            self._set("set peers", render_peers(operations[start : start + PEERS_PER_REQUEST]))

    def _close_wireguard(self) -> None:
        try:
            if self._socket is not None:
                self._end_process()
                # This also ends a process of root, or a process in another PID namespace.
                self._socket.remove()
        finally:
            self._socket = self._child = self._adopted = None
            self.notes = ()
            self._reader = DeviceReader()
            self._timeouts = 0

    def _uapi(self) -> UapiSocket:
        return uapi_socket(self._opened().spec.name)

    def _device(self) -> UapiDevice:
        """A process that hangs counts as gone, so the owner closes this backend and opens another."""
        while self._timeouts < ATTEMPTS_UNTIL_HUNG:
            try:
                answer = self._uapi().get()
            except UapiTimeoutError:
                self._timeouts += 1
            else:
                self._timeouts = 0
                return self._reader.read(answer, time.time())
        message = f"{self._program} for {self._opened().spec.name} has stopped answering"
        raise DEVICE_GONE.error(message, "hung")

    def _set(self, what: str, request: bytes) -> None:
        if number := self._uapi().set(request):
            raise error_for_errno(number, what, self._opened().spec.name)

    def _await(self, ready: Callable[[], bool], name: str) -> None:
        """Wait until `ready()` is true. Raises `LocalError` with code `no-backend` if the child process ends, or after
        `START_SECONDS`."""
        deadline = time.monotonic() + START_SECONDS
        while not ready():
            ended = self._child is not None and self._child.poll() is not None
            if ended or time.monotonic() > deadline:
                output = error_output(choose_program(self._program), name) if ended else ""
                why = "stopped immediately" if ended else f"was not ready within {START_SECONDS:g} s"
                message = f"{self._program} -f {name} {why}{output and ': ' + output}"
                if not os.path.exists(TUN):
                    raise NO_BACKEND.error(f"there is no /dev/net/tun, and {message}", "tun")
                raise NO_BACKEND.error(message, "start", program=self._program)
            time.sleep(PAUSE_SECONDS)

    def _configure(self, listen_port: int, mtu: int) -> None:
        interface = self._opened()
        spec = interface.spec
        before = self._device()
        if before.public_key != x25519_public(spec.private_key):
            self._set("set the key", render_key(spec.private_key))
        if before.fwmark != DIRECT_MARK:
            self._set("set the mark", render_mark(DIRECT_MARK))
        interface.ip.bring_up(spec.name, mtu)
        # The process binds its port when the kernel reports that the link is up. If a port is set before that, a
        # failure is not reported.
        self._await(lambda: self._device().listen_port != 0, spec.name)
        bound = self._device().listen_port
        if listen_port not in (0, bound):
            self._set_port(listen_port, bound)

    def _set_port(self, wanted: int, before: int) -> None:
        spec, socket = self._opened().spec, self._uapi()
        number = socket.set(render_port(wanted))
        if number == 0:
            return
        # The process has closed the old port already, so open it again.
        socket.set(render_port(before))
        if number == errno.EADDRINUSE:
            raise port_in_use(spec.name, wanted)
        raise error_for_errno(number, "set the port", spec.name)

    def _end_process(self) -> None:
        if self._child is not None:
            self._child.terminate()
            try:
                self._child.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                self._child.kill()
                self._child.wait()
        elif self._adopted is not None and not self._adopted.end(signal.SIGTERM, STOP_SECONDS):
            self._adopted.end(signal.SIGKILL, STOP_SECONDS)
