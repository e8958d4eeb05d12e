"""Implements the backend for userspace WireGuard (wireguard-go or boringtun), controlled over its UAPI socket.

If the daemon is killed, the process and its tunnels keep running. The next daemon adopts it: the WireGuard key proves
ownership, and the socket reveals the PID. A hung process cannot tell its key, so the interface's address, which is
derived from the key, proves ownership instead. `open` then fails and ends the process, so that the next one can start
a new process. `close` stops the process and removes its socket file. Foreign processes are never touched.
"""

import errno
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping
from math import inf

from smeg.documents.addresses import is_address_of
from smeg.documents.keys import x25519_public
from smeg.edges.system.other_process import OtherProcess
from smeg.edges.wireguard import uapi
from smeg.edges.wireguard.errors import error_for_errno, interface_gone, interface_taken, port_in_use
from smeg.edges.wireguard.host_backend import HostBackend, check_key, own_keys
from smeg.edges.wireguard.launching import launch, rerun_for_error
from smeg.edges.wireguard.programs import STOP_SECONDS, TUN, choose_program
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.edges.wireguard.uapi import DeviceReader, UapiDevice, UapiSocket, UapiTimeoutError, uapi_socket
from smeg.edges.wireguard.version_check import running_version, version_text
from smeg.model.tunnels.interface import DIRECT_MARK, InterfaceSpec, InterfaceState, PeerStats, RemovePeer, SetPeer
from smeg.problems.interfaces import INTERFACE_GONE, INTERFACE_TAKEN, NO_BACKEND, WIREGUARD_IS_ROOT
from smeg.util.replacing import replace

START_SECONDS = 10.0
POLL_SECONDS = 0.002
PEERS_PER_REQUEST = 250
ATTEMPTS_UNTIL_HUNG = 2
"""Consecutive timeouts after which the process counts as hung. A single one may be a pause of the whole host."""
_GSO_MAX_SEGS = 65535
"""From linux/netdevice.h: the default for the packets in a batch."""


