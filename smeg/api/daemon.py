"""Sends commands to the daemon's control socket, one connection each, and maps its error codes to HTTP statuses."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

from fastapi import Depends, Request

from smeg.commands.declaration import Call, Fields
from smeg.edges.control import send
from smeg.errors import Problem

_CODES_BY_STATUS: Mapping[int, tuple[str, ...]] = {
    400: ("bad-argument", "bad-configuration", "bad-name", "bad-query", "bad-request", "bad-rules"),
    403: ("link-invalid", "not-from-mesh"),
    413: ("request-too-big",),
    501: ("no-graphviz", "no-ping"),
    502: ("bad-reply", "version-unknown", "graphviz-failed"),
    503: (
        "control-failed", "daemon-not-running", "down", "daemon-stopped", "daemon-stopping", "no-permission",
        "not-ready", "mesh-not-ready", "busy",
    ),
    504: ("timeout",),
}  # fmt: skip
_STATUS = {code: status for status, codes in _CODES_BY_STATUS.items() for code in codes}


def http_status(problem: Problem) -> int:
    """The HTTP status for an error. Unlisted codes give 404 if they start with `unknown-`, and otherwise 409."""
    if problem.code.startswith("token-"):
        return 400
    return _STATUS.get(problem.code, 404 if problem.code.startswith("unknown-") else 409)


@dataclass(frozen=True, slots=True)
class Daemon:
    socket: Path
    timeout: float = 10.0
    """Seconds to wait for a response."""

    def ask[R: Fields](self, call: Call[R], /) -> R:
        """Send a command, and block until its response arrives. Raises `SmegError`."""
        return send(self.socket, call, max(self.timeout, call.timeout_seconds))


def _daemon_of(request: Request) -> Daemon:
    daemon = request.app.state.daemon
    assert isinstance(daemon, Daemon), "`make_app` sets it"
    return daemon


DaemonParam = Annotated[Daemon, Depends(_daemon_of)]
