"""Programs that keep the internet connection of a host busy, so that even a short leak shows.

`busy_user.py serve` runs on a web server, and `busy_user.py use ADDRESS...` on the host.
"""

import select
import socket
import sys
from contextlib import suppress
from threading import Thread

STREAM_PORT, DISCARD_PORT, DNS_PORT = 19, 9, 53
PAUSE = 0.005
"""Seconds between two packets of one kind."""


def serve() -> None:
    """Send an endless stream to each client."""
    server = socket.create_server(("::", STREAM_PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    print("ready", flush=True)
    while True:
        Thread(target=_stream, args=(server.accept()[0],), daemon=True).start()


def _stream(client: socket.socket) -> None:
    with client, suppress(OSError):
        while not select.select([client], [], [], PAUSE)[0]:
            client.sendall(b"x")


def use(addresses: list[str]) -> None:
    """Download from each address and send datagrams there, until standard input ends. Prints failed downloads."""
    downloads = [socket.create_connection((address, STREAM_PORT), 10) for address in addresses]
    senders = {each.getpeername()[0]: socket.socket(each.family, socket.SOCK_DGRAM) for each in downloads}
    for download in downloads:
        download.recv(1)
    print("ready", flush=True)
    while not select.select([sys.stdin], [], [], PAUSE)[0]:
        for download in select.select(downloads, [], [], 0)[0]:
            try:
                download.recv(4096)
            except OSError as error:
                print(type(error).__name__, flush=True)
                downloads.remove(download)
        for address, sender in senders.items():
            for port in (DISCARD_PORT, DNS_PORT):
                with suppress(OSError):
                    sender.sendto(b"x", socket.MSG_DONTWAIT, (address, port))


if __name__ == "__main__":
    serve() if sys.argv[1] == "serve" else use(sys.argv[2:])
