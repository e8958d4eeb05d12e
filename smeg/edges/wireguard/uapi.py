"""The cross-platform userspace interface of WireGuard: text over a Unix socket, as wireguard-go and boringtun implement
it.

The functions that render and parse text are pure. `UapiSocket` opens a connection for each request, always has a
deadline, and never reveals a private key. Answers are checked strictly, but unknown keys are ignored, because newer
programs add some. Source: wireguard.com/xplatform.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from ipaddress import IPv6Network, ip_address
from time import monotonic

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Secret, x25519_public
from smeg.edges.system import root_helper
from smeg.edges.system.listeners import connect_to, listener_of
from smeg.edges.system.root_requests import ConnectToWireGuard, RemoveWireGuardSocket
from smeg.edges.wireguard.errors import device_gone, error_for_errno
from smeg.edges.wireguard.preshared import NO_KEY, preshared
from smeg.edges.wireguard.programs import STOP_SECONDS, socket_path
from smeg.errors import LocalError
from smeg.model.addressing import ipv4
from smeg.model.tunnels.interface import PeerStats, RemovePeer, SetPeer, WgPeer
from smeg.problems.interfaces import UAPI_GARBLED

MAX_ANSWER = 64 << 20
"""In bytes. A device with 100,000 peers answers with about 30 MB."""

_MAX_CACHED = 1024
"""Parsed prefixes and endpoints. The counters of a busy peer differ in each answer, but its addresses do not."""
_GET = b"get=1\n\n"


class UapiDevice(Struct, frozen=True):
    """The answer to a `get`."""

    public_key: bytes
    """32 bytes, or empty if the device has no private key yet."""
    listen_port: int
    """0 while no socket is bound."""
    fwmark: int
    """0 for none."""
    peers: dict[bytes, WgPeer]
    handshakes: dict[bytes, PeerStats]


class _Section(Struct):
    """One peer while its lines are being read."""

    prefixes: list[IPv6Network]
    endpoint: Endpoint | None = None
    keepalive: int = 0
    preshared: Secret | None = None
    handshake: int = 0
    """In nanoseconds since 1970; 0 if there was none."""
    received: int = 0
    sent: int = 0


def render_key(private_key: Secret) -> bytes:
    """A `set` of the device's private key."""
    return f"set=1\nprivate_key={private_key.reveal().hex()}\n\n".encode()


def render_port(listen_port: int) -> bytes:
    """A `set` of the port to listen on; 0 lets the system choose another one."""
    return f"set=1\nlisten_port={listen_port}\n\n".encode()


def render_mark(fwmark: int) -> bytes:
    """A `set` of the firewall mark of outgoing packets."""
    return f"set=1\nfwmark={fwmark}\n\n".encode()


def render_peers(operations: Iterable[SetPeer | RemovePeer]) -> bytes:
    """One `set` for any number of peers, in order."""
    lines = ["set=1"]
    for operation in operations:
        match operation:
            case RemovePeer(key):
                lines += [f"public_key={key.hex()}", "remove=true"]
            case SetPeer(peer, adds):
                lines.append(f"public_key={peer.public_key.hex()}")
                if not adds:
                    lines.append("replace_allowed_ips=true")
                if peer.endpoint is not None:
                    lines.append(f"endpoint={peer.endpoint}")
                lines.append(f"persistent_keepalive_interval={peer.keepalive}")
                lines.append(f"preshared_key={(peer.preshared or NO_KEY).reveal().hex()}")
                lines += [f"allowed_ip={ipv4.unmapped(prefix)}" for prefix in peer.allowed_ips]
    return ("\n".join(lines) + "\n\n").encode()


def parse_status(answer: bytes) -> int:
    """The error number (0 or positive) at the end of an answer. Raises `LocalError` with code `uapi-garbled`."""
    with _garbled():
        lines = answer.decode("ascii").rstrip("\n").split("\n")
        return _status(lines[-1])


def parse_get(answer: bytes, now: float) -> UapiDevice:
    """The device in the answer to a `get`. `now` is wall-clock seconds, because the answer has the wall-clock time of
    handshakes.

    Raises `LocalError`: `uapi-garbled` if the answer is malformed, `device-failed` if it reports that `get` failed.
    """
    return DeviceReader().read(answer, now)


