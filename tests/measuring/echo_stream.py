"""Sends or answers a steady stream of UDP echoes, and one TCP connection. Usage: `echo_stream.py [ADDRESS]`.

Without an address, it answers. The sender prints one line for each event, with times in monotonic seconds: `udp SENT
RTT` for an answered echo, `tcp NOW 0` for data that came back, and `closed NOW 0`. It connects only once, and needs
only the standard library.
"""

import socket
import struct
import sys
import time
from contextlib import suppress
from threading import Thread

PORT = 7007
INTERVAL = 0.1
"""Seconds between two echoes."""
LIFETIME = 900.0
_TIME = struct.Struct("d")


def _report(kind: str, at: float, rtt: float = 0.0) -> None:
    sys.stdout.write(f"{kind} {at:.3f} {rtt:.3f}\n")
    sys.stdout.flush()


def _answer_udp() -> None:
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as udp:
        udp.bind(("::", PORT))
        while True:
            with suppress(OSError):
                udp.sendto(*udp.recvfrom(_TIME.size))


def _answer_tcp() -> None:
    with socket.create_server(("::", PORT), family=socket.AF_INET6, dualstack_ipv6=True) as server:
        while True:
            with suppress(OSError), server.accept()[0] as connection:
                while data := connection.recv(1):
                    connection.sendall(data)


def _send_udp(udp: socket.socket, address: str) -> None:
    due = time.monotonic()
    while True:
        with suppress(OSError):  # There may be no route at the moment.
            udp.sendto(_TIME.pack(time.monotonic()), (address, PORT))
        due += INTERVAL
        time.sleep(max(0.0, due - time.monotonic()))


def _receive_udp(udp: socket.socket) -> None:
    while True:
        (sent,) = _TIME.unpack(udp.recv(_TIME.size))
        _report("udp", sent, time.monotonic() - sent)


def _connect(address: str) -> socket.socket:
    while True:
        with suppress(OSError):
            return socket.create_connection((address, PORT), timeout=2.0)
        time.sleep(INTERVAL)


def _use_tcp(address: str) -> None:
    with _connect(address) as connection, suppress(OSError):
        connection.settimeout(None)
        while connection.send(b"x") and connection.recv(1):
            _report("tcp", time.monotonic())
            time.sleep(INTERVAL)
    _report("closed", time.monotonic())


def main(address: str | None = None) -> None:
    if address is None:
        threads = [Thread(target=_answer_udp), Thread(target=_answer_tcp)]
    else:
        udp = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
        threads = [
            Thread(target=_send_udp, args=(udp, address)),
            Thread(target=_receive_udp, args=(udp,)),
            Thread(target=_use_tcp, args=(address,)),
        ]
    for thread in threads:
        thread.daemon = True
        thread.start()
    time.sleep(LIFETIME)


if __name__ == "__main__":
    main(*sys.argv[1:])
