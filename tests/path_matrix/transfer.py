"""A program that moves data in both directions. It needs only the standard library.

Without arguments it is an echo server for TCP and UDP. With addresses it is their client, and prints a line for each
step that has succeeded:

1. `connected`: it has a TCP connection to each address. Then it waits for the end of its input.
2. `tcp`: a large file has gone through each of these connections and come back.
3. `udp`: so have datagrams, one that fills the default MTU and one that needs fragments.
"""

import os
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress

PORT = 7007
FILE_BYTES = 2_000_000
DATAGRAM_BYTES = (1372, 4000)
RETRY_SECONDS = 0.25


class Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        with suppress(OSError):
            while data := self.request.recv(1 << 16):
                self.request.sendall(data)


class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6


def serve() -> None:
    """A datagram is answered from the address that it was sent to."""
    threading.Thread(target=Server(("::", PORT), Echo).serve_forever).start()
    datagrams = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    datagrams.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    datagrams.bind(("::", PORT))
    while True:
        data, ((level, kind, asked),), _, source = datagrams.recvmsg(1 << 16, 64)
        with suppress(OSError):
            datagrams.sendmsg([data], [(level, kind, asked[:16] + bytes(4))], 0, source)


def connect(address: str) -> socket.socket:
    """The server has to answer with data, because a handshake may still have taken a path that is about to end."""
    while True:
        with suppress(OSError):
            connection = socket.create_connection((address, PORT), 8 * RETRY_SECONDS)
            connection.send(b"?")
            if connection.recv(1):
                connection.settimeout(None)
                return connection
        time.sleep(RETRY_SECONDS)


def move_file(connection: socket.socket) -> None:
    file = os.urandom(FILE_BYTES)
    threading.Thread(target=connection.sendall, args=(file,), daemon=True).start()
    with connection, connection.makefile("rb") as returned:
        assert returned.read(FILE_BYTES) == file


def move_datagram(address: str, size: int) -> None:
    """A sender may learn the path MTU from the ICMP error for its first datagram, so it repeats that."""
    data = os.urandom(size)
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as one:
        one.settimeout(RETRY_SECONDS)
        while True:
            with suppress(OSError):
                one.sendto(data, (address, PORT))
                if one.recv(1 << 16) == data:
                    return


def ask(addresses: list[str]) -> None:
    connections = [connect(address) for address in addresses]
    print("connected", flush=True)
    sys.stdin.read()
    for connection in connections:
        move_file(connection)
    print("tcp", flush=True)
    for address in addresses:
        for size in DATAGRAM_BYTES:
            move_datagram(address, size)
    print("udp", flush=True)


if __name__ == "__main__":
    ask(sys.argv[1:]) if sys.argv[1:] else serve()