class UserspaceBackend(HostBackend):
    """A `Backend` that runs `program -f NAME`. It raises the errors that `Backend` documents."""

    kind = "userspace"
    link_kind = "tun"

    def __init__(self, program: str = "wireguard-go") -> None:
        super().__init__()
        self._program = program
        self._socket: UapiSocket | None = None
        """The socket of the process that `close` stops."""
        self._child: subprocess.Popen[bytes] | None = None
        self._adopted: OtherProcess | None = None
        """The process, if an earlier daemon started it."""
        self._consecutive_timeouts = 0
        self._answered_at = -inf
        self._reader = DeviceReader()

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        return self._read_device().handshakes

    def program_version(self) -> str:
        return version_text(running_version(self._require_open().spec.name))

    def limit_batches(self, packets: int | None) -> None:
        interface = self._require_open()
        interface.ip.set_gso_max_segments(interface.link(), packets or _GSO_MAX_SEGS)

    def _create(self, spec: InterfaceSpec, ip: RouteSocket) -> Link:
        socket = uapi_socket(spec.name)
        if socket.is_listening():
            raise interface_taken(spec.name, f"{socket.path} belongs to a device in another namespace")
        socket.remove()
        self._socket = socket
        self._child = launch(choose_program(self._program), spec.name)
        # A socket from the root helper accepts connections before the process has created the interface.
        self._wait_until(lambda: socket.is_listening() and ip.find_link(spec.name) is not None, spec.name)
        return ip.link(spec.name)

    def _adopt(self, spec: InterfaceSpec, ip: RouteSocket, link: Link) -> None:
        socket = uapi_socket(spec.name)
        if not socket.is_listening():
            raise interface_taken(spec.name, f"no WireGuard process listens on {socket.path}")
        pid = socket.listener_pid()
        is_root = socket.needs_helper()
        process = None if is_root else OtherProcess.find(pid)
        response = self._get_unless_hung(socket)
        device = self._reader.read(response, time.time()) if response is not None else None
        if device is not None:
            check_key(spec, device.public_key)
        elif not any(is_address_of(each.ip, key) for each in ip.addresses(link.index) for key in own_keys(spec)):
            message = f"{spec.name} lacks this node's address, and its WireGuard process {pid} does not answer"
            raise INTERFACE_TAKEN.error(message, "hung", pid=str(pid))
        # Recheck the PID: if the process exited before `find`, the PID may have been reused.
        if socket.listener_pid() != pid:
            raise interface_gone(spec.name)
        self._socket = socket
        self._adopted = process
        if is_root:
            message = f"the {self._program} of {spec.name} runs as root, because an earlier daemon has started it"
            self.notes = (WIREGUARD_IS_ROOT.problem(message),)

    def _read_wireguard(self, state: InterfaceState) -> InterfaceState:
        device = self._read_device()
        key = device.public_key
        port = device.listen_port
        return replace(state, public_key=key, listen_port=port, fwmark=device.fwmark, peers=device.peers)

    def _set_peers(self, operations: list[SetPeer | RemovePeer]) -> None:
        for start in range(0, len(operations), PEERS_PER_REQUEST):
            self._set("set peers", uapi.render_peers(operations[start : start + PEERS_PER_REQUEST]))

    def _stop_wireguard(self) -> None:
        if self._socket is not None:
            self._stop_process()
            # This also stops a root process, or one in another PID namespace.
            self._socket.remove()

    def _detach_wireguard(self) -> None:
        self._socket = self._child = self._adopted = None
        self.notes = ()
        self._reader = DeviceReader()
        self._consecutive_timeouts = 0

    def _uapi(self) -> UapiSocket:
        return uapi_socket(self._require_open().spec.name)

    def _read_device(self) -> UapiDevice:
        return self._reader.read(self._get(), time.time())

    def _get(self) -> bytes:
        """Reports a hung process as `device-gone`, so that the owner closes this backend and opens a new one."""
        if (response := self._get_unless_hung(self._uapi())) is not None:
            return response
        message = f"{self._program} for {self._require_open().spec.name} has stopped answering"
        raise INTERFACE_GONE.error(message, "hung")

    @property
    def _is_hung(self) -> bool:
        return self._consecutive_timeouts >= ATTEMPTS_UNTIL_HUNG

    def _get_unless_hung(self, socket: UapiSocket) -> bytes | None:
        """Once the process counts as hung, it is not asked again."""
        while not self._is_hung:
            try:
                response = socket.get()
            except UapiTimeoutError:
                self._consecutive_timeouts += 1
            else:
                self._consecutive_timeouts = 0
                self._answered_at = time.monotonic()
                return response
        return None

    def _set(self, action: str, request: bytes) -> None:
        # A hang makes other members ask for new paths. A read finds it much sooner than the `set` for those would.
        if time.monotonic() > self._answered_at + uapi.READ_TIMEOUT:
            self._get()
        error_number = self._uapi().set(request)
        self._answered_at = time.monotonic()
        if error_number:
            raise error_for_errno(error_number, action, self._require_open().spec.name)

    def _wait_until(self, ready: Callable[[], bool], name: str) -> None:
        """Poll `ready`. Raises `LocalError` with code `no-backend` if the child exits, or after `START_SECONDS`."""
        deadline = time.monotonic() + START_SECONDS
        while not ready():
            has_exited = self._child is not None and self._child.poll() is not None
            if has_exited or time.monotonic() > deadline:
                output = rerun_for_error(choose_program(self._program), name) if has_exited else ""
                reason = "stopped immediately" if has_exited else f"was not ready within {START_SECONDS:g} s"
                message = f"{self._program} -f {name} {reason}" + (f": {output}" if output else "")
                if not os.path.exists(TUN):
                    raise NO_BACKEND.error(f"there is no /dev/net/tun, and {message}", "tun")
                raise NO_BACKEND.error(message, "start", program=self._program)
            time.sleep(POLL_SECONDS)

    def _configure(self, listen_port: int, mtu: int) -> None:
        interface = self._require_open()
        spec = interface.spec
        before = self._read_device()
        if before.public_key != x25519_public(spec.private_key):
            self._set("set the key", uapi.render_key(spec.private_key))
        if before.fwmark != DIRECT_MARK:
            self._set("set the mark", uapi.render_mark(DIRECT_MARK))
        interface.ip.bring_up(spec.name, mtu)
        # The process binds its port when the kernel reports that the link is up. If a port is set before that, a
        # failure is not reported.
        self._wait_until(lambda: self._read_device().listen_port != 0, spec.name)
        bound = self._read_device().listen_port
        if listen_port not in (0, bound):
            self._set_port(listen_port, bound)

    def _set_port(self, wanted: int, previous: int) -> None:
        spec = self._require_open().spec
        socket = self._uapi()
        error_number = socket.set(uapi.render_port(wanted))
        if error_number == 0:
            return
        # The process has closed the old port already, so open it again.
        socket.set(uapi.render_port(previous))
        if error_number == errno.EADDRINUSE:
            raise port_in_use(spec.name, wanted)
        raise error_for_errno(error_number, "set the port", spec.name)

    def _stop_process(self) -> None:
        first_signal = signal.SIGKILL if self._is_hung else signal.SIGTERM  # A hung process would ignore SIGTERM.
        if self._child is not None:
            self._child.send_signal(first_signal)
            try:
                self._child.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                self._child.kill()
                self._child.wait()
        elif self._adopted is not None and not self._adopted.signal_and_wait(first_signal, STOP_SECONDS):
            self._adopted.signal_and_wait(signal.SIGKILL, STOP_SECONDS)
