"""The two sides of the gossip codec, connected in memory or to a socket."""

import socket
from contextlib import suppress

from actors.gossip.edges.curve import CurveClient, CurveServer, CurveSession, Stage
from smeg.documents.keys import x25519_public
from tests.helpers.builders import secret

CLIENT, SERVER = secret("client"), secret("server")
CLIENT_KEY, SERVER_KEY = x25519_public(CLIENT), x25519_public(SERVER)


def new_pair(admits=lambda key: True) -> tuple[CurveClient, CurveServer]:
    return CurveClient(CLIENT, SERVER_KEY), CurveServer(SERVER, SERVER_KEY, admits)


def exchange(client: CurveClient, server: CurveServer) -> None:
    while client.has_output or server.has_output:
        server.feed(client.take_output(), [])
        client.feed(server.take_output(), [])


def ready_pair() -> tuple[CurveClient, CurveServer]:
    client, server = new_pair()
    exchange(client, server)
    assert client.stage is server.stage is Stage.READY
    return client, server


def read(session: CurveSession, data: bytes) -> list[list[bytes]]:
    messages = []
    session.feed(data, messages)
    return messages


class Wire:
    """A session on a connected socket. Unlike a transport, it sends whatever a test likes."""

    def __init__(self, tcp: socket.socket, session: CurveSession) -> None:
        self.tcp, self.session = tcp, session
        self.messages: list[list[bytes]] = []
        self.is_closed = False

    def step(self) -> None:
        """Never waits."""
        try:
            self.tcp.sendall(self.session.take_output())
            timeout = self.tcp.gettimeout()
            self.tcp.setblocking(False)
            with suppress(BlockingIOError):
                data = self.tcp.recv(65536)
                self.is_closed = not data
                self.session.feed(data, self.messages)
            self.tcp.settimeout(timeout)
        except ConnectionError:
            self.is_closed = True

    def is_ready(self) -> bool:
        self.step()
        return self.session.stage is Stage.READY and not self.session.has_output

    def has_closed(self) -> bool:
        self.step()
        return self.is_closed

    def send(self, *parts: bytes) -> None:
        self.tcp.sendall(self.session.seal(parts))
