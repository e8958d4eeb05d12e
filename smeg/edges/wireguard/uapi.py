"""Speaks WireGuard's userspace configuration protocol (UAPI, wireguard.com/xplatform): text over a Unix socket.

`UapiSocket` opens one connection per request, with a deadline. Errors never contain a private key. Responses are
validated strictly, but unknown keys are ignored, because newer implementations add some.
"""

import errno
import os
import socket
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from ipaddress import IPv6Network, ip_address
from math import inf
from time import monotonic

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Secret, x25519_public
from smeg.edges.system import root_helper
from smeg.edges.system.listeners import connect_to, listener_of
from smeg.edges.system.other_process import OtherProcess, is_busy
from smeg.edges.system.root_requests import ConnectToWireGuard, RemoveWireGuardSocket
from smeg.edges.wireguard.errors import error_for_errno, interface_gone
from smeg.edges.wireguard.preshared import NO_KEY, decode_preshared_key
from smeg.edges.wireguard.programs import STOP_SECONDS, socket_path
from smeg.errors import LocalError
from smeg.model.addressing import ipv4
from smeg.model.tunnels.interface import PeerStats, RemovePeer, SetPeer, WgPeer
from smeg.problems.interfaces import UAPI_GARBLED

MAX_RESPONSE_BYTES = 64 << 20
"""A device with 100,000 peers responds with about 30 MB."""

READ_TIMEOUT = 2.0
"""Seconds that an idle process has to answer a `get`. A `set` gets longer, as it may wait for packets to leave."""
MAX_EXTENSIONS = 5
"""How often a request's timeout starts again. A process in an endless loop is busy too."""

_MAX_CACHED = 1024
"""Parsed prefixes and endpoints. A busy peer's counters change in each response, but its addresses do not."""
_GET = b"get=1\n\n"


class UapiDevice(Struct, frozen=True):
    """The parsed response to a `get`."""

    public_key: bytes
    """32 bytes, or empty if the device has no private key yet."""
    listen_port: int
    """0 while no socket is bound."""
    fwmark: int
    """0 for none."""
    peers: dict[bytes, WgPeer]
    handshakes: dict[bytes, PeerStats]


class _PeerFields(Struct):
    prefixes: list[IPv6Network]
    endpoint: Endpoint | None = None
    keepalive: int = 0
    preshared: Secret | None = None
    handshake_ns: int = 0
    """Unix time; 0 if there was none."""
    received: int = 0
    sent: int = 0


def render_key(private_key: Secret) -> bytes:
    return f"set=1\nprivate_key={private_key.reveal().hex()}\n\n".encode()


def render_port(listen_port: int) -> bytes:
    """A `set` of the port to listen on; 0 lets the system choose another one."""
    return f"set=1\nlisten_port={listen_port}\n\n".encode()


def render_mark(fwmark: int) -> bytes:
    return f"set=1\nfwmark={fwmark}\n\n".encode()


def render_peers(operations: Iterable[SetPeer | RemovePeer]) -> bytes:
    lines = ["set=1"]
    for operation in operations:
        match operation:
            case RemovePeer(key):
                lines += [f"public_key={key.hex()}", "remove=true"]
            case SetPeer(peer, appends_allowed_ips):
                lines.append(f"public_key={peer.public_key.hex()}")
                if not appends_allowed_ips:
                    lines.append("replace_allowed_ips=true")
                if peer.endpoint is not None:
                    lines.append(f"endpoint={peer.endpoint}")
                lines.append(f"persistent_keepalive_interval={peer.keepalive}")
                lines.append(f"preshared_key={(peer.preshared or NO_KEY).reveal().hex()}")
                lines += [f"allowed_ip={ipv4.unmapped(prefix)}" for prefix in peer.allowed_ips]
    return ("\n".join(lines) + "\n\n").encode()


def parse_status(response: bytes) -> int:
    """The errno (0 or positive) at the end of a response. Raises `LocalError` with code `uapi-garbled`."""
    with _translate_parse_errors():
        _, _, last_line = response.decode("ascii").rstrip("\n").rpartition("\n")
        return _parse_errno(last_line)


def parse_get(response: bytes, now: float) -> UapiDevice:
    """Parse the response to a `get`. `now` is wall-clock seconds, for computing the age of handshakes.

    Raises `LocalError`: `uapi-garbled` if the response is malformed, `device-failed` if it reports an error.
    """
    return DeviceReader().read(response, now)


