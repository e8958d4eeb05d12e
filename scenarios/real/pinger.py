"""Sends ICMPv6 echo requests from one host, and reports each outcome. Usage: `pinger.py [PORT]`.

A line `NUMBER ADDRESS HOPS` on stdin sends a request with this hop limit. The outcome is a line on stdout: the number,
then `reply`, `exceeded`, `unreachable` or `failed`, then the responding address or the error. With PORT, the process
also accepts and closes TCP connections there, for exit probes. It needs only the standard library.
"""

import os
import select
import socket
import struct
import sys
from ipaddress import IPv6Address

REQUEST = 128
REPLY = 129
UNREACHABLE = 1
EXCEEDED = 3
WORDS = {REPLY: "reply", UNREACHABLE: "unreachable", EXCEEDED: "exceeded"}
_HEADER = struct.Struct("!BBHHHQ")
"""Type, code, checksum, identifier, sequence number, and the caller's NUMBER as the start of the payload."""
_PADDING = bytes(40)
_ERROR_HEADER_BYTES = 8
_IPV6_HEADER_BYTES = 40


def open_socket() -> socket.socket:
    """Raises `PermissionError` if the process may not open raw sockets."""
    icmp = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
    icmp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
    icmp.setblocking(False)
    return icmp


def echo(identifier: int, number: int) -> bytes:
    """An echo request. The kernel computes the checksum."""
    return _HEADER.pack(REQUEST, 0, 0, identifier, number & 0xFFFF, number) + _PADDING


def read(message: bytes, identifier: int) -> tuple[int, str] | None:
    """Parse an ICMPv6 message into the request's NUMBER and its outcome. None if it is for another process."""
    if len(message) < _ERROR_HEADER_BYTES or message[0] not in WORDS:
        return None
    if message[0] == REPLY:
        inner = message
        expected_kind = REPLY
    else:
        # An ICMPv6 error quotes the packet that caused it.
        inner = message[_ERROR_HEADER_BYTES + _IPV6_HEADER_BYTES :]
        expected_kind = REQUEST

    if len(inner) < _HEADER.size:
        return None
    kind, _, _, found, _, number = _HEADER.unpack_from(inner)
    if found != identifier or kind != expected_kind:
        return None
    return number, WORDS[message[0]]


def _report(number: int, outcome: str, reporter: str) -> None:
    os.write(1, f"{number} {outcome} {reporter}\n".encode())


def _send(icmp: socket.socket, identifier: int, line: str) -> None:
    number, address, hops = line.split()
    limit = [(socket.IPPROTO_IPV6, socket.IPV6_HOPLIMIT, struct.pack("i", int(hops)))]
    try:
        icmp.sendmsg([echo(identifier, int(number))], limit, 0, (address, 0))
    except OSError as error:
        _report(int(number), "failed", (error.strerror or "unknown").replace(" ", "-"))


def _receive(icmp: socket.socket, identifier: int) -> None:
    while True:
        try:
            message, sender = icmp.recvfrom(2048)
        except BlockingIOError:
            return
        except OSError:
            # A pending socket error from an earlier packet. Its ICMP message arrives separately.
            continue
        found = read(message, identifier)
        if found is not None:
            without_zone, _, _ = sender[0].partition("%")
            _report(*found, str(IPv6Address(without_zone)))


def main() -> None:
    icmp = open_socket()
    identifier = os.getpid() & 0xFFFF
    partial_line = b""
    sources: list[socket.socket | int] = [0, icmp]
    listener = None
    if len(sys.argv) > 1:
        listener = socket.create_server(("::", int(sys.argv[1])), family=socket.AF_INET6)
        sources.append(listener)

    while True:
        readable, _, _ = select.select(sources, [], [])
        for ready in readable:
            if ready is icmp:
                _receive(icmp, identifier)
            elif ready is listener and listener is not None:
                listener.accept()[0].close()
            else:
                data = os.read(0, 1 << 16)
                if not data:
                    return
                *lines, partial_line = (partial_line + data).split(b"\n")
                for line in lines:
                    _send(icmp, identifier, line.decode())


if __name__ == "__main__":
    main()
