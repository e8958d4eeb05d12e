"""A control socket that a process of its own serves, perhaps as another user."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).parents[2]
LONG = 60.0
"""In seconds. A test that passes never waits so long."""

SERVE = """
import grp, os, sys
from pathlib import Path
import zmq, orjson, smeg.edges.disk.lock
from smeg.edges.serving.control import ControlServer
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
