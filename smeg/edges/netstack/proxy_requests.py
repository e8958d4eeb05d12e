"""Reads one request to the local proxy: SOCKS5 (RFC 1928), HTTP CONNECT, or plain HTTP with an absolute URL.

`smeg-cli` also sends the methods PING and PING-TEST, which look like CONNECT. Access rules always allow the second.
"""

import errno
from collections.abc import Callable, Iterable
from ipaddress import ip_address
from string import punctuation
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.http_messages import Headers, HttpError, closing_response_head, header_value, parse_request

PING = "PING"
PING_TEST = "PING-TEST"
REFUSED = "Connection refused"
WANTS_TCP = {"Proxy-Socket": "tcp"}
"""With this header, a client of the Unix socket is passed a TCP socket to go on with, which can show a reset."""
MAX_HEAD_BYTES = 32 * 1024
# The numbers of RFC 1928.
_SOCKS_VERSION = 5
_SOCKS_NO_AUTHENTICATION = 0
_SOCKS_NO_ACCEPTABLE_METHOD = 0xFF
_SOCKS_CONNECT = 1
_SOCKS_IPV4 = 1
_SOCKS_DOMAIN_NAME = 3
_SOCKS_SUCCEEDED = 0
_SOCKS_ERRORS = {errno.ECONNREFUSED: 5, errno.EOPNOTSUPP: 7}
_SOCKS_UNREACHABLE = 4
_TUNNEL_METHODS = ("CONNECT", PING, PING_TEST)
_TUNNEL_IS_OPEN = b"HTTP/1.1 200 OK\r\n\r\n"
Read = Callable[[int], bytes]
Field = tuple[bytes, bytes]
"""The name and the value of a header."""


class ProxyRequest(NamedTuple):
    to: Endpoint
    method: str = ""
    """`SOCKS`, an HTTP method, or empty for a port forward."""
    path: str = ""
    """With the query. Only a plain HTTP request has this and the next two."""
    http_version: str = ""
    fields: tuple[Field, ...] = ()
    """The headers to forward."""
    wants_tcp: bool = False

    @property
    def is_plain_http(self) -> bool:
        return bool(self.path)

    def head_for_server(self) -> bytes:
        return self._head(self.path, self.fields)

    def head_for_proxy(self, authorization: Headers) -> bytes:
        authority = str(self.to).removesuffix(":80")
        login = [(name.encode(), value.encode()) for name, value in authorization.items()]
        return self._head(f"http://{authority}{self.path}", [*login, *self.fields])

    def _head(self, target: str, fields: Iterable[Field]) -> bytes:
        return relayed_head(f"{self.method} {target} HTTP/{self.http_version}".encode(), fields)

    def success(self) -> bytes:
        if self.method == "SOCKS":
            return _socks_reply(_SOCKS_SUCCEEDED)
        is_http_tunnel = self.method and not self.is_plain_http
        return _TUNNEL_IS_OPEN if is_http_tunnel else b""

    def failure(self, error: OSError) -> bytes:
        if self.method == "SOCKS":
            return _socks_reply(_SOCKS_ERRORS.get(error.errno or 0, _SOCKS_UNREACHABLE))
        if not self.method:
            return b""
        if isinstance(error, ConnectionRefusedError):
            return _http_error(502, REFUSED)
        status = 504 if isinstance(error, TimeoutError) else 502
        return _http_error(status, error.strerror or str(error))


class _NeedsTunnelError(ValueError):
    """The URL has a scheme that the proxy does not speak, such as https."""


def _socks_reply(code: int) -> bytes:
    bound_address_and_port = bytes(6)  # 0.0.0.0:0
    return bytes([_SOCKS_VERSION, code, 0, _SOCKS_IPV4]) + bound_address_and_port


def _http_error(status: int, reason: str) -> bytes:
    return closing_response_head(status, reason, {"Content-Type": "text/plain"}) + f"{reason}\n".encode()


