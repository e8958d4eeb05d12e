"""Is the program behind a script's service address on one host, and its client. Usage: `service_program.py NAME PORT`.

The server answers each TCP connection with NAME. The lines `start` and `stop` on stdin open and close its port. A line
with an IPv4 address connects there, and the outcome is a line on stdout: `reply` and the answer, or `failed` and the
error. It needs only the standard library.
"""

import socket
import sys
from contextlib import suppress
from threading import Thread

TIMEOUT = 0.5
"""Seconds for the connection, and again for the answer."""


def _answer(listener: socket.socket, name: str) -> None:
    with listener:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:  # `stop` has shut the socket down.
                return
            with connection, suppress(ConnectionError):  # A health check does not wait for the answer.
                connection.sendall(name.encode())


def _ask(address: str, port: int) -> str:
    try:
        with socket.create_connection((address, port), TIMEOUT) as connection:
            name = connection.recv(256).decode()
    except OSError as error:
        return f"failed {error}"
    return f"reply {name}" if name else "failed closed without an answer"


def main() -> None:
    name = sys.argv[1]
    port = int(sys.argv[2])
    listener = None
    for line in map(str.strip, sys.stdin):
        if line == "start":
            if listener is None:
                listener = socket.create_server(("", port))
                Thread(target=_answer, args=(listener, name), daemon=True).start()
        elif line == "stop":
            if listener is not None:
                listener.shutdown(socket.SHUT_RDWR)
                listener = None
        else:
            print(_ask(line, port), flush=True)


if __name__ == "__main__":
    main()
