"""Sends commands to the daemon's control socket, one connection each, and maps its error codes to HTTP statuses."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

from fastapi import Depends, Request

from smeg.commands.declaration import Call, R
from smeg.edges.serving.control_client import send
from smeg.errors import Problem

_STATUS: Mapping[str, int] = {
    "bad-argument": 400,
    "bad-configuration": 400,
    "bad-name": 400,
    "bad-query": 400,
    "bad-request": 400,
    "bad-rules": 400,
    "link-invalid": 403,
    "not-from-mesh": 403,
    "request-too-big": 413,
    "no-graphviz": 501,
    "no-ping": 501,
    "bad-reply": 502,
    "version-unknown": 502,
    "graphviz-failed": 502,
    "control-failed": 503,
    "daemon-not-running": 503,
    "down": 503,
    "daemon-stopped": 503,
    "daemon-stopping": 503,
    "no-permission": 503,
    "not-ready": 503,
    "mesh-not-ready": 503,
    "busy": 503,
    "timeout": 504,
}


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

    def ask(self, call: Call[R], /) -> R:
        """Send a command, and block until its response arrives. Raises `SmegError`."""
        return send(self.socket, call, max(self.timeout, call.timeout_seconds))


def _daemon_of(request: Request) -> Daemon:
    daemon = request.app.state.daemon
    assert isinstance(daemon, Daemon), "`make_app` sets it"
    return daemon


DaemonParam = Annotated[Daemon, Depends(_daemon_of)]
"""The type of an operation's parameter that receives the `Daemon`."""
