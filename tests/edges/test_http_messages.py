"""A client understands the responses of sloppy servers, and reads no more than it may."""

import io
from functools import partial

import pytest

from smeg.edges.system.http_messages import HttpError, HttpRequest


def bytewise(data):
    return partial(io.BytesIO(data).read, 1)


@pytest.mark.parametrize(
    "response",
    [
        b"HTTP/1.0 200 OK\n\nbody",
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200\r\nContent-Length: 4\r\n\r\nbody!",
        b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nbody",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nbo\r\n2\r\ndy\r\n0\r\n\r\n",
    ],
)
def test_a_body_arrives_with_any_framing(response):
    request, receive = HttpRequest("GET", "/", {"Host": "h"}), bytewise(response)
    assert request.read_response(receive).status_code == 200
    assert request.read_body(receive, 100) == b"body"


def test_a_long_body_is_cut():
    request, receive = HttpRequest("GET", "/", {"Host": "h"}), bytewise(b"HTTP/1.0 200 OK\n\n" + bytes(99))
    request.read_response(receive)
    assert request.read_body(receive, 10) == bytes(10)
    assert receive()


def test_the_bytes_after_the_response_to_connect_stay_unread():
    receive = bytewise(b"HTTP/1.0 200 OK\n\nS")
    HttpRequest("CONNECT", "h:22", {"Host": "h:22"}).read_response(receive)
    assert receive() == b"S"


def test_a_long_head_is_refused():
    request = HttpRequest("GET", "/", {"Host": "h"}, max_head_bytes=50)
    with pytest.raises(HttpError, match="too many headers"):
        request.read_response(bytewise(b"HTTP/1.1 200 OK\r\n" + b"X: y\r\n" * 20 + b"\r\n"))


def test_an_invalid_request_is_refused_without_quoting_it():
    with pytest.raises(HttpError) as caught:
        HttpRequest("GET", "/", {"Host": "secret\r\nX: y"})
    assert "secret" not in str(caught.value)
