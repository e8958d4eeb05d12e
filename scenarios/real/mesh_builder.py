"""Forms the real testbed's meshes as a user would: starts the daemons, then runs `new-mesh`, `invite`, `join-mesh`."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from scenarios.real.control_client import Reply
from scenarios.real.real_host import RealHost
from scenarios.real.views import ViewPoller
from scenarios.script.model import Script
from smeg.errors import LocalError, Problem

BATCH_SIZE = 3
"""The number of daemons that start or join concurrently. More would only compete for the CPU."""
Wait = Callable[[str, Callable[[], bool]], None]
"""Waits until a condition is true. The text describes the condition. Raises `LocalError` on a timeout."""


class MeshBuilder:
    """All methods raise `LocalError` if a daemon refuses a request or does not reply."""

    def __init__(self, script: Script, hosts: Mapping[str, RealHost], views: dict[str, ViewPoller], wait: Wait) -> None:
        self._script = script
        self._hosts = hosts
        self._views = views
        self._wait = wait

    def build(self, nodes: int) -> None:
        for names in _batches(list(self._hosts)):
            self._start(names)
        for mesh in self._script.meshes:
            self._form(mesh, *self._script.first_members(mesh, nodes))

    def _start(self, names: Sequence[str]) -> None:
        for name in names:
            self._hosts[name].start_daemon()
            self._views[name].poll()
        self._wait(f"{len(names)} daemons answer", lambda: all(self._views[name].fresh for name in names))

    def _form(self, mesh: str, founder: str, *others: str) -> None:
        grant = {"exit": True, "prefixes": ["::/0"]} if self._script.has_exits else {}
        self._request([founder], "new-mesh", name=mesh)
        for role in dict.fromkeys(self._hosts[name].group.role for name in others):
            joiners = [name for name in others if self._hosts[name].group.role == role]
            (invitation,) = self._request([founder], "invite", mesh=mesh, uses=len(joiners), role=role, **grant)
            for names in _batches(joiners):
                self._request(names, "join-mesh", token=invitation["token"])

    def _request(self, names: Sequence[str], command: str, **arguments: object) -> list[Mapping[str, Any]]:
        """Send a command to these daemons at the same time, and wait for their results."""
        replies: list[Reply] = []
        for name in names:
            self._hosts[name].commands.ask(replies.append, command, **arguments)
        self._wait(f"{', '.join(names)} answer {command}", lambda: len(replies) == len(names))
        for reply in replies:
            if isinstance(reply, Problem):
                what = f"{' or '.join(names)} refuses {command}: {reply.message}"
                raise LocalError("never-formed", what, reply.hint or "see whether its meshes can work")
        return [reply for reply in replies if not isinstance(reply, Problem)]


def _batches(names: Sequence[str]) -> Iterator[Sequence[str]]:
    return (names[start : start + BATCH_SIZE] for start in range(0, len(names), BATCH_SIZE))
