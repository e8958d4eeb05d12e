"""The loads of `floods.py`. Each runs on a host of its own, against one gossip port, and ends by itself."""

import os
import resource
import socket
import struct
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from actors.gossip.edges.curve import MORE, CurveClient
from actors.gossip.edges.frames import HELLO_FRAMES
from actors.gossip.edges.zmtp import ProtocolError
from smeg.documents.keys import Secret

BYTES_PER_SECOND = 20e6
MAX_HELD = 2000
"""Connections that a load keeps open."""
LARGE = [b"abc", b"M", bytes(60_000)]


class Flooder:
    def __init__(self, address: tuple[str, int], server: bytes, member: bytes, seconds: float) -> None:
        self.address, self.server, self.member = address, server, Secret(member)
        self.began = time.monotonic()
        self.until = self.began + seconds
        self.sent = self.connections = 0
        self.held: deque[socket.socket] = deque()
        self.hello = CurveClient(self.member, server).take_output()

    @property
    def goes_on(self) -> bool:
        return time.monotonic() < self.until

    def connect(self) -> socket.socket:
        if len(self.held) == MAX_HELD:
            self.held.popleft().close()
        self.held.append(tcp := socket.socket())
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        tcp.settimeout(0.5)
        tcp.connect(self.address)
        self.connections += 1
        return tcp

    def dial(self, is_member: bool = False) -> tuple[socket.socket, CurveClient]:
        if not is_member:
            time.sleep(0.05)  # A daemon admits 20 strangers a second.
        tcp, session = self.connect(), CurveClient(self.member if is_member else Secret(os.urandom(32)), self.server)
        while not session.is_ready:
            tcp.sendall(session.take_output())
            if not (data := tcp.recv(4096)):
                raise ConnectionError
            session.feed(data, [])
        tcp.settimeout(5)
        self.send(tcp, session.seal(HELLO_FRAMES))
        return tcp, session

    def send(self, tcp: socket.socket, data: bytes) -> None:
        time.sleep(max(0.0, self.began + self.sent / BYTES_PER_SECOND - time.monotonic()))
        tcp.sendall(data)
        self.sent += len(data)

    def stream(self, make: Callable[[CurveClient], bytes], is_member: bool = False) -> None:
        """Send on one connection until the daemon closes it."""
        tcp, session = self.dial(is_member)
        while self.goes_on:
            self.send(tcp, make(session))


def hellos(session: CurveClient) -> bytes:
    return b"".join(session.seal(HELLO_FRAMES) for _ in range(900))


def unfinished(flooder: Flooder) -> None:
    tcp, session = flooder.dial()
    flooder.send(tcp, session.seal(LARGE)[:-1])


def burst(flooder: Flooder) -> None:
    tcp, session = flooder.dial()
    with tcp:
        flooder.send(tcp, hellos(session))


def junk(flooder: Flooder) -> None:
    with flooder.connect() as tcp:
        flooder.send(tcp, bytes(4000))


LOADS: dict[str, Callable[[Flooder], object]] = {
    "a member's large messages": lambda flooder: flooder.stream(lambda session: session.seal(LARGE), is_member=True),
    "a member's tiny messages": lambda flooder: flooder.stream(hellos, is_member=True),
    "a member's messages without end": lambda flooder: flooder.stream(
        lambda session: session.seal_frame(MORE, LARGE[2]), is_member=True
    ),
    "strangers' large messages": lambda flooder: flooder.stream(lambda session: session.seal(LARGE)),
    "strangers' messages without end": lambda flooder: flooder.stream(
        lambda session: session.seal_frame(MORE, LARGE[2])
    ),
    "strangers' unfinished messages": unfinished,
    "strangers' tiny messages": burst,
    "unfinished handshakes": lambda flooder: flooder.send(flooder.connect(), flooder.hello),
    "connections with junk": junk,
}


def run(load: str, address: tuple[str, int], server: bytes, member: bytes, seconds: float) -> tuple[int, int]:
    """`server` is the daemon's public key, and `member` a member's secret key. Returns the connections and bytes."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (MAX_HELD + 100, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    flooder = Flooder(address, server, member, seconds)
    while flooder.goes_on:
        with suppress(OSError, ProtocolError):
            LOADS[load](flooder)
    return flooder.connections, flooder.sent
