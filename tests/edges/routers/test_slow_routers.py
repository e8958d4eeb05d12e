"""However slowly a router answers, a request for a port ends. The router is emulated on loopback."""

import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Event, Thread

import pytest

from smeg.edges.port_mapping import upnp
from tests.edges.routers.emulated_router import PORT, http

HOST = "127.0.0.1"
PAUSE = 0.01
PARTS = 200
"""The router sends so many parts, with a pause before each. Each limit in these tests is reached long before."""


@contextmanager
def slow_router(send_part: Callable[[int], object]) -> Iterator[Event]:
    """Sends parts in a thread. The event is set if the client has waited for all of them."""
    is_over, has_sent_all = Event(), Event()

    def send() -> None:
        with suppress(OSError):
            for number in range(PARTS):
                if is_over.wait(PAUSE):
                    return
                send_part(number)
            has_sent_all.set()

    thread = Thread(target=send)
    thread.start()
    try:
        yield has_sent_all
    finally:
        is_over.set()
        thread.join()


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    with socket.create_server((HOST, 0)) as made:
        made.settimeout(1.0)
        yield made


@pytest.mark.parametrize(
    ("first", "part"),
    [
        (b"HTTP/1.1 200 ", b"x"),
        (b"HTTP/1.1 200 x\r\nContent-Length: 9999\r\n\r\n", b" "),
        (b"HTTP/1.1 200 x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n", b"Trailer: x\r\n"),
        (b"", b"HTTP/1.1 100 Continue\r\n\r\n"),
    ],
    ids=["status", "body", "trailers", "continue"],
)
def test_one_slow_answer(listener: socket.socket, monkeypatch: pytest.MonkeyPatch, first: bytes, part: bytes) -> None:
    monkeypatch.setattr(upnp, "HTTP_TIMEOUT", 10 * PAUSE)
    monkeypatch.setattr(upnp, "_discover_locations", lambda *_: [f"http://{HOST}:{listener.getsockname()[1]}/"])
    accepted: list[socket.socket] = []

    def send_part(number: int) -> None:
        if not accepted:
            accepted.append(listener.accept()[0])
        accepted[0].sendall(part if number else first)

    with slow_router(send_part) as has_sent_all:
        assert upnp.Upnp(HOST).open(PORT, PORT[1], 60) is None
    for connection in accepted:
        connection.close()
    assert not has_sent_all.is_set()


def test_many_answers_that_are_each_in_time(listener: socket.socket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(upnp, "OPEN_TIMEOUT", 10 * PAUSE)
    monkeypatch.setattr(
        upnp, "_discover_locations", lambda *_: [f"http://{HOST}:{listener.getsockname()[1]}/"] * (PARTS + 1)
    )
    listener.settimeout(10 * PAUSE)

    def describe_nothing(number: int) -> None:
        with listener.accept()[0] as connection:
            connection.recv(4096)
            connection.sendall(http(b"<root/>"))

    with slow_router(describe_nothing) as has_sent_all:
        assert upnp.Upnp(HOST).open(PORT, PORT[1], 60) is None
    assert not has_sent_all.is_set()
