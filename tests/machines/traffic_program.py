"""Makes and watches traffic, on a machine or the router. It needs only Python. `traffic.py` starts it.

python3 traffic_program.py FUNCTION ARGUMENT ...
"""

import os
import socket
import struct
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

PORT = 7000
PAUSE = 0.01
QUIET = "/run/traffic-quiet"
"""While this file exists, `talk` sends nothing."""
_ALL_PROTOCOLS = 3


def say(*words: object) -> None:
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


def family_of(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def query() -> bytes:
    """A DNS query for a new name, so that no cache answers it."""
    name = b"\x08" + os.urandom(4).hex().encode() + b"\x07example\x03org\x00"
    return struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + name + struct.pack("!2H", 1, 1)


def serve(port: str = str(PORT)) -> None:
    """Tell each client its address, and then send back what it sends."""

    def echo(connection: socket.socket, client: str) -> None:
        with connection, suppress(OSError):
            connection.sendall(f"{client.removeprefix('::ffff:')}\n".encode())
            while data := connection.recv(4096):
                connection.sendall(data)

    server = socket.create_server(("::", int(port)), family=socket.AF_INET6, dualstack_ipv6=True)
    say("ready")
    while True:
        connection, (client, *_) = server.accept()
        threading.Thread(target=echo, args=(connection, client), daemon=True).start()


def ask(address: str, port: str = str(PORT), source: str = "") -> None:
    """Print the address under which a server sees this host."""
    with socket.create_connection((address, int(port)), 2, (source, 0)) as connection:
        say(connection.makefile().readline().strip())


def converse(*addresses: str) -> None:
    """Keep a connection to each server busy. Print a line after each round, and end when a connection does."""
    connections = [socket.create_connection((address, PORT)).makefile("rwb") for address in addresses]
    for connection in connections:
        connection.readline()
    say("ready")
    while True:
        for connection in connections:
            connection.write(b"?\n")
            connection.flush()
            assert connection.readline() == b"?\n"
        say("answered")
        time.sleep(10 * PAUSE)


def transfer(*addresses: str) -> None:
    """Send a mebibyte to each server at the same time, and check what comes back."""
    connections = [socket.create_connection((address, PORT)).makefile("rwb") for address in addresses]
    for connection in connections:
        connection.readline()
    for _ in range(32):
        data = os.urandom(32 << 10)
        for connection in connections:
            connection.write(data)
            connection.flush()
        assert all(connection.read(len(data)) == data for connection in connections)


def talk(*ways: str) -> None:
    """Send packets without end, from new sockets and old ones. A way is `SOURCE,DESTINATION,PORT`. The source may be
    empty."""

    def connect(way: str, kind: socket.SocketKind) -> socket.socket:
        source, destination, port = way.split(",")
        one = socket.socket(family_of(destination), kind | socket.SOCK_NONBLOCK)
        with suppress(OSError):
            if source:
                one.bind((source, 0))
            one.connect((destination, int(port)))
        return one

    old = [connect(way, kind) for way in ways for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM)]
    say("ready")
    while True:
        while Path(QUIET).exists():
            time.sleep(PAUSE)
        new = [connect(way, socket.SOCK_DGRAM) for way in ways]
        for one in (*old, *new):
            with suppress(OSError):
                one.send(query())
            with suppress(OSError):
                one.recv(4096)
        for one in new:
            one.close()
        time.sleep(PAUSE)


def listen() -> None:
    """Print the sender of each datagram."""
    one = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    one.bind(("::", PORT))
    say("ready")
    while True:
        say(one.recvfrom(4096)[1][0].removeprefix("::ffff:"))


def capture(hardware_address: str, *internet: str) -> None:
    """Print each packet that a machine puts on the wire for the internet, and each query for a name of the tests."""
    one = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ALL_PROTOCOLS))
    one.bind(("wire", _ALL_PROTOCOLS))
    sender = bytes.fromhex(hardware_address.replace(":", ""))
    say("ready")
    while True:
        frame = one.recv(2048)
        kind, packet = frame[12:14], frame[14:]
        if frame[6:12] != sender or kind not in (b"\x08\x00", b"\x86\xdd"):
            continue
        if kind == b"\x08\x00":
            family, protocol, ends, payload = socket.AF_INET, packet[9], (packet[12:16], packet[16:20]), packet[20:]
        else:
            family, protocol, ends, payload = socket.AF_INET6, packet[6], (packet[8:24], packet[24:40]), packet[40:]
        source, destination = (socket.inet_ntop(family, each) for each in ends)
        has_ports = protocol in (socket.IPPROTO_TCP, socket.IPPROTO_UDP)
        ports = struct.unpack_from("!HH", payload) if has_ports else (0, 0)
        if destination in internet or (ports[1] == 53 and b"\x07example" in payload):
            say(f"{time.time():.3f} protocol {protocol} from {source} port {ports[0]} to {destination} port {ports[1]}")


if __name__ == "__main__":
    functions = {each.__name__: each for each in (serve, ask, converse, transfer, talk, listen, capture)}
    functions[sys.argv[1]](*sys.argv[2:])
