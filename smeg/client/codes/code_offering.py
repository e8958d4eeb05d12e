"""Registers a join token with the server for short codes (`code_server.py`), which it starts if needed."""

import socket
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from subprocess import DEVNULL, PIPE, Popen
from typing import Any

import orjson

from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.edges.control_socket.callers import is_authorised
from smeg.edges.system.listeners import connect_to
from smeg.errors import LocalError

_TIMEOUT = 10.0
_ROUTER_TIMEOUT = 30.0
"""Seconds to wait for a port mapping. Several protocols may have to be tried."""


def local_address(port: int) -> str:
    """The abstract Unix socket name (unix(7)) of the code server for this TCP port."""
    return f"\0smegmesh/codes/{port}"


def offer_token(token: str, seconds: float, port: int, group: int | None = None) -> tuple[int, str]:
    """Serve `token` on this TCP port for `seconds`. Returns its new code in two parts, as in `7-amber-fox`. An
    existing server is trusted only if it runs as this user, as root, or in `group`. Raises `LocalError`."""
    with _connect_or_spawn(port, group) as connection:
        if not is_authorised(connection.fileno(), group):
            message = f"another user is already serving a code on port {port}"
            raise LocalError("code-failed", message, "wait ten minutes, until that code has expired")
        match _request(connection, {"token": token, "seconds": seconds}):
            case {"number": int(number), "words": str(words)}:
                return number, words
            case {"error": [str(code), str(reason), str(hint)]}:
                raise LocalError(code, reason, hint)
    raise LocalError("code-failed", "the process that serves codes did not answer", "try again")


def is_code_pending(port: int) -> bool:
    """Whether a code server runs for this TCP port."""
    with suppress(OSError), _connect_local(port):
        return True
    return False


def watch_code(port: int, number: int, seconds: float, on_death: Callable[[], None]) -> None:
    """Have a thread call `on_death` if this code ends without delivering its token: by wrong guesses, with its server,
    or after `seconds`. Call this before anybody knows the code. Raises `LocalError`."""
    try:
        connection = _connect_local(port)
    except OSError as error:
        raise LocalError("code-failed", "the process that serves codes has ended", "try again") from error
    if not _request(connection, {"watch": number}):
        connection.close()
        raise LocalError("code-failed", "the process that serves codes did not answer", "try again")

    def wait() -> None:
        outcome: Mapping[str, bool] = {}
        connection.settimeout(seconds + _TIMEOUT)
        with suppress(OSError, ValueError), connection, connection.makefile("rb") as stream:
            outcome = orjson.loads(stream.readline())
        if not outcome.get("delivered"):
            on_death()

    threading.Thread(target=wait, name="code-watch", daemon=True).start()


def request_port_mapping(port: int) -> Endpoint | None:
    """Have the code server map its TCP port on the NAT router. Returns the external endpoint, or None on failure."""
    with suppress(OSError), _connect_local(port) as connection:
        connection.settimeout(_ROUTER_TIMEOUT)
        match _request(connection, {"router": True}):
            case {"opened": str(endpoint)}:
                return parse_endpoint(endpoint)
    return None


def _request(connection: socket.socket, request: Mapping[str, Any]) -> Mapping[str, Any]:
    """The server's response; empty if it hangs, exits or refuses this user."""
    response: Mapping[str, Any] = {}
    with suppress(OSError, ValueError), connection.makefile("rb") as stream:
        connection.sendall(orjson.dumps(request) + b"\n")
        response = orjson.loads(stream.readline())
    return response


def _connect_or_spawn(port: int, group: int | None) -> socket.socket:
    with suppress(OSError):
        return _connect_local(port)
    command = [sys.executable, "-P", "-m", "smeg.client.codes.code_server", str(port)]
    command += [str(group)] if group is not None else []
    process = Popen(command, stdin=DEVNULL, stdout=PIPE, stderr=DEVNULL, cwd="/", start_new_session=True)
    assert process.stdout is not None
    with process.stdout as output:
        startup_error = output.readline().decode().removesuffix("ready\n").strip()
    try:
        return _connect_local(port)
    except OSError:
        message = f"cannot serve codes on TCP port {port}: {startup_error or 'the process for it failed'}"
        hint = "free the port, or create a token with `smeg-cli invite --output FILE`"
        raise LocalError("code-failed", message, hint) from None


def _connect_local(port: int) -> socket.socket:
    return connect_to(local_address(port), _TIMEOUT)
