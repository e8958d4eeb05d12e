"""DNS servers on loopback that a test tells how to answer."""

import select
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Thread

import dns.message
import dns.rcode
import dns.rrset

from tests.edges.transports import free_port
from tests.helpers.loopback import fresh_address

Behaviour = Callable[[dns.message.Message, bool], list[dns.message.Message]]
"""Takes a query and whether it came by TCP. Returns the messages to send."""


def giving(*records: str, kind: str = "A") -> Behaviour:
    def answer(query: dns.message.Message, tcp: bool) -> list[dns.message.Message]:
        response = dns.message.make_response(query)
        response.answer = [dns.rrset.from_text(query.question[0].name, 60, "IN", kind, *records)]
        return [response]

    return answer


def failing(rcode: dns.rcode.Rcode) -> Behaviour:
    def answer(query: dns.message.Message, tcp: bool) -> list[dns.message.Message]:
        response = dns.message.make_response(query)
        response.set_rcode(rcode)
        return [response]

    return answer


def silent(query: dns.message.Message, tcp: bool) -> list[dns.message.Message]:
    return []


def records(answer: dns.message.Message) -> list[str]:
    return sorted(str(record) for rrset in answer.answer for record in rrset)


class Resolver:
    """Listens by UDP and TCP at an address of its own. Answers by UDP are truncated to 512 bytes."""

    def __init__(self, behaviour: Behaviour) -> None:
        self.behaviour = behaviour
        self.asked: list[tuple[dns.message.Message, int]] = []
        """Each query, and the port from which it came."""
        self._listener = socket.create_server((fresh_address(), free_port()))
        self.server: tuple[str, int] = self._listener.getsockname()
        self._udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._udp.bind(self.server)
        self._stop, self._stopped = socket.socketpair()
        self._connections: list[socket.socket] = []
        self._thread = Thread(target=self._serve, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._stop.send(b"x")
        self._thread.join()
        for one in (self._listener, self._udp, self._stop, self._stopped, *self._connections):
            one.close()

    def _serve(self) -> None:
        while self._stopped not in (ready := select.select([self._listener, self._udp, self._stopped], [], [])[0]):
            if self._udp in ready:
                raw, source = self._udp.recvfrom(4096)
                for response in self._answers(raw, False, source[1]):
                    self._udp.sendto(response.to_wire(max_size=512, prefer_truncation=True), source)
            if self._listener in ready:
                connection, source = self._listener.accept()
                self._connections.append(connection)
                with suppress(OSError):
                    if size := int.from_bytes(connection.recv(2, socket.MSG_WAITALL)):
                        for response in self._answers(connection.recv(size, socket.MSG_WAITALL), True, source[1]):
                            connection.sendall(response.to_wire(max_size=65535, prepend_length=True))

    def _answers(self, raw: bytes, tcp: bool, port: int) -> list[dns.message.Message]:
        query = dns.message.from_wire(raw)
        self.asked.append((query, port))
        return self.behaviour(query, tcp)


@contextmanager
def resolver_factory() -> Iterator[Callable[[Behaviour], Resolver]]:
    made: list[Resolver] = []

    def make(behaviour: Behaviour) -> Resolver:
        made.append(Resolver(behaviour))
        return made[-1]

    try:
        yield make
    finally:
        for each in made:
            each.close()
