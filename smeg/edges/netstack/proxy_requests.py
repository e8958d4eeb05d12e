"""Reads one request to the local proxy: SOCKS5 (RFC 1928), HTTP CONNECT, or plain HTTP with an absolute URL.

`smeg-cli` also sends the methods PING and PING-TEST, which look like CONNECT. Access rules always allow the second.
"""

from __future__ import annotations

import errno
from collections.abc import Callable
from ipaddress import ip_address
from string import punctuation
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from smeg.documents.endpoints import Endpoint

PING = "PING"
PING_TEST = "PING-TEST"
REFUSED = "Connection refused"
WANTS_TCP = "Proxy-Socket: tcp"
"""With this header, a client of the Unix socket is passed a TCP socket to go on with, which can show a reset."""
_MAX_HEAD_BYTES = 32 * 1024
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
Read = Callable[[int], bytes]


class ProxyRequest(NamedTuple):
    to: Endpoint
    method: str = ""
    """`SOCKS`, an HTTP method, or empty for a port forward."""
    prefix: bytes = b""
    """The rewritten head of a plain HTTP request."""
    wants_tcp: bool = False

    def head_for_proxy(self, authorization: str) -> bytes:
        """That head with an absolute URL. `authorization` is a header line, or empty."""
        authority = str(self.to).removesuffix(":80")
        absolute = self.prefix.replace(b" /", f" http://{authority}/".encode(), 1)
        return absolute.replace(b"\r\n", f"\r\n{authorization}".encode(), 1)

    def success(self) -> bytes:
        if self.method == "SOCKS":
            return _socks_reply(_SOCKS_SUCCEEDED)
        is_http_tunnel = self.method and not self.prefix
        return b"HTTP/1.1 200 OK\r\n\r\n" if is_http_tunnel else b""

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
    return f"HTTP/1.1 {status} {reason}\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n{reason}\n".encode()


def read_request(read: Read, write: Callable[[bytes], object]) -> ProxyRequest | None:
    """None after a refusal was written. `read` returns exactly so many bytes, or raises. No byte too many is read."""
    first = read(1)
    if first == bytes([_SOCKS_VERSION]):
        return _read_socks(read, write)
    try:
        head = read_head(read, first) if first.isalpha() else b""
        return _parse_http(head)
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
    """Raises `ValueError` if it is too long."""
    head = bytearray(start)
    while not head.endswith((b"\n\r\n", b"\n\n")):
        head += read(1)
        if len(head) > _MAX_HEAD_BYTES:
            raise ValueError("the head is too long")
    return bytes(head)


def _parse_http(head: bytes) -> ProxyRequest:
    first, *headers = head.strip().splitlines()
    method, target, version = (quote(word, safe=punctuation) for word in first.split())  # curl sends UTF-8.
    is_tunnel = method in ("CONNECT", PING, PING_TEST)
    url = urlsplit(f"http://{target}" if is_tunnel else target)
    if not url.scheme or not url.hostname:
        raise ValueError("the URL is not absolute")
    if url.scheme != "http":
        raise _NeedsTunnelError(url.scheme)

    request = ProxyRequest(Endpoint(url.hostname, url.port or 80), method)
    if is_tunnel:
        return request._replace(wants_tcp=WANTS_TCP.encode() in headers)

    # The server gets the path alone, and closes the connection after one request unless it is upgraded.
    path = target[len(f"http://{url.netloc}") :].removeprefix("/")
    request_line = f"{method} /{path} {version}".encode()
    kept = [each for each in headers if not is_hop_by_hop(each)]
    is_upgrade = any(each.lower().startswith(b"upgrade:") for each in kept)
    connection = b"Connection: Upgrade" if is_upgrade else b"Connection: close"
    return request._replace(prefix=b"\r\n".join([request_line, *kept, connection, b"", b""]))


def is_hop_by_hop(header: bytes) -> bool:
    return header.lower().startswith((b"proxy-", b"connection:", b"keep-alive:"))


def bad_request() -> bytes:
    return _http_error(400, "The request is not valid HTTP")
