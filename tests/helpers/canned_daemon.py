"""A control socket with prepared answers. It speaks the real control protocol, but there is no daemon behind it."""

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import zmq

from actors.control.edges.server import ControlServer
from smeg.commands.devices import LIST_DEVICES
from smeg.commands.meshes import DORMANT_MESHES, LIST_MESHES
from smeg.commands.protocol import Command
from smeg.errors import Problem

Answer = Mapping[str, Any] | Problem | None
"""With None, the request gets no answer."""
Answers = Answer | Callable[[Mapping[str, Any]], Answer]
"""An answer, or a function that makes one from the arguments of the request. The function runs in the server's
thread."""


UNPREPARED = Problem("unknown-command", "nothing was prepared")
EMPTY_LISTS: dict[str, Answers] = {
    LIST_MESHES.name: {"meshes": []},
    DORMANT_MESHES.name: {"meshes": []},
    LIST_DEVICES.name: {"devices": []},
}
"""Many commands ask for these on the side."""


class CannedDaemon:
    """The prepared answers by command, and the requests that have come in."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.answers: dict[str, Answers] = {}
        self.asked: list[Command] = []
        self.heard = threading.Event()

    def last(self) -> Mapping[str, Any]:
        """The arguments of the last request. `list-meshes` does not count after another: a hint may have needed it."""
        requests = [each for each in self.asked if each.name != "list-meshes"] or self.asked
        return requests[-1].arguments


@contextmanager
def canned_daemon(path: Path, group: str = "", viewers: str = "") -> Iterator[CannedDaemon]:
    """Serves the control socket `path` in a thread until the block ends."""
    daemon, server, done = CannedDaemon(path), ControlServer(path, group, viewers), threading.Event()

    def serve() -> None:
        while not done.is_set():
            zmq.zmq_poll([(server.descriptor, zmq.POLLIN)], 10)
            while (request := server.receive()) is not None:
                asker, command = request
                daemon.asked.append(command)
                daemon.heard.set()
                answer = daemon.answers.get(command.name, EMPTY_LISTS.get(command.name, UNPREPARED))
                if callable(answer):
                    answer = answer(command.arguments)
                if answer is not None:
                    server.reply(asker, answer)
        server.close()

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield daemon
    finally:
        done.set()
        thread.join()
