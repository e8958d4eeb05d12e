"""Uploads whose sender has closed its sockets and exited, while the kernel still has data to send.

`closed_upload.py receive COUNT` runs on a web server, and `closed_upload.py send ADDRESS...` on the host.
"""

import socket
import sys

PORT = 20
SIZE = 64 * 1024
"""It fits into the sender's buffer, but not into the receiver's."""
PATIENCE = 2
"""Seconds without data after which an upload counts as cut."""


def receive(count: int) -> None:
    """Read nothing until standard input ends. Then print how each upload went."""
    server = socket.create_server(("::", PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    print("ready", flush=True)
    sys.stdin.read()
    for _ in range(count):
        client, _ = server.accept()
        client.settimeout(PATIENCE)
        try:
            is_complete = len(client.makefile("rb").read()) == SIZE
        except OSError:
            is_complete = False
        print("complete" if is_complete else "cut")


def send(addresses: list[str]) -> None:
    for address in addresses:
        with socket.create_connection((address, PORT), 10) as upload:
            upload.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2 * SIZE)
            upload.sendall(bytes(SIZE))


if __name__ == "__main__":
    receive(int(sys.argv[2])) if sys.argv[1] == "receive" else send(sys.argv[2:])