class DeviceReader:
    """Parses successive `get` responses, and reuses the result for each peer whose lines have not changed."""

    def __init__(self) -> None:
        self._peer_cache: dict[str, tuple[WgPeer, _PeerFields]] = {}
        """The peers of the last response, by their text."""
        self._parse_device_lines = lru_cache(maxsize=1)(_parse_device_lines)

    def read(self, response: bytes, now: float) -> UapiDevice:
        """See `parse_get`."""
        with _translate_parse_errors():
            # With a leading newline, the first line splits off like any other.
            text = "\n" + response.decode("ascii")
            body, _, last = text.rstrip("\n").rpartition("\n")
            if number := _parse_errno(last):
                raise error_for_errno(number, "read the state", "the userspace WireGuard device")

            head, *peer_texts = body.split("\npublic_key=")
            public_key, listen_port, fwmark = self._parse_device_lines(head)
            self._peer_cache = {each: self._peer_cache.get(each) or _parse_peer(each) for each in peer_texts}
            peers = {peer.public_key: peer for peer, _ in self._peer_cache.values()}
            if len(peers) != len(peer_texts):
                raise ValueError("the same peer twice")
        handshakes = {peer.public_key: _build_stats(fields, now) for peer, fields in self._peer_cache.values()}
        return UapiDevice(public_key, listen_port, fwmark, peers, handshakes)


class UapiTimeoutError(LocalError):
    """The process has not responded in time."""


class UapiSocket:
    """The control socket of one userspace device. A request gets `timeout` seconds, or several times that while
    the process is busy. Otherwise a loaded host would lose its tunnels, because a hung process is replaced. A `get`
    gives up after `READ_TIMEOUT` if the process is seen to be idle."""

    def __init__(self, name: str, timeout: float = 10.0) -> None:
        self._name = name
        self._timeout = timeout
        self.path = socket_path(name)

    def get(self) -> bytes:
        """The raw response to a `get`. Raises `LocalError`: `device-gone`, `device-failed`, `no-permission`."""
        response, _ = self._request(_GET)
        return response

    def identify(self) -> tuple[bytes, int]:
        """The raw response to a `get`, and the PID of the listening process (SO_PEERCRED)."""
        return self._request(_GET)

    def listener_pid(self) -> int:
        """The PID of the listening process, which need not answer for this. 0 if it is in another PID namespace."""
        with self._translate_socket_errors(), self._connect() as connection:
            return listener_of(connection).pid

    def set(self, request: bytes) -> int:
        """Send a `set`. Returns the errno (0 or positive) of the response."""
        response, _ = self._request(request)
        return parse_status(response)

    def is_listening(self) -> bool:
        """Whether a process listens on the socket. The file alone proves nothing: a killed process leaves it behind."""
        try:
            self._connect().close()
        except FileNotFoundError, ConnectionRefusedError:
            return False
        except OSError as error:
            raise error_for_errno(error.errno or 0, "use the control socket", self._name) from error
        return True

    def needs_helper(self) -> bool:
        """Whether the socket belongs to a root process, which this daemon can reach only through its root helper."""
        return False

    def remove(self) -> None:
        """Remove the socket file, which makes wireguard-go exit."""
        self.path.unlink(missing_ok=True)

    def _connect(self) -> socket.socket:
        return connect_to(self.path, self._timeout)

    def _request(self, request: bytes) -> tuple[bytes, int]:
        """Returns the response, and the PID of the listening process."""
        deadline = monotonic() + self._timeout
        extensions = 0
        check_interval = READ_TIMEOUT if request == _GET else inf
        with self._translate_socket_errors(), self._connect() as connection:
            listener = listener_of(connection)
            connection.sendall(request)
            response = bytearray()

            # An empty line ends the response.
            while not response.endswith(b"\n\n"):
                remaining = max(deadline - monotonic(), 0.001)
                connection.settimeout(min(remaining, check_interval))
                try:
                    chunk = connection.recv(1 << 20)
                except TimeoutError:
                    is_before_deadline = remaining > check_interval
                    if is_before_deadline:
                        if _is_seen_idle(listener.pid):
                            raise
                    elif extensions < MAX_EXTENSIONS and is_busy(listener.pid):
                        deadline = monotonic() + self._timeout
                        extensions += 1
                    else:
                        raise
                    continue

                if not chunk or len(response) + len(chunk) > MAX_RESPONSE_BYTES:
                    raise UAPI_GARBLED.error(f"the control socket of {self._name} broke off its answer")
                response += chunk
        return bytes(response), listener.pid

    @contextmanager
    def _translate_socket_errors(self) -> Iterator[None]:
        try:
            yield
        except TimeoutError as error:
            problem = error_for_errno(errno.ETIMEDOUT, "use the control socket", self._name).problem
            raise UapiTimeoutError(problem.code, problem.message) from error
        except (FileNotFoundError, ConnectionError) as error:
            raise interface_gone(self._name) from error
        except OSError as error:
            raise error_for_errno(error.errno or 0, "use the control socket", self._name) from error


