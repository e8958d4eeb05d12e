"""Plays seeded TCP conversations, with both ends in this process, and records what each end sees."""

import ctypes
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from random import Random

from smeg.edges.netstack.client import read_exactly
from smeg.edges.netstack.proxy_requests import read_head
from smeg.edges.netstack.streams import reset_at_close
from tests.helpers.nodes import GENEROUS, wait_for

TCP_CLOSE = 7


def on_host(host, make_socket):
    """A socket stays in the network namespace of the thread that has made it."""

    def make():
        with open(host.network_file) as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
        return make_socket()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(make).result()


def listen(host, port):
    listening = on_host(host, lambda: socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True))
    listening.settimeout(GENEROUS)
    return listening


def connect(host, address, port, source_port=None):
    source = None if source_port is None else ("", source_port)
    return on_host(host, lambda: socket.create_connection((address, port), GENEROUS, source))


def finish_closing(end):
    """Answers a FIN, and waits for the last ACK, which frees the local port."""
    end.shutdown(socket.SHUT_WR)
    wait_for("the connection is closed", lambda: end.getsockopt(socket.SOL_TCP, socket.TCP_INFO, 1)[0] == TCP_CLOSE, 20)


def by_socks(host, name, port):
    client = connect(host, "127.0.0.1", 1080)
    client.sendall(b"\5\1\0\5\1\0\3%c%b%b" % (len(name), name.encode(), port.to_bytes(2)))
    assert read_exactly(client, 12)[3] == 0
    return client


def by_connect(host, name, port):
    client = connect(host, "127.0.0.1", 1080)
    client.sendall(f"CONNECT {name}:{port} HTTP/1.1\r\n\r\n".encode())
    assert b" 200 " in read_head(partial(read_exactly, client))
    return client


def read_to_end(end):
    data = bytearray()
    try:
        while chunk := end.recv(1 << 20):
            data += chunk
    except ConnectionError:
        return bytes(data), "reset"
    return bytes(data), "end"


def write_until_refused(end):
    with suppress(ConnectionError):
        for _ in range(20_000):
            end.sendall(bytes(50_000))
        return "accepted"
    return "refused"


def play(seed, open_client, listening):
    """TCP may drop data that a reset overtakes, so a reset follows only data that was read, or a first short answer."""
    random, seen = Random(seed), []
    with ThreadPoolExecutor(1) as pool, open_client() as client, listening.accept()[0] as server:
        server.settimeout(GENEROUS)
        writers = [client, server]
        while writers:
            one, data = random.choice(writers), random.randbytes(random.choice([0, 1, 1500, 300_000]))
            other = server if one is client else client
            step = random.choice(["write", "write", "half-close", "close", "reset", *["refuse"] * 2 * (not seen)])
            if step == "refuse":
                upload = pool.submit(write_until_refused, other)
                one.recv(1)
                one.sendall(b"too large")
                one.close()
                return [step, upload.result(), read_to_end(other)[0]]
            if step in ("write", "reset"):
                reading = pool.submit(read_exactly, other, len(data))
                one.sendall(data)
                seen.append(reading.result() == data)
                if step == "write":
                    continue
                data = b""
                reset_at_close(one)
            reading = pool.submit(read_to_end, other)
            one.sendall(data)
            one.shutdown(socket.SHUT_WR) if step == "half-close" else one.close()
            received, ending = reading.result()
            seen += step, received == data, ending
            if step != "half-close":
                return [*seen, write_until_refused(other)]
            writers.remove(one)
    return seen
