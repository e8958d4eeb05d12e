"""A control socket that a process of its own serves, perhaps as another user."""

import os
import select
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from actors.gossip.edges.zmtp import COMMAND, GREETING, METADATA, encode_frame

ROOT = Path(__file__).parents[2]
LONG = 60.0
"""In seconds. A test that passes never waits so long."""

SERVE = """
import grp, os, sys
from pathlib import Path
import zmq, orjson, smeg.edges.disk.lock
from actors.control.edges.server import ControlServer
group = sys.argv[3]
if group:
    os.setgroups([grp.getgrnam(group).gr_gid])
os.setuid(int(sys.argv[2]))
server = ControlServer(Path(sys.argv[1]), group)
print("ready", flush=True)
while True:
    server.socket.poll()
    while (request := server.receive()) is not None:
        asker, command = request
        if command.name == "die":
            os.kill(os.getpid(), 9)
        server.reply(asker, {"pid": os.getpid()})
"""


@contextmanager
def daemon(path: Path, user: int | None = None, group: str = "") -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-c", SERVE, str(path), str(os.geteuid() if user is None else user), group]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            assert process.stdout.readline() == "ready\n"
            yield process
        finally:
            process.kill()


def hold_connections(path: str, user: int, group: int, count: int, limit: int) -> list[int]:
    """Open connections as another user. Returns the numbers of those that are closed until only `limit` are left."""
    os.setgroups([group])
    os.setuid(user)
    connections, poll = [socket.socket(socket.AF_UNIX) for _ in range(count)], select.poll()
    for connection in connections:
        connection.connect(path)
        connection.sendall(GREETING[:12] + b"NULL".ljust(52, b"\0") + encode_frame(COMMAND, b"\x05READY" + METADATA))
        poll.register(connection, select.POLLRDHUP)
    closed = []
    while len(closed) < count - limit and (events := poll.poll(LONG * 500)):
        for descriptor, _ in events:
            poll.unregister(descriptor)
            closed.append(descriptor)
    return [number for number, connection in enumerate(connections) if connection.fileno() in closed]