class DeviceReader:
    """Parses one answer to `get` after another. Of thousands of peers, most have the same lines as in the last answer,
    and these are not parsed again."""

    def __init__(self) -> None:
        self._parsed: dict[str, tuple[WgPeer, _Section]] = {}
        """The peers in the last answer, by their lines."""
        self._read_head = lru_cache(maxsize=1)(_read_head)

    def read(self, answer: bytes, now: float) -> UapiDevice:
        """See `parse_get`."""
        with _garbled():
            body, _, last = f"\n{answer.decode('ascii')}".rstrip("\n").rpartition("\n")
            number = _status(last)
        if number:
            raise error_for_errno(number, "read the state", "the userspace WireGuard device")
        with _garbled():
            head, *texts = body.split("\npublic_key=")
            public_key, listen_port, fwmark = self._read_head(head)
            self._parsed = {text: self._parsed.get(text) or _read_peer(text) for text in texts}
            peers = {peer.public_key: peer for peer, _ in self._parsed.values()}
            if len(peers) != len(texts):
                raise ValueError("the same peer twice")
        handshakes = {peer.public_key: _stats(section, now) for peer, section in self._parsed.values()}
        return UapiDevice(public_key, listen_port, fwmark, peers, handshakes)


class UapiTimeoutError(LocalError):
    """The process has not answered in time."""


class UapiSocket:
    """The control socket of one userspace device. Every request ends after at most `timeout` seconds."""

    def __init__(self, name: str, timeout: float = 10.0) -> None:
        self._name = name
        self._timeout = timeout
        self.path = socket_path(name)

    def get(self) -> bytes:
        """The whole answer to a `get`. Raises `LocalError`: `device-gone`, `device-failed`, `no-permission`."""
        return self._ask(_GET)[0]

    def identify(self) -> tuple[bytes, int]:
        """The answer to a `get`, and the pid of the process that listens on the socket (unix(7), SO_PEERCRED)."""
        return self._ask(_GET)

    def set(self, request: bytes) -> int:
        """Send a `set`. Returns the error number (0 or positive) of the answer."""
        return parse_status(self._ask(request)[0])

    def is_listening(self) -> bool:
        """Whether a process listens on the socket. The socket file alone does not show that: a killed process leaves it
        behind."""
        try:
            self._connect().close()
        except (FileNotFoundError, ConnectionRefusedError):
            return False
        except OSError as error:
            raise error_for_errno(error.errno or 0, "use the control socket", self._name) from error
        return True

    def needs_helper(self) -> bool:
        """Whether a process of root listens on the socket, and this daemon is not root."""
        return False

    def remove(self) -> None:
        """Remove the socket file. A process that listens there ends."""
        self.path.unlink(missing_ok=True)

    def _connect(self) -> socket.socket:
        return connect_to(self.path, self._timeout)

    def _ask(self, request: bytes) -> tuple[bytes, int]:
        deadline = monotonic() + self._timeout
        try:
            with self._connect() as connection:
                listener = listener_of(connection)
                connection.sendall(request)
                answer = bytearray()
                # An empty line ends an answer.
                while not answer.endswith(b"\n\n"):
                    connection.settimeout(max(deadline - monotonic(), 0.001))
                    chunk = connection.recv(1 << 20)
                    if not chunk or len(answer) + len(chunk) > MAX_ANSWER:
                        raise UAPI_GARBLED.error(f"the control socket of {self._name} broke off its answer")
                    answer += chunk
        except TimeoutError as error:
            problem = error_for_errno(errno.ETIMEDOUT, "use the control socket", self._name).problem
            raise UapiTimeoutError(problem.code, problem.message) from error
        except (FileNotFoundError, ConnectionError) as error:
            raise device_gone(self._name) from error
        except OSError as error:
            raise error_for_errno(error.errno or 0, "use the control socket", self._name) from error
        return bytes(answer), listener.pid