def read_request(read: Read, write: Callable[[bytes], object]) -> ProxyRequest | None:
    """None after a refusal was written. `read` returns exactly so many bytes, or raises. No byte too many is read."""
    first = read(1)
    if first == bytes([_SOCKS_VERSION]):
        return _read_socks(read, write)
    try:
        if not first.isalpha():
            raise ValueError("this begins no method")
        return _parse_http(read_head(read, first))
    except HttpError:
        write(_http_error(400, "The request is not valid HTTP"))
    except _NeedsTunnelError as error:
        write(_http_error(400, f"This proxy forwards only http URLs; for {error} URLs, use CONNECT or SOCKS5"))
    except ValueError:
        write(_http_error(400, "This is a SOCKS5 and HTTP proxy"))
    return None


def _read_socks(read: Read, write: Callable[[bytes], object]) -> ProxyRequest | None:
    method_count = read(1)[0]
    methods = read(method_count)
    if _SOCKS_NO_AUTHENTICATION not in methods:
        write(bytes([_SOCKS_VERSION, _SOCKS_NO_ACCEPTABLE_METHOD]))
        return None
    write(bytes([_SOCKS_VERSION, _SOCKS_NO_AUTHENTICATION]))

    _version, command, _reserved, address_type = read(4)
    host = _read_socks_host(read, address_type)
    port = int.from_bytes(read(2))
    request = ProxyRequest(Endpoint(host, port), "SOCKS")
    if command == _SOCKS_CONNECT:
        return request
    write(_socks_reply(_SOCKS_ERRORS[errno.EOPNOTSUPP]))
    return None


def _read_socks_host(read: Read, address_type: int) -> str:
    if address_type == _SOCKS_DOMAIN_NAME:
        length = read(1)[0]
        return read(length).decode(errors="replace")
    length = 4 if address_type == _SOCKS_IPV4 else 16
    return str(ip_address(read(length)))


def read_head(read: Read, start: bytes = b"") -> bytes:
    """Reads up to the empty line, and no further. Raises `ValueError` if that is too far."""
    head = bytearray(start)
    while not head.endswith((b"\n\r\n", b"\n\n")):
        head += read(1)
        if len(head) > MAX_HEAD_BYTES:
            raise ValueError("the head is too long")
    return bytes(head)


def _repaired(head: bytes) -> bytes:
    """Corrects what real clients send and h11 refuses. Raises `ValueError`."""
    request_line, _, rest = head.partition(b"\n")
    method, target, version = (quote(word, safe=punctuation) for word in request_line.split())  # curl sends UTF-8.
    if method in _TUNNEL_METHODS:
        version = "HTTP/1.0"  # In this version, `Host` is optional.
    return f"{method} {target} {version}\n".encode() + rest


def _parse_http(head: bytes) -> ProxyRequest:
    parsed = parse_request(_repaired(head))
    assert parsed is not None  # The head is complete.
    method, target = parsed.method.decode(), parsed.target.decode()
    is_tunnel = method in _TUNNEL_METHODS
    url = urlsplit(f"http://{target}" if is_tunnel else target)
    if not url.scheme or not url.hostname:
        raise ValueError("the URL is not absolute")
    if url.scheme != "http":
        raise _NeedsTunnelError(url.scheme)

    request = ProxyRequest(Endpoint(url.hostname, url.port or 80), method)
    if is_tunnel:
        wants_tcp = all(header_value(parsed, name) == value for name, value in WANTS_TCP.items())
        return request._replace(wants_tcp=wants_tcp)

    # The server gets the path alone, and closes the connection after one request unless it is upgraded.
    path = target[len(f"http://{url.netloc}") :].removeprefix("/")
    connection = b"Upgrade" if header_value(parsed, "Upgrade") else b"close"
    fields = (*end_to_end(parsed.headers.raw_items()), (b"Connection", connection))
    return request._replace(path=f"/{path}", http_version=parsed.http_version.decode(), fields=fields)


def end_to_end(fields: Iterable[Field]) -> list[Field]:
    """The headers that a proxy forwards."""
    return [(name, value) for name, value in fields if not _is_hop_by_hop(name.lower())]


def _is_hop_by_hop(name: bytes) -> bool:
    return name.startswith(b"proxy-") or name in (b"connection", b"keep-alive")


def relayed_head(start_line: bytes, fields: Iterable[Field]) -> bytes:
    """Joins a head that h11 has parsed. h11 would write it as HTTP/1.1, whose framing may not fit the relayed body."""
    return b"\r\n".join([start_line, *(b"%b: %b" % each for each in fields), b"", b""])