class _UapiSocketWithHelper(UapiSocket):
    """For a daemon that has dropped root: its root helper does what the daemon has no permission for."""

    def needs_helper(self) -> bool:
        return not os.access(self.path, os.W_OK) and self.is_listening()

    def remove(self) -> None:
        root_helper.ask(RemoveWireGuardSocket(self._name), object, 2 * STOP_SECONDS)

    def _connect(self) -> socket.socket:
        with suppress(PermissionError):
            return super()._connect()
        descriptors = root_helper.ask_for_descriptors(ConnectToWireGuard(self._name))
        connection = socket.socket(fileno=descriptors[0])
        connection.settimeout(self._timeout)
        return connection


# Creates a `_UapiSocketWithHelper` if this process has a root helper, and otherwise a plain `UapiSocket`.
uapi_socket = root_helper.here_or_in_helper(UapiSocket, _UapiSocketWithHelper)


def _is_seen_idle(pid: int) -> bool:
    """Nothing is known about a process in another PID namespace, or one that `/proc` hides."""
    return OtherProcess.find(pid) is not None and not is_busy(pid)


@contextmanager
def _translate_parse_errors() -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        reason = "not text" if isinstance(error, UnicodeDecodeError) else str(error)
        raise UAPI_GARBLED.error(f"a userspace WireGuard device gave a malformed answer: {reason}") from None


def _parse_errno(line: str) -> int:
    field, _, value = line.partition("=")
    if field != "errno":
        raise ValueError("no errno at the end")
    return _parse_number(value.removeprefix("-"), 0xFFFF)


def _parse_number(text: str, maximum: int) -> int:
    is_decimal = text.isascii() and text.isdigit()
    if not is_decimal or len(text) > 20 or int(text) > maximum:
        raise ValueError("a number is malformed or out of range")
    return int(text)


def _parse_key(text: str) -> bytes:
    key = bytes.fromhex(text)
    if len(text) != 2 * KEY_BYTES or len(key) != KEY_BYTES:
        raise ValueError("a key does not have 64 hexadecimal digits")
    return key


def _split_lines(lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    for line in lines:
        key, equals, value = line.partition("=")
        if not equals:
            raise ValueError("a line without '='")
        yield key, value


def _parse_device_lines(text: str) -> tuple[bytes, int, int]:
    """The public key, the port and the firewall mark in the lines before the first peer."""
    public_key = b""
    listen_port = 0
    fwmark = 0
    for key, value in _split_lines(text.split("\n")[1:]):
        match key:
            case "private_key":
                private_key = _parse_key(value)  # All zeros stand for no key.
                public_key = x25519_public(Secret(private_key)) if any(private_key) else b""
            case "own_public_key":
                public_key = _parse_key(value)
            case "listen_port":
                listen_port = _parse_number(value, 0xFFFF)
            case "fwmark":
                fwmark = _parse_number(value, 0xFFFFFFFF)
    return public_key, listen_port, fwmark


def _parse_peer(text: str) -> tuple[WgPeer, _PeerFields]:
    """`text` begins with the value of the peer's `public_key`."""
    public_key, *lines = text.split("\n")
    fields = _PeerFields([])
    for key, value in _split_lines(lines):
        match key:
            case "endpoint":
                fields.endpoint = _parse_endpoint(value)
            case "allowed_ip":
                fields.prefixes.append(_parse_prefix(value))
            case "persistent_keepalive_interval":
                fields.keepalive = _parse_number(value, 0xFFFF)
            case "preshared_key":
                fields.preshared = decode_preshared_key(_parse_key(value))
            case "last_handshake_time_sec":
                fields.handshake_ns += _parse_number(value, 1 << 40) * 1_000_000_000
            case "last_handshake_time_nsec":
                fields.handshake_ns += _parse_number(value, 999_999_999)
            case "rx_bytes":
                fields.received = _parse_number(value, (1 << 64) - 1)
            case "tx_bytes":
                fields.sent = _parse_number(value, (1 << 64) - 1)
    allowed_ips = tuple(sorted(fields.prefixes))
    return WgPeer(_parse_key(public_key), allowed_ips, fields.endpoint, fields.keepalive, fields.preshared), fields


_parse_prefix = lru_cache(maxsize=_MAX_CACHED)(ipv4.parse_mapped)


@lru_cache(maxsize=_MAX_CACHED)
def _parse_endpoint(text: str) -> Endpoint:
    host, colon, port = text.rpartition(":")
    if not colon:
        raise ValueError("an endpoint has no port")
    bracketed = host.startswith("[") and host.endswith("]")
    address = ip_address(host[1:-1] if bracketed else host)
    if (address.version == 6) != bracketed:
        raise ValueError("only an IPv6 endpoint has brackets, and it needs them")
    return Endpoint(str(address), _parse_number(port, 0xFFFF))


def _build_stats(fields: _PeerFields, now: float) -> PeerStats:
    age = max(now - fields.handshake_ns / 1e9, 0.0) if fields.handshake_ns else None
    return PeerStats(fields.endpoint, age, fields.received, fields.sent)
