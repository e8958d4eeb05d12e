"""A program for each machine that sends and answers requests. It needs only the standard library.

Every request is a DNS query, whatever its port is, and its name is a token. So an exit can pass it on to a resolver.

Its arguments are its user id and the ports at which it answers. A line of its input is a JSON list of requests, each
with its token, protocol, address, port and bytes of padding. They replace the earlier ones. It prints
`heard TOKEN SOURCE` for a request that it gets, and `answered TOKEN` when one of its own has succeeded. An answer has
the padding of its request.
"""

import json
import os
import selectors
import socket
import struct
import sys
from contextlib import suppress
from functools import partial
from itertools import cycle

HEADER = 12
ZONE = b"\x07example\x03org\x00"
selector = selectors.DefaultSelector()
asking: list[socket.socket] = []
user_id = int(sys.argv[1])
source_ports = cycle(range(33001 if user_id else 33000, 60000, 2))
"""A port that was used a moment ago could still have the translation and the marks of an earlier combination. Root has
the even ports, so that another user can have an agent on the same machine."""


def query(token: str) -> bytes:
    return struct.pack("!6HB", 1, 0x0100, 1, 0, 0, 0, len(token)) + token.encode() + ZONE + struct.pack("!2H", 1, 1)


def answer(request: bytes, source: str) -> bytes:
    """Report a request, and return an answer without records."""
    if ZONE in request:
        print("heard", request[HEADER + 1 : request.index(ZONE)].decode().lower(), source.removeprefix("::ffff:"))
    return request[:2] + b"\x81\x80" + request[4:]


def framed(message: bytes) -> bytes:
    return struct.pack("!H", len(message)) + message


def read_framed(connection: socket.socket, received: bytearray) -> bytes | None:
    """The message, or None while a part of it is missing. It is empty if the connection has ended before."""
    with suppress(OSError):
        if piece := connection.recv(1 << 16):
            received += piece
            return bytes(received[2:]) if len(received) == 2 + int.from_bytes(received[:2]) else None
    return b""


def close(one: socket.socket) -> None:
    if one.fileno() >= 0:
        with suppress(KeyError):
            selector.unregister(one)
        one.close()


def serve(port: int) -> None:
    listening = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True, backlog=512)
    selector.register(listening, selectors.EVENT_READ, accept)
    datagrams = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    datagrams.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    datagrams.bind(("::", port))
    selector.register(datagrams, selectors.EVENT_READ, answer_datagram)


def accept(listening: socket.socket) -> None:
    connection, (source, *_) = listening.accept()
    selector.register(connection, selectors.EVENT_READ, partial(answer_connection, source, bytearray()))


def answer_connection(source: str, received: bytearray, connection: socket.socket) -> None:
    if (request := read_framed(connection, received)) is None:
        return
    with suppress(OSError):
        if request:
            connection.send(framed(answer(request, source)))
    close(connection)


def answer_datagram(datagrams: socket.socket) -> None:
    """The answer comes from the address that was asked. Routing chooses its interface."""
    request, ((level, kind, asked),), _, source = datagrams.recvmsg(4096, 64)
    with suppress(OSError):
        datagrams.sendmsg([answer(request, source[0])], [(level, kind, asked[:16] + bytes(4))], 0, source)


def ask(token: str, protocol: str, address: str, port: int, padding: int) -> None:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    one = socket.socket(family, socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM)
    asking.append(one)
    one.setblocking(False)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    with suppress(OSError):
        one.bind(("", next(source_ports)))
        with suppress(BlockingIOError):
            one.connect((address, port))
        selector.register(one, selectors.EVENT_WRITE, partial(send, token, query(token) + bytes(padding)))


def send(token: str, request: bytes, one: socket.socket) -> None:
    try:
        one.send(framed(request) if one.type == socket.SOCK_STREAM else request)
    except OSError:
        close(one)
    else:
        selector.modify(one, selectors.EVENT_READ, partial(receive, token, bytearray()))


def receive(token: str, received: bytearray, one: socket.socket) -> None:
    with suppress(OSError):
        reply = read_framed(one, received) if one.type == socket.SOCK_STREAM else one.recv(4096)
        if reply is None:
            return
        if len(reply) > HEADER and reply[3] & 0xF == 0:
            print("answered", token)
    close(one)


def obey(_: object) -> None:
    line = sys.stdin.readline()
    if not line:
        os._exit(0)
    while asking:
        close(asking.pop())
    for request in json.loads(line):
        ask(*request)


if __name__ == "__main__":
    os.setuid(user_id)
    for port in sys.argv[2:]:
        serve(int(port))
    selector.register(sys.stdin, selectors.EVENT_READ, obey)
    print("ready")
    while True:
        sys.stdout.flush()
        for key, _ in selector.select():
            if key.fileobj.fileno() >= 0:
                key.data(key.fileobj)
