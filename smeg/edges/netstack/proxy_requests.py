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
        absolute = self.prefix.replace(b" /", f" http://{str(self.to).removesuffix(':80')}/".encode(), 1)
        return absolute.replace(b"\r\n", f"\r\n{authorization}".encode(), 1)

    def success(self) -> bytes:
        if self.method == "SOCKS":
            return _socks_reply(0)
        return b"HTTP/1.1 200 OK\r\n\r\n" if self.method and not self.prefix else b""

    def failure(self, error: OSError) -> bytes:
        if self.method == "SOCKS":
            return _socks_reply(_SOCKS_ERRORS.get(error.errno or 0, _SOCKS_UNREACHABLE))
        reason = REFUSED if isinstance(error, ConnectionRefusedError) else error.strerror or str(error)
        return _http_error(504 if isinstance(error, TimeoutError) else 502, reason) if self.method else b""


class _NeedsTunnelError(ValueError):
    """The URL has a scheme that the proxy does not speak, such as https."""


def _socks_reply(code: int) -> bytes:
    return bytes([5, code, 0, 1]) + bytes(6)


def _http_error(status: int, reason: str) -> bytes:
    return f"HTTP/1.1 {status} {reason}\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n{reason}\n".encode()


def read_request(read: Read, write: Callable[[bytes], object]) -> ProxyRequest | None:
    """None after a refusal was written. `read` returns exactly so many bytes, or raises. No byte too many is read."""
    if (first := read(1)) == b"\x05":
        return _read_socks(read, write)
    try:
        return _parse_http(read_head(read, first) if first.isalpha() else b"")
    except _NeedsTunnelError as error:
        write(_http_error(400, f"This proxy forwards only http URLs; for {error} URLs, use CONNECT or SOCKS5"))
    except ValueError:
        write(_http_error(400, "This is a SOCKS5 and HTTP proxy"))
    return None


def _read_socks(read: Read, write: Callable[[bytes], object]) -> ProxyRequest | None:
    if 0 not in read(read(1)[0]):  # The client insists on authentication.
        write(b"\x05\xff")
        return None
    write(b"\x05\x00")
    _, command, _, kind = read(4)
    host = read(read(1)[0]).decode(errors="replace") if kind == 3 else str(ip_address(read(4 if kind == 1 else 16)))
    request = ProxyRequest(Endpoint(host, int.from_bytes(read(2))), "SOCKS")
    if command == 1:
        return request
    write(_socks_reply(_SOCKS_ERRORS[errno.EOPNOTSUPP]))
    return None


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
    line = f"{method} /{target[len('http://' + url.netloc) :].removeprefix('/')} {version}".encode()
    kept = [each for each in headers if not is_hop_by_hop(each)]
    option = b"Upgrade" if any(each.lower().startswith(b"upgrade:") for each in kept) else b"close"
    return request._replace(prefix=b"\r\n".join([line, *kept, b"Connection: " + option, b"", b""]))


def is_hop_by_hop(header: bytes) -> bool:
    return header.lower().startswith((b"proxy-", b"connection:", b"keep-alive:"))


def bad_request() -> bytes:
    return _http_error(400, "The request is not valid HTTP")