class _UapiSocketWithHelper(UapiSocket):
    def needs_helper(self) -> bool:
        return not os.access(self.path, os.W_OK) and self.is_listening()

    def remove(self) -> None:
        root_helper.ask(RemoveWireGuardSocket(self._name), object, 2 * STOP_SECONDS)

    def _connect(self) -> socket.socket:
        with suppress(PermissionError):
            return super()._connect()
        connection = socket.socket(fileno=root_helper.ask_for_descriptors(ConnectToWireGuard(self._name))[0])
        connection.settimeout(self._timeout)
        return connection


uapi_socket = root_helper.here_or_in_helper(UapiSocket, _UapiSocketWithHelper)


@contextmanager
def _garbled() -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        reason = "not text" if isinstance(error, UnicodeDecodeError) else str(error)
        raise UAPI_GARBLED.error(f"a userspace WireGuard device gave a malformed answer: {reason}") from None


def _status(line: str) -> int:
    field, _, value = line.partition("=")
    if field != "errno":
        raise ValueError("no errno at the end")
    return _number(value.removeprefix("-"), 0xFFFF)


def _number(text: str, most: int) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 20 and int(text) <= most):
        raise ValueError("a number is malformed or out of range")
    return int(text)


def _key(text: str) -> bytes:
    key = bytes.fromhex(text)
    if len(text) != 2 * KEY_BYTES or len(key) != KEY_BYTES:
        raise ValueError("a key does not have 64 hexadecimal digits")
    return key


def _public(text: str) -> bytes:
    """The public key for a private key; empty for all zeros, which stand for no key."""
    private = _key(text)
    return x25519_public(Secret(private)) if any(private) else b""


def _fields(lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    for line in lines:
        key, equals, value = line.partition("=")
        if not equals:
            raise ValueError("a line without '='")
        yield key, value


def _read_head(text: str) -> tuple[bytes, int, int]:
    """The public key, the port and the firewall mark in the lines before the first peer."""
    public_key, listen_port, fwmark = b"", 0, 0
    for key, value in _fields(text.split("\n")[1:]):
        match key:
            case "private_key":
                public_key = _public(value)
            case "own_public_key":
                public_key = _key(value)
            case "listen_port":
                listen_port = _number(value, 0xFFFF)
            case "fwmark":
                fwmark = _number(value, 0xFFFFFFFF)
    return public_key, listen_port, fwmark


def _read_peer(text: str) -> tuple[WgPeer, _Section]:
    """`text` begins with the value of the peer's `public_key`."""
    public_key, *lines = text.split("\n")
    section = _Section([])
    for key, value in _fields(lines):
        _read_peer_line(section, key, value)
    return _peer(_key(public_key), section), section


def _read_peer_line(section: _Section, key: str, value: str) -> None:
    match key:
        case "endpoint":
            section.endpoint = _endpoint(value)
        case "allowed_ip":
            section.prefixes.append(_prefix(value))
        case "persistent_keepalive_interval":
            section.keepalive = _number(value, 0xFFFF)
        case "preshared_key":
            section.preshared = preshared(_key(value))
        case "last_handshake_time_sec":
            section.handshake += _number(value, 1 << 40) * 1_000_000_000
        case "last_handshake_time_nsec":
            section.handshake += _number(value, 999_999_999)
        case "rx_bytes":
            section.received = _number(value, (1 << 64) - 1)
        case "tx_bytes":
            section.sent = _number(value, (1 << 64) - 1)


_prefix = lru_cache(maxsize=_MAX_CACHED)(ipv4.read)


@lru_cache(maxsize=_MAX_CACHED)
def _endpoint(text: str) -> Endpoint:
    host, colon, port = text.rpartition(":")
    if not colon:
        raise ValueError("an endpoint has no port")
    bracketed = host.startswith("[") and host.endswith("]")
    address = ip_address(host[1:-1] if bracketed else host)
    if (address.version == 6) != bracketed:
        raise ValueError("only an IPv6 endpoint has brackets, and it needs them")
    return Endpoint(str(address), _number(port, 0xFFFF))


def _peer(key: bytes, section: _Section) -> WgPeer:
    return WgPeer(key, tuple(sorted(section.prefixes)), section.endpoint, section.keepalive, section.preshared)


def _stats(section: _Section, now: float) -> PeerStats:
    age = max(now - section.handshake / 1e9, 0.0) if section.handshake else None
    return PeerStats(section.endpoint, age, section.received, section.sent)
